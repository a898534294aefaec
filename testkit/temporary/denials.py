"""Explains what a secured test cluster has refused, with the commands that would allow it."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from client.admin.access_checks import AccessCheck
from client.admin.admin import Admin
from cluster.diagnostics.printable import one_line
from cluster.errors import KafkaError
from cluster.security.acls import WILDCARD, Access, AccessReason, Acl, AclOperation, AclResourceType, PatternType
from cluster.security.connection_denials import AuthenticationCause, ConnectionDenial, TlsCause
from tools.declared.grant_lines import lines_that_allow
from tools.mirror.schema_ids import SCHEMAS_TOPIC
from tools.reports import access as reports
from tools.security.acl_rules import operation_name
from tools.target import Target

if TYPE_CHECKING:
    from testkit.temporary.declared_state import DeclaredState

_TOPIC: Final = AclResourceType.TOPIC
_WRITES_MAX: Final = 20
#: The reasons of the other causes name their own fix.
_FIXES: Final = {
    AuthenticationCause.WRONG_PASSWORD: "give the client its user's password",
    AuthenticationCause.UNKNOWN_USER: "create the user, or correct the client's user name",
    TlsCause.DISCONNECTED: "this is harmless if the client was closed; otherwise give it the cluster's CA file",
    TlsCause.UNTRUSTED_NODE: "give the client the cluster's CA file",
    TlsCause.UNTRUSTED_CLIENT: "give the client the certificate of a user with mutual TLS",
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
    #: The commands that would allow the request. Unless they remove deny entries, they are alternatives, of which
    #: the first is for a producer.
    commands: tuple[str, ...] = ()
    #: For a declared service: the lines that the cluster's file lacks. They are alternatives.
    file_lines: tuple[str, ...] = ()
    _lines: tuple[str, ...] = ()

    def __str__(self) -> str:
        return "\n".join(map(one_line, self._lines))

    def __repr__(self) -> str:
        return f"Denial({self._lines[0]!r})"


async def explain(
    recorded: Sequence[Access | ConnectionDenial], target: Target | None, declared: "DeclaredState | None" = None
) -> list[Denial]:
    """Ask the cluster at `target`, if a node runs, which entries decide the denied accesses."""
    accesses = [each for each in recorded if isinstance(each, Access)]
    checks: list[AccessCheck] = []
    acls: list[Acl] = []
    if target is not None and accesses:
        with suppress(KafkaError):
            async with Admin(target.config()) as admin:
                acls = await admin.describe_acls()
                checks += await admin.check_access(accesses)
                checks += await admin.check_access(_possible_writes(accesses, acls))
    return denials_of(recorded, {each.access: each for each in checks}, acls, declared)


def denials_of(
    recorded: Sequence[Access | ConnectionDenial],
    checks: Mapping[Access, AccessCheck],
    acls: Sequence[Acl] = (),
    declared: "DeclaredState | None" = None,
) -> list[Denial]:
    writes = _possible_writes([each for each in recorded if isinstance(each, Access)], acls)
    return [
        _of_access(each, checks, writes, declared) if isinstance(each, Access) else _of_connection(each)
        for each in recorded
        if not _is_of_the_registry(each)
    ]


def _is_of_the_registry(denial: Access | ConnectionDenial) -> bool:
    """The schema registry causes this denial whenever it checks the permissions of a user."""
    return denial[2:] == (AclOperation.DESCRIBE, _TOPIC, SCHEMAS_TOPIC)


def _possible_writes(denied: Sequence[Access], acls: Sequence[Acl]) -> list[Access]:
    """Return what the producers that were denied IdempotentWrite may have been about to write.

    A producer looks up its topic. So either that was denied too, or the user has an entry for the topic.
    """
    writes = []
    for producer in (each for each in denied if each.operation is AclOperation.IDEMPOTENT_WRITE):
        lookups = [each for each in denied if each.operation is AclOperation.DESCRIBE and not _is_of_the_registry(each)]
        entries = [each for each in acls if each.pattern_type is PatternType.LITERAL]
        named: list[Access | Acl] = [*lookups, *entries]
        writes += [
            producer._replace(operation=AclOperation.WRITE, resource_type=_TOPIC, resource_name=each.resource_name)
            for each in named
            if (each.principal, each.resource_type) == (producer.principal, _TOPIC) and each.resource_name != WILDCARD
        ]
    return list(dict.fromkeys(writes))[:_WRITES_MAX]


def _of_access(
    access: Access, checks: Mapping[Access, AccessCheck], writes: Sequence[Access], declared: "DeclaredState | None"
) -> Denial:
    def check_of(each: Access) -> AccessCheck:
        return checks.get(each) or AccessCheck(access=each, reason=AccessReason.NO_ALLOW_ENTRY, entries=())

    check = check_of(access)
    if access not in checks:
        reason = "the deciding entry is unknown, because no broker has responded"
    elif check.reason.is_allowed:
        reason = f"it is allowed now: {reports.reason_text(check)}"
    elif access.operation is AclOperation.IDEMPOTENT_WRITE:
        reason = "an idempotent producer needs write on a topic, and the user may write to none"
    else:
        reason = reports.reason_text(check)
    cures = reports.cures_by_purpose(check, [check_of(each) for each in writes if each.principal == access.principal])
    user, fixes = access.principal.removeprefix("User:"), [f"{purpose}: {command}" for purpose, command in cures]
    lines: list[str] = []
    if declared is not None and user in declared.services and cures and check.reason is not AccessReason.DENY_ENTRY:
        # The next `apply` would remove an entry that a command has added.
        if access.operation is not AclOperation.IDEMPOTENT_WRITE:
            lines = lines_that_allow(access)
        else:
            topics = [each for each in writes if each.principal == access.principal]
            lines = [line for each in topics for line in lines_that_allow(each)] or ["write: [TOPIC]"]
        fixes = [
            f"{'or ' if number else ''}add to the service {user} in {declared.path.name}:  {line}"
            for number, line in enumerate(lines)
        ]
    return Denial(
        kind="acl",
        reason=reason,
        user=user,
        operation=operation_name(access.operation),
        resource_type=access.resource_type.name.lower().replace("_", "-"),
        resource_name=access.resource_name,
        commands=tuple(command for _, command in cures),
        file_lines=tuple(lines),
        _lines=(
            f"denied {reports.access_text(access._replace(host=''))}; {reason}",
            *(f"  {each}" for each in fixes),
        ),
    )


def _of_connection(failure: ConnectionDenial) -> Denial:
    is_tls = isinstance(failure.cause, TlsCause)
    fix = f" -> {_FIXES[failure.cause]}" if failure.cause in _FIXES else ""
    subject = "a client's TLS handshake" if is_tls else "a client's authentication"
    return Denial(
        kind="tls" if is_tls else "authentication",
        reason=failure.reason,
        user=failure.user,
        _lines=(f"{subject} failed: {failure.reason}{fix}",),
    )
