"""Finds the ACLs that decide an access. No I/O.

The `Authorizer` judges each ACL alone, so an explanation cannot follow other rules than a decision does.
"""

from collections.abc import Collection
from dataclasses import replace
from typing import Final

from broker.security.authorizer import AccessRules, Authorizer
from cluster.security.acls import WILDCARD, Access, AccessReason, Acl, AclOperation, Permission, covers
from cluster.security.principals import ALL_USERS
from cluster.tasks.steps import Budget, Steps

ENTRIES_MAX: Final = 10


def explain(access: Access, authorizer: Authorizer, acls: Collection[Acl]) -> Steps[tuple[AccessReason, list[Acl]]]:
    """Return why `authorizer`, which has `acls`, allows or denies the access, and the entries that decide."""
    if authorizer.subject(access.principal, access.host).is_super_user:
        return AccessReason.SUPER_USER, []
    is_allowed = _allows(authorizer, access)
    permission, deciding, budget = Permission.ALLOW if is_allowed else Permission.DENY, [], Budget()
    for acl in acls:
        is_candidate = acl.principal in (access.principal, ALL_USERS) and acl.resource_type is access.resource_type
        if (
            is_candidate
            and acl.permission is permission
            and covers(acl, access.resource_name)
            and _decides(acl, access)
        ):
            deciding.append(acl)
        if budget.spend():
            yield
    if is_allowed:
        reason = AccessReason.ALLOW_ENTRY if deciding else AccessReason.RESOURCE_WITHOUT_ENTRIES
    else:
        reason = AccessReason.DENY_ENTRY if deciding else AccessReason.NO_ALLOW_ENTRY
    return reason, sorted(deciding)[:ENTRIES_MAX]


def _decides(acl: Acl, access: Access) -> bool:
    if acl.permission is Permission.ALLOW:
        return _allows(Authorizer([acl], AccessRules()), access)
    allow_all = replace(acl, host=WILDCARD, operation=AclOperation.ALL, permission=Permission.ALLOW)
    return not _allows(Authorizer([acl, allow_all], AccessRules()), access)


def _allows(authorizer: Authorizer, access: Access) -> bool:
    subject = authorizer.subject(access.principal, access.host)
    return subject.may(access.operation, (access.resource_type, access.resource_name))
