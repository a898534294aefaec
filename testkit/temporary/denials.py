"""Explains what a secured test cluster has refused, with the commands that would allow it."""

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from client.admin.access_checks import AccessCheck
from client.admin.admin import Admin
from cluster.diagnostics.printable import one_line
from cluster.errors import KafkaError
from cluster.security.acls import Access, AccessReason, AclOperation, AclResourceType
from testkit.local.denial_log import TLS, FailedConnection
from tools.mirror.schema_ids import SCHEMAS_TOPIC
from tools.reports import access as reports
from tools.security.acl_rules import operation_name
from tools.target import Target

_KNOWN_USER: Final = re.compile(r"wrong password for user '(.*)'")
#: The fix for each reason that contains the text. The other reasons name their own.
_FIXES: Final = {
    "wrong password": "give the client its user's password",
    "no such user": "create the user, or correct the client's user name",
    "does not trust": "give the client the cluster's CA file",
    "presented no certificate": "give the client the certificate of a user with mutual TLS",
    "certificate is not trusted": "give the client the certificate of a user with mutual TLS",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Denial:
    """A refused request, a failed authentication or a failed TLS handshake. `str` gives its lines in a report."""

    #: "acl", "authentication" or "tls".
    kind: str
    reason: str
    #: None if the client has not named an existing user.
    user: str | None = None
    #: These are set for "acl", as `blumfeld acl` spells them: "write", "topic", "orders".
    operation: str | None = None
    resource_type: str | None = None
    resource_name: str | None = None
    #: The commands that would allow the request. For "describe" they are alternatives, the producer's first.
    commands: tuple[str, ...] = ()
    _lines: tuple[str, ...] = ()

    def __str__(self) -> str:
        return "\n".join(map(one_line, self._lines))

    def __repr__(self) -> str:
        return f"Denial({self._lines[0]!r})"


async def explain(recorded: Sequence[Access | FailedConnection], target: Target | None) -> list[Denial]:
    """Ask the cluster at `target`, if a node runs, which entries decide the denied accesses."""
    accesses = [each for each in recorded if isinstance(each, Access)]
    checks = {}
    if target is not None and accesses:
        with suppress(KafkaError):
            async with Admin(target.config()) as admin:
                checks = {each.access: each for each in await admin.check_access(accesses)}
    return denials_of(recorded, checks)


def denials_of(recorded: Sequence[Access | FailedConnection], checks: Mapping[Access, AccessCheck]) -> list[Denial]:
    # The schema registry causes this denial whenever it checks the permissions of a user.
    shown = [each for each in recorded if each[2:] != (AclOperation.DESCRIBE, AclResourceType.TOPIC, SCHEMAS_TOPIC)]
    accesses = [each for each in shown if isinstance(each, Access)]
    return [
        _of_access(each, checks.get(each), accesses) if isinstance(each, Access) else _of_connection(each)
        for each in shown
    ]


def _of_access(access: Access, check: AccessCheck | None, others: Sequence[Access]) -> Denial:
    if check is None:
        reason = "the deciding entry is unknown, because no broker has responded"
        check = AccessCheck(access=access, reason=AccessReason.NO_ALLOW_ENTRY, entries=())
    elif check.reason.is_allowed:
        reason = f"it is allowed now: {reports.reason_text(check)}"
    else:
        reason = reports.reason_text(check)
    cures = reports.cures_by_purpose(check, others)
    return Denial(
        kind="acl",
        reason=reason,
        user=access.principal.removeprefix("User:"),
        operation=operation_name(access.operation),
        resource_type=access.resource_type.name.lower().replace("_", "-"),
        resource_name=access.resource_name,
        commands=tuple(command for _, command in cures),
        _lines=(
            f"denied {reports.access_text(access._replace(host=''))}; {reason}",
            *(f"  {purpose}: {command}" for purpose, command in cures),
        ),
    )


def _of_connection(failure: FailedConnection) -> Denial:
    known = _KNOWN_USER.fullmatch(failure.reason)
    fix = next((f" -> {fix}" for text, fix in _FIXES.items() if text in failure.reason), "")
    subject = "a client's TLS handshake" if failure.kind == TLS else "a client's authentication"
    return Denial(
        kind=failure.kind,
        reason=failure.reason,
        user=known[1] if known else None,
        _lines=(f"{subject} failed: {failure.reason}{fix}",),
    )
