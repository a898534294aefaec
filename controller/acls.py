"""Create and delete ACLs. No I/O.

ACLs form a set, so creating an existing ACL or deleting a missing one is not an error. Source: KIP-140.
"""

from typing import Final

from cluster.errors import ErrorCode
from cluster.metadata.commands import CreateAcls, DeleteAcls
from cluster.metadata.records import AclRecord, RemoveAclRecord
from cluster.metadata.results import AclsDeleted, DeletedAcls, Outcome, Outcomes
from cluster.security.acls import (
    CLUSTER_NAME,
    Acl,
    AclOperation,
    AclResourceType,
    PatternType,
    Permission,
)
from controller.decision import Context, Decision, reject, with_cause

#: Limits on the ACLs that one command may delete (as in Kafka), and on all ACLs, which brokers keep in memory.
REMOVED_MAX: Final = 10_000
ACLS_MAX: Final = 100_000
_TEXT_CHARS_MAX: Final = 1000


def decide_create_acls(context: Context, command: CreateAcls) -> Decision:
    """Create the valid ACLs, and return an error for each invalid one."""
    existing = context.image.acls
    added: dict[Acl, None] = {}
    outcomes: list[Outcome] = []
    for acl in command.acls:
        problem = _validation_error(acl)
        if not problem and acl not in existing and len(existing) + len(added) >= ACLS_MAX:
            problem = f"the limit of {ACLS_MAX} ACLs is reached: replace several with one prefixed ACL"
        if problem:
            outcomes.append(Outcome(error_code=ErrorCode.INVALID_REQUEST, error_message=problem))
            continue
        outcomes.append(Outcome())
        if acl not in existing:
            added[acl] = None
    return Decision(
        result=Outcomes(items=tuple(outcomes)),
        records=tuple(with_cause(AclRecord(acl=acl), "an operator added the ACL") for acl in added),
    )


def decide_delete_acls(context: Context, command: DeleteAcls) -> Decision:
    """Delete the matching ACLs. An ACL that several filters match is reported for each, but deleted once."""
    removed: dict[Acl, None] = {}
    filters: list[DeletedAcls] = []
    match_count = 0
    for acl_filter in command.filters:
        found = tuple(sorted(acl for acl in context.image.acls if acl_filter.matches(acl)))
        match_count += len(found)
        if match_count > REMOVED_MAX:
            return reject(
                ErrorCode.INVALID_REQUEST,
                f"more than {REMOVED_MAX} ACLs match: remove them in several requests, with narrower filters",
            )
        filters.append(DeletedAcls(acls=found))
        removed.update(dict.fromkeys(found))
    return Decision(
        result=AclsDeleted(filters=tuple(filters)),
        records=tuple(with_cause(RemoveAclRecord(acl=acl), "an operator removed the ACL") for acl in removed),
    )


def _validation_error(acl: Acl) -> str:
    """Return why `acl` is invalid, or an empty string if it is valid."""
    if acl.resource_type is AclResourceType.ANY:
        return "Invalid resourceType ANY: an ACL needs a specific resource type"
    if acl.pattern_type not in (PatternType.LITERAL, PatternType.PREFIXED):
        return f"Invalid patternType {acl.pattern_type.name}: it must be LITERAL or PREFIXED"
    if acl.operation is AclOperation.ANY:
        return "Invalid operation ANY: an ACL needs a specific operation, or ALL"
    if acl.permission is Permission.ANY:
        return "Invalid permissionType ANY: it must be ALLOW or DENY"
    if not acl.resource_name:
        return "Resource name should not be empty"
    if acl.resource_type is AclResourceType.CLUSTER and acl.resource_name != CLUSTER_NAME:
        return f"The only valid name for the CLUSTER resource is {CLUSTER_NAME}"
    if ":" not in acl.principal:
        return f"Could not parse principal from `{acl.principal[:_TEXT_CHARS_MAX]}`: use Type:name, such as User:alice"
    if max(map(len, (acl.resource_name, acl.principal, acl.host))) > _TEXT_CHARS_MAX:
        return f"a name, principal or host may have at most {_TEXT_CHARS_MAX} characters"
    return ""
