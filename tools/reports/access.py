"""Says why an access is allowed or denied, and which commands would allow it. No I/O."""

import shlex
from collections.abc import Iterable
from dataclasses import replace
from typing import Any, Final

from client.admin.access_checks import AccessCheck
from cluster.security.acls import (
    WILDCARD,
    Access,
    AccessReason,
    Acl,
    AclOperation,
    AclResourceType,
    PatternType,
    Permission,
)
from tools.grants import GRANTS

_RESOURCE_OPTIONS: Final = {
    AclResourceType.TOPIC: "--topic",
    AclResourceType.GROUP: "--group",
    AclResourceType.TRANSACTIONAL_ID: "--transactional-id",
    AclResourceType.DELEGATION_TOKEN: "--delegation-token",
    AclResourceType.USER: "--user-principal",
}
_REASONS: Final = {
    AccessReason.SUPER_USER: "the user is in super.users",
    AccessReason.RESOURCE_WITHOUT_ENTRIES: "no entry names the resource, and allow.everyone.if.no.acl.found is true",
    AccessReason.NO_ALLOW_ENTRY: "no entry allows that",
}
#: For these, a right on either of the two is enough.
_ON_TOPIC_OR_CLUSTER: Final = (AclOperation.CREATE, AclOperation.IDEMPOTENT_WRITE)
#: A producer needs these before it sends a record.
_OF_A_TOPIC_LOOKUP: Final = (AclOperation.DESCRIBE, AclOperation.CREATE)
#: What `acl add --producer` allows on a topic.
_OF_A_PRODUCER: Final = GRANTS["write"].operations
#: What consumers and transactional producers need after Describe. Each of these operations includes Describe.
_IMPLYING_DESCRIBE: Final = {
    AclResourceType.TOPIC: AclOperation.READ,
    AclResourceType.GROUP: AclOperation.READ,
    AclResourceType.TRANSACTIONAL_ID: AclOperation.WRITE,
}


def merge_denials(checks: Iterable[AccessCheck]) -> list[AccessCheck]:
    """Add up the denials of several brokers. The most recent comes first, and has its broker's decision."""
    merged: dict[Access, AccessCheck] = {}
    for check in sorted(checks, key=lambda each: -(each.last_denied_ms or 0)):
        later = merged.get(check.access)
        merged[check.access] = check if later is None else replace(later, denials=later.denials + check.denials)
    return list(merged.values())


def access_text(access: Access) -> str:
    resource = _resource_text(access.resource_type, access.resource_name)
    return f"{access.principal}{access.host and f' from {access.host}'}: {_name(access.operation)} on {resource}"


def reason_text(check: AccessCheck) -> str:
    text = _REASONS.get(check.reason) or "; ".join(map(_entry_text, check.entries))
    if check.reason is AccessReason.RESOURCE_WITHOUT_ENTRIES and check.access.operation in _ON_TOPIC_OR_CLUSTER:
        text = "the topic or the cluster has no entry, and allow.everyone.if.no.acl.found is true"
    if _needs_only_a_topic(check):
        command = _command("check", check.access.principal, "--operation", "write", "--topic", "TOPIC")
        text += f", and the user may write to no topic -> write on the producer's topic is enough: {command}"
    return text


def left_out_text(check: AccessCheck) -> str:
    """Name the entries that a check without a host has left out, if they matter."""
    entries = "; ".join(map(_entry_text, check.host_entries))
    return entries and f"the answer may depend on the client's address, as {entries}"


def _needs_only_a_topic(check: AccessCheck) -> bool:
    return check.access.operation is AclOperation.IDEMPOTENT_WRITE and not check.reason.is_allowed


def curing_entries(check: AccessCheck) -> list[Acl]:
    """Return the deny entries to remove, or else the allow entry to add. The second may be needed after the first."""
    access = check.access
    if _needs_only_a_topic(check):
        return []
    if check.reason is AccessReason.DENY_ENTRY:
        return list(check.entries)
    # A client chooses its names, and in an entry this one would mean all users or all resources.
    is_wildcard = WILDCARD in (access.resource_name, access.principal.partition(":")[2])
    if check.reason.is_allowed or is_wildcard:
        return []
    entry = Acl(
        resource_type=access.resource_type,
        resource_name=access.resource_name,
        pattern_type=PatternType.LITERAL,
        principal=access.principal,
        host=WILDCARD,
        operation=access.operation,
        permission=Permission.ALLOW,
    )
    return [entry]


