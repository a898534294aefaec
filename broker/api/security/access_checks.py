"""Answers the tagged field of DescribeAcls that asks why accesses are allowed or denied."""

from typing import Final

from broker.api.guards.access import AccessControl
from broker.security.explanations import entries_for_hosts
from cluster.errors import ErrorCode
from cluster.security.acls import OPERATIONS, Access, AccessReason, Acl, AclOperation, AclResourceType
from cluster.tasks.steps import Steps
from cluster.wire.messages.access_checks import (
    AccessAnswer,
    AccessCheckResult,
    AccessQuestion,
    CheckedAccess,
    DecidingEntry,
)
from cluster.wire.messages.acls import DescribeAclsResponse

ACCESSES_MAX: Final = 1000


def check_accesses(control: AccessControl, question: AccessQuestion) -> Steps[DescribeAclsResponse]:
    if len(question.accesses) > ACCESSES_MAX:
        return _invalid(f"a request may check {ACCESSES_MAX} accesses")
    due: list[tuple[Access, int, int]] = []
    for each in question.accesses:
        kind = next((kind for kind in OPERATIONS if kind == each.resource_type), AclResourceType.ANY)
        if each.operation not in OPERATIONS.get(kind, ()):
            return _invalid(f"resources of type {each.resource_type} have no operation {each.operation}")
        due.append((Access(each.principal, each.host, AclOperation(each.operation), kind, each.resource_name), 0, -1))
    if question.include_denials:
        due += [(access, *denials) for access, denials in control.recent_denials.items()]
    checks = []
    for access, denials, last_ms in due:
        reason, acls = yield from control.explain(access)
        is_open = not access.host and reason is not AccessReason.SUPER_USER
        left_out = yield from entries_for_hosts(
            access, control.image.acls if is_open else (), is_allowed=reason.is_allowed
        )
        checks.append(
            AccessCheckResult(
                access=CheckedAccess(**access._asdict()),
                reason=reason,
                entries=list(map(_entry, acls)),
                denials=denials,
                last_denied_ms=last_ms,
                host_entries=list(map(_entry, left_out)),
            )
        )
        yield
    return DescribeAclsResponse(access_answer=AccessAnswer(checks=checks))


def _entry(acl: Acl) -> DecidingEntry:
    return DecidingEntry(
        resource_name=acl.resource_name,
        pattern_type=acl.pattern_type,
        principal=acl.principal,
        host=acl.host,
        operation=acl.operation,
        permission_type=acl.permission,
        resource_type=acl.resource_type,
    )


def _invalid(message: str) -> DescribeAclsResponse:
    return DescribeAclsResponse(error_code=ErrorCode.INVALID_REQUEST, error_message=message)
