"""Expresses ACL entries, and denied requests, in the words of a declared service. No I/O."""

import json
from collections import defaultdict
from collections.abc import Collection
from contextlib import suppress
from typing import Any

from cluster.security.acls import WILDCARD, Access, Acl, AclOperation, AclResourceType, PatternType, Permission
from tools.grants import GRANTS
from tools.security.acl_rules import RuleError, grant_entries, operation_name


def service_fields(user: str, acls: Collection[Acl]) -> dict[str, list[Any]]:
    """Return the grants that are wholly among the user's entries, and the other entries under the key `acls`."""
    fields, present, granted = defaultdict[str, list[Any]](list), set(acls), set[Acl]()
    for grant, (resource_type, _) in GRANTS.items():
        for name in sorted({name_pattern(each) for each in present if each.resource_type is resource_type}):
            with suppress(RuleError):
                if present.issuperset(entries := grant_entries(user, grant, name)):
                    fields[grant].append(name)
                    granted.update(entries)
    others: dict[tuple[object, ...], dict[str, Any]] = {}
    for acl in sorted(present - granted):
        permission = "allow" if acl.permission is Permission.ALLOW else "deny"
        entry = {permission: [], **_resource_fields(acl.resource_type, acl.resource_name)}
        if acl.pattern_type is PatternType.PREFIXED:
            entry["prefix"] = True
        elif looks_like_several(acl.resource_type, acl.resource_name):
            entry["prefix"] = False
        entry |= {} if acl.host == WILDCARD else {"host": acl.host}
        key = (permission, acl.resource_type, acl.resource_name, acl.pattern_type, acl.host)
        others.setdefault(key, entry)[permission].append(operation_name(acl.operation))
    return {**fields, "acls": list(others.values())} if others else dict(fields)


def lines_that_allow(access: Access) -> list[str]:
    """Return the lines of a service of which each alone would allow the request."""
    grants = [
        name
        for name, (resource_type, operations) in GRANTS.items()
        # Each grant also allows Describe, as Read and Write imply it.
        if resource_type is access.resource_type and access.operation in (*operations, AclOperation.DESCRIBE)
    ]
    if grants and not access.resource_name.endswith(WILDCARD):
        return [f"{each}: [{json.dumps(access.resource_name, ensure_ascii=False)}]" for each in grants]
    [(key, name)] = _resource_fields(access.resource_type, access.resource_name).items()
    resource = f"{key}: {json.dumps(name, ensure_ascii=False)}"
    if looks_like_several(access.resource_type, access.resource_name):
        resource += ", prefix: false"
    return [f"acls: [{{allow: {operation_name(access.operation)}, {resource}}}]"]


def looks_like_several(resource_type: AclResourceType, name: str) -> bool:
    """Return whether a name could be meant as a pattern or a list. The name of a certificate's user has commas."""
    return name != WILDCARD and (WILDCARD in name or ("," in name and resource_type is not AclResourceType.USER))


def name_pattern(acl: Acl) -> str:
    return acl.resource_name + WILDCARD if acl.pattern_type is PatternType.PREFIXED else acl.resource_name


def _resource_fields(resource_type: AclResourceType, name: str) -> dict[str, Any]:
    return {resource_type.name.lower(): True if resource_type is AclResourceType.CLUSTER else name}