def cures(check: AccessCheck) -> list[str]:
    """Return the commands that a denied access needs next."""
    return list(map(_cure_command, curing_entries(check)))


def cures_by_purpose(check: AccessCheck, writes: Iterable[AccessCheck]) -> list[tuple[str, str]]:
    """Like `cures`, with the purpose of each command, and with commands that also allow the client's next request.

    A client stops at its first denial, which is often Describe, Create or IdempotentWrite. The last names no topic,
    so `writes` are the checks of Write on the topics that the user's producer may have meant.
    """
    access = check.access

    def producing(topic: str) -> str:
        return _command("add", "--allow-principal", access.principal, "--producer", "--topic", topic)

    if _needs_only_a_topic(check):
        return [
            (f"to write to {each.access.resource_name}", command)
            for each in writes
            for command in (cures(each) if each.entries else [producing(each.access.resource_name)])
        ] or [("to write, with the producer's topic as TOPIC", producing("TOPIC"))]
    return [
        (purpose, command)
        for purpose, entries in entries_by_purpose(check)
        for command in ([producing(access.resource_name)] if _is_for_producer(entries) else map(_cure_command, entries))
    ]


def entries_by_purpose(check: AccessCheck) -> list[tuple[str, list[Acl]]]:
    """Return the alternatives to `curing_entries` that also allow the client's next request, and then those entries."""
    access, entries = check.access, curing_entries(check)
    if not entries or check.reason is AccessReason.DENY_ENTRY:
        return [("to allow it", entries)] if entries else []
    wider = []
    if access.resource_type is AclResourceType.TOPIC and access.operation in _OF_A_TOPIC_LOOKUP:
        wider.append(("to write", [replace(entries[0], operation=each) for each in _OF_A_PRODUCER]))
    if access.operation is AclOperation.DESCRIBE and (operation := _IMPLYING_DESCRIBE.get(access.resource_type)):
        wider.append((f"to {_name(operation)}", [replace(entries[0], operation=operation)]))
    return [*wider, (f"only to {_name(access.operation)}" if wider else "to allow it", entries)]


def _is_for_producer(entries: list[Acl]) -> bool:
    return tuple(each.operation for each in entries if each.permission is Permission.ALLOW) == _OF_A_PRODUCER


def entry_as_json(acl: Acl) -> dict[str, str]:
    return {
        "principal": acl.principal,
        "permission": acl.permission.name,
        "operation": acl.operation.name,
        "resource_type": acl.resource_type.name,
        "resource_name": acl.resource_name,
        "pattern_type": acl.pattern_type.name,
        "host": acl.host,
    }


def as_json(check: AccessCheck) -> dict[str, Any]:
    access = check.access
    return {
        **access._asdict(),
        "operation": access.operation.name,
        "resource_type": access.resource_type.name,
        "is_allowed": check.reason.is_allowed,
        "reason": check.reason.name,
        "why": reason_text(check),
        "left_out": left_out_text(check),
        "cures": cures(check),
        "denials": check.denials,
        "last_denied_ms": check.last_denied_ms,
    }


def _cure_command(acl: Acl) -> str:
    scope = ("--operation", _name(acl.operation), *_resource_options(acl.resource_type, acl.resource_name))
    if acl.permission is Permission.ALLOW:
        return _command("add", "--allow-principal", acl.principal, *scope)
    pattern = ("--resource-pattern-type", acl.pattern_type.name.lower())
    return _command("remove", "--deny-principal", acl.principal, "--deny-host", acl.host, *scope, *pattern)


def _entry_text(acl: Acl) -> str:
    resource = _resource_text(acl.resource_type, acl.resource_name)
    verb = "allows" if acl.permission is Permission.ALLOW else "denies"
    host = "" if acl.host == WILDCARD else f" from {acl.host}"
    prefix = " as a prefix" if acl.pattern_type is PatternType.PREFIXED else ""
    return f"an entry {verb} {acl.principal}{host} {_name(acl.operation)} on {resource}{prefix}"


def _resource_text(kind: AclResourceType, name: str) -> str:
    return "the cluster" if kind is AclResourceType.CLUSTER else f"{kind.name.lower().replace('_', ' ')} {name}"


def _name(operation: AclOperation) -> str:
    return operation.name.lower().replace("_", "-")


def _resource_options(kind: AclResourceType, name: str) -> tuple[str, ...]:
    return ("--cluster",) if kind is AclResourceType.CLUSTER else (_RESOURCE_OPTIONS[kind], name)


def _command(*arguments: str) -> str:
    return shlex.join(("blumfeld", "acl", *arguments))
