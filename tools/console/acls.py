"""The API of the ACL pages: list, add and remove entries, check an access, and list recent denials."""

from dataclasses import asdict
from typing import Any, Final

from client.admin.access_checks import AccessCheck
from cluster.diagnostics.printable import one_line
from cluster.errors import KafkaError
from cluster.security.acls import (
    CLUSTER_NAME,
    OPERATIONS,
    WILDCARD,
    Acl,
    AclFilter,
    AclOperation,
    AclResourceType,
    PatternType,
    Permission,
)
from cluster.security.hosts import address_of
from tools.console.rights import needing, needing_blumfeld
from tools.console.session import Session
from tools.http.arguments import Arguments, BadRequest
from tools.reports import access
from tools.security.acl_rules import Rules, accesses, new_entries, normalize_principal

_PAGE_SIZE: Final = 100
_TYPES: Final = [each.name for each in OPERATIONS]
_OPERATIONS: Final = [each.name for each in AclOperation if each is not AclOperation.ANY]
#: A form offers these beside the operations of a topic.
_PRODUCER: Final = "PRODUCER"
_CONSUMER: Final = "CONSUMER"


async def list_entries(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Return a page of the entries that contain all words of `search`, and the operations of each resource type."""
    with needing("Describe", "list ACLs"):
        acls = await (await session.reachable_admin()).describe_acls()
    words = arguments.text("search", "").lower().split()
    rows = [row for row in map(access.entry_as_json, acls) if _has_words(row, words)]
    page = min(arguments.number("page", 0), max(0, len(rows) - 1) // _PAGE_SIZE)
    return {
        "rows": rows[page * _PAGE_SIZE : (page + 1) * _PAGE_SIZE],
        "page": page,
        "page_size": _PAGE_SIZE,
        "total": len(rows),
        "operations": {kind.name: [each.name for each in sorted(known)] for kind, known in OPERATIONS.items()},
    }


async def expand(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Return the entries that a form stands for."""
    return {"entries": list(map(access.entry_as_json, new_entries(_rules(arguments))))}


async def add(session: Session, arguments: Arguments) -> dict[str, Any]:
    with needing("Alter", "add ACLs"):
        for error in (await session.admin.create_acls(_entries(arguments))).values():
            if error is not None:
                raise error
    return {}


async def remove(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Remove exactly the given entries. Every field is required, as a filter without one would match any value."""
    filters, removed = [AclFilter(**asdict(each)) for each in _entries(arguments)], 0
    with needing("Alter", "remove ACLs"):
        for result in (await session.admin.delete_acls(filters)).values():
            if isinstance(result, KafkaError):
                raise result
            removed += len(result)
    return {"removed": removed}


async def check(session: Session, arguments: Arguments) -> dict[str, Any]:
    if (host := arguments.text("host", "").strip()) and address_of(host) is None:
        raise BadRequest(f"the client's address must be one IP address, not {host!r}")
    wanted = accesses(_rules(arguments), arguments.text("user"), host)
    with needing("Describe", "check an access"), needing_blumfeld():
        checks = await (await session.reachable_admin()).check_access(wanted)
    return {"checks": list(map(_check_view, checks))}


async def denials(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Return the recent denials of all brokers in service, and the errors of the brokers that have not told theirs."""
    with needing("Describe", "list denials"), needing_blumfeld():
        by_broker = await (await session.reachable_admin()).list_denials()
        errors = {node: each for node, each in by_broker.items() if isinstance(each, KafkaError)}
        if errors and len(errors) == len(by_broker):
            raise next(iter(errors.values()))
    found = [each for checks in by_broker.values() if not isinstance(checks, KafkaError) for each in checks]
    return {
        "checks": list(map(_check_view, access.merge_denials(found))),
        "problems": [
            f"the denials of broker {node} are missing: {session.format_error(errors[node])}" for node in errors
        ],
    }


def _has_words(row: dict[str, str], words: list[str]) -> bool:
    text = " ".join(row.values()).lower()
    return all(word in text for word in words)


def _check_view(found: AccessCheck) -> dict[str, Any]:
    # Any client chooses the names in a denial, so invisible characters are escaped where they are shown.
    return access.as_json(found) | {
        "access": one_line(access.access_text(found.access)),
        "why": one_line(access.reason_text(found)),
        "left_out": one_line(access.left_out_text(found)),
        "cures": list(map(one_line, access.cures(found))),
        "entries": list(map(access.entry_as_json, access.curing_entries(found))),
        "fixes": [
            {"purpose": purpose, "entries": list(map(access.entry_as_json, entries))}
            for purpose, entries in access.entries_by_purpose(found)
        ],
    }


def _rules(form: Arguments) -> Rules:
    kind = AclResourceType[form.choice("resource_type", _TYPES)]
    operation = form.choice("operation", [_PRODUCER, _CONSUMER, *_OPERATIONS])
    is_role = operation in (_PRODUCER, _CONSUMER)
    is_denied = form.choice("permission", ("ALLOW", "DENY"), "ALLOW") == "DENY"
    name = CLUSTER_NAME if kind is AclResourceType.CLUSTER else form.text("name")
    if is_role and (is_denied or kind is not AclResourceType.TOPIC):
        raise BadRequest("producing and consuming can only be allowed, on a topic -> choose one operation")
    if kind is AclResourceType.TOPIC and WILDCARD in name and name != WILDCARD:
        raise BadRequest(f"{name!r} is not a topic's name -> leave out the *, and add the entry for a prefix")
    resources = {kind: [normalize_principal(name) if kind is AclResourceType.USER and name != WILDCARD else name]}
    if operation == _CONSUMER:
        resources[AclResourceType.GROUP] = [form.text("group")]
    # The name in a certificate has commas too, between its attributes.
    if "," in form.text("user") and "=" not in form.text("user"):
        raise BadRequest("the user's name has a comma -> name one user at a time")
    users, hosts = [form.text("user")], form.text("host", "").split()
    return Rules(
        resources=resources,
        pattern=PatternType.PREFIXED if form.flag("prefixed") and kind is not AclResourceType.CLUSTER else None,
        allowed=() if is_denied else users,
        denied=users if is_denied else (),
        allowed_hosts=() if is_denied else hosts,
        denied_hosts=hosts if is_denied else (),
        operations=() if is_role else [AclOperation[operation]],
        for_producer=operation == _PRODUCER,
        for_consumer=operation == _CONSUMER,
    )


def _entries(arguments: Arguments) -> list[Acl]:
    return [
        Acl(
            resource_type=AclResourceType[each.choice("resource_type", _TYPES)],
            resource_name=each.text("resource_name"),
            pattern_type=PatternType[each.choice("pattern_type", ("LITERAL", "PREFIXED"))],
            principal=each.text("principal"),
            host=each.text("host"),
            operation=AclOperation[each.choice("operation", _OPERATIONS)],
            permission=Permission[each.choice("permission", ("ALLOW", "DENY"))],
        )
        for each in arguments.objects("entries")
    ]
