"""Finds the ACLs that decide an access. No I/O.

The `Authorizer` judges each ACL alone, so an explanation cannot follow other rules than a decision does.
"""

from collections.abc import Collection
from dataclasses import replace
from typing import Final

from broker.security.authorizer import AccessRules, Authorizer
from cluster.security.acls import (
    CLUSTER_NAME,
    WILDCARD,
    Access,
    AccessReason,
    Acl,
    AclOperation,
    AclResourceType,
    Permission,
    covers,
)
from cluster.security.principals import ALL_USERS
from cluster.tasks.steps import Budget, Steps

ENTRIES_MAX: Final = 10
#: As a resource name, this stands for any topic.
_ANY: Final = "\0any"


def explain(access: Access, authorizer: Authorizer, acls: Collection[Acl]) -> Steps[tuple[AccessReason, list[Acl]]]:
    """Return why a broker allows or denies the access, and the entries that decide. `authorizer` has `acls`."""
    subject = authorizer.subject(access.principal, access.host)
    if subject.is_super_user:
        return AccessReason.SUPER_USER, []
    is_allowed = _allows(authorizer, access)
    if not is_allowed and (other := _alternative(access)) is not None:
        is_any = other.resource_type is AclResourceType.TOPIC
        if subject.may_on_any_resource(other.operation, other.resource_type) if is_any else _allows(authorizer, other):
            access, is_allowed = other, True
    permission, deciding, budget = Permission.ALLOW if is_allowed else Permission.DENY, [], Budget()
    for acl in acls:
        if acl.permission is permission and _applies(acl, access):
            deciding.append(acl)
        if budget.spend():
            yield
    if is_allowed:
        reason = AccessReason.ALLOW_ENTRY if deciding else AccessReason.RESOURCE_WITHOUT_ENTRIES
    else:
        reason = AccessReason.DENY_ENTRY if deciding else AccessReason.NO_ALLOW_ENTRY
    return reason, sorted(deciding)[:ENTRIES_MAX]


def entries_for_hosts(access: Access, acls: Collection[Acl], *, is_allowed: bool) -> Steps[list[Acl]]:
    """For an access without a host, return the entries that may give the other decision to clients at some hosts."""
    permission, found, budget = Permission.DENY if is_allowed else Permission.ALLOW, [], Budget()
    for acl in acls:
        if acl.permission is permission and acl.host != WILDCARD:
            anywhere = replace(acl, host=WILDCARD)
            if any(_applies(anywhere, each) for each in (access, _alternative(access)) if each is not None):
                found.append(acl)
        if budget.spend():
            yield
    return sorted(found)[:ENTRIES_MAX]


def _alternative(access: Access) -> Access | None:
    """Return the other right with which the guards let the same requests pass."""
    if (access.operation, access.resource_type) == (AclOperation.CREATE, AclResourceType.TOPIC):
        return access._replace(resource_type=AclResourceType.CLUSTER, resource_name=CLUSTER_NAME)
    if access.operation is AclOperation.IDEMPOTENT_WRITE:
        return access._replace(operation=AclOperation.WRITE, resource_type=AclResourceType.TOPIC, resource_name=_ANY)
    return None


def _applies(acl: Acl, access: Access) -> bool:
    if acl.principal not in (access.principal, ALL_USERS) or acl.resource_type is not access.resource_type:
        return False
    if access.resource_name == _ANY:
        access = access._replace(resource_name=acl.resource_name)
    return covers(acl, access.resource_name) and _decides(acl, access)


def _decides(acl: Acl, access: Access) -> bool:
    if acl.permission is Permission.ALLOW:
        return _allows(Authorizer([acl], AccessRules()), access)
    allow_all = replace(acl, host=WILDCARD, operation=AclOperation.ALL, permission=Permission.ALLOW)
    return not _allows(Authorizer([acl, allow_all], AccessRules()), access)


def _allows(authorizer: Authorizer, access: Access) -> bool:
    subject = authorizer.subject(access.principal, access.host)
    return subject.may(access.operation, (access.resource_type, access.resource_name))
