"""DescribeAcls (29), CreateAcls (30), DeleteAcls (31).

Versions 1-3; v2 and v3 differ only in encoding (KIP-140, KIP-290, KIP-373). Without an authorizer every creation and
filter is rejected, so that an operator does not assume that an ACL is enforced when it is not.
"""

from collections.abc import Iterable
from itertools import groupby
from typing import Final

from broker.api.guards.access import AccessControl
from broker.api.security.access_checks import check_accesses
from broker.metadata.commands import Controller, submit_and_wait
from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext
from broker.requests.turns import in_turns
from cluster.errors import ErrorCode
from cluster.metadata.commands import CreateAcls, DeleteAcls
from cluster.metadata.results import CommandFailed, Outcome
from cluster.security.acls import (
    Acl,
    AclFilter,
    AclOperation,
    AclResourceType,
    PatternType,
    Permission,
    pattern_of,
)
from cluster.security.hosts import range_error
from cluster.tasks.steps import Budget, Steps, collect, sort
from cluster.wire.messages.acls import (
    CREATE_ACLS,
    DELETE_ACLS,
    DESCRIBE_ACLS,
    AclCreation,
    AclCreationResult,
    AclDescription,
    CreateAclsRequest,
    CreateAclsResponse,
    DeleteAclsFilter,
    DeleteAclsFilterResult,
    DeleteAclsMatchingAcl,
    DeleteAclsRequest,
    DeleteAclsResponse,
    DescribeAclsRequest,
    DescribeAclsResource,
    DescribeAclsResponse,
)

_DISABLED: Final = "no authorizer is configured: everybody may do everything"
#: These requests have no timeout field.
_TIMEOUT_MS: Final = 30_000


class AclsApi:
    """Handles the ACL APIs. `access` is None if no authorizer is configured."""

    def __init__(self, *, controller: Controller, access: AccessControl | None) -> None:
        self._access = access
        self._controller = controller

    @serves(DESCRIBE_ACLS, "1-3")
    def describe_acls(
        self, request: DescribeAclsRequest, context: RequestContext
    ) -> HandlerResult[DescribeAclsResponse]:
        if self._access is None:
            return DescribeAclsResponse(error_code=ErrorCode.SECURITY_DISABLED, error_message=_DISABLED)
        if request.access_question is not None:
            return in_turns(check_accesses(self._access, request.access_question))
        requested = _filter(request)
        if isinstance(requested, str):
            return DescribeAclsResponse(error_code=ErrorCode.INVALID_REQUEST, error_message=requested)
        return in_turns(_describe(self._controller.image.acls, requested))

    @serves(CREATE_ACLS, "1-3")
    async def create_acls(self, request: CreateAclsRequest, context: RequestContext) -> CreateAclsResponse:
        requested = [_acl(creation) for creation in request.creations]
        outcomes: Iterable[Outcome]
        if self._access is None:
            outcomes = [Outcome(error_code=ErrorCode.SECURITY_DISABLED, error_message=_DISABLED) for _ in requested]
        else:
            outcomes = await self._create(requested)
        return CreateAclsResponse(
            results=[
                AclCreationResult(error_code=outcome.error_code, error_message=outcome.error_message or None)
                for outcome in outcomes
            ]
        )

    async def _create(self, requested: list[Acl | str]) -> list[Outcome]:
        """Create the ACLs and return one outcome for each. A string in `requested` is the error of an invalid entry."""
        acls = tuple(acl for acl in requested if isinstance(acl, Acl))
        decision = await submit_and_wait(self._controller, CreateAcls(acls=acls), _TIMEOUT_MS)
        if isinstance(decision, CommandFailed):
            acl_outcomes = iter([Outcome(error_code=decision.error_code, error_message=decision.message)] * len(acls))
        else:
            acl_outcomes = iter(decision.items)
        return [
            next(acl_outcomes)
            if isinstance(acl, Acl)
            else Outcome(error_code=ErrorCode.INVALID_REQUEST, error_message=acl)
            for acl in requested
        ]

    @serves(DELETE_ACLS, "1-3")
    async def delete_acls(self, request: DeleteAclsRequest, context: RequestContext) -> DeleteAclsResponse:
        if self._access is None:
            rejected = DeleteAclsFilterResult(error_code=ErrorCode.SECURITY_DISABLED, error_message=_DISABLED)
            return DeleteAclsResponse(filter_results=[rejected for _ in request.filters])
        requested = [_filter(item) for item in request.filters]
        filters = tuple(item for item in requested if isinstance(item, AclFilter))
        decision = await submit_and_wait(self._controller, DeleteAcls(filters=filters), _TIMEOUT_MS)
        if isinstance(decision, CommandFailed):
            failed = DeleteAclsFilterResult(error_code=decision.error_code, error_message=decision.message)
            return DeleteAclsResponse(filter_results=[failed for _ in request.filters])
        deleted = iter(decision.filters)
        return DeleteAclsResponse(
            filter_results=[
                DeleteAclsFilterResult(error_code=ErrorCode.INVALID_REQUEST, error_message=item)
                if isinstance(item, str)
                else DeleteAclsFilterResult(matching_acls=[_matching(acl) for acl in next(deleted).acls])
                for item in requested
            ]
        )


def _acl(creation: AclCreation) -> Acl | str:
    """Return the ACL to create, or the reason why it is invalid."""
    try:
        return range_error(creation.host) or Acl(
            resource_type=AclResourceType(creation.resource_type),
            resource_name=creation.resource_name,
            pattern_type=PatternType(creation.resource_pattern_type),
            principal=creation.principal,
            host=creation.host,
            operation=AclOperation(creation.operation),
            permission=Permission(creation.permission_type),
        )
    except ValueError as error:
        return f"unknown value: {error}"


def _describe(acls: Iterable[Acl], requested: AclFilter) -> Steps[DescribeAclsResponse]:
    found = yield from collect(acl if requested.matches(acl) else None for acl in acls)
    resources, budget = [], Budget()
    for (resource_type, name, pattern_type), same in groupby((yield from sort(found)), key=pattern_of):
        descriptions = yield from collect(
            AclDescription(
                principal=acl.principal, host=acl.host, operation=acl.operation, permission_type=acl.permission
            )
            for acl in same
        )
        resources.append(
            DescribeAclsResource(
                resource_type=resource_type, resource_name=name, pattern_type=pattern_type, acls=descriptions
            )
        )
        if budget.spend(len(descriptions)):
            yield
    return DescribeAclsResponse(resources=resources)


def _filter(request: DescribeAclsRequest | DeleteAclsFilter) -> AclFilter | str:
    """Return the filter, or the reason why it is invalid."""
    try:
        return AclFilter(
            resource_type=AclResourceType(request.resource_type_filter),
            resource_name=request.resource_name_filter,
            pattern_type=PatternType(request.pattern_type_filter),
            principal=request.principal_filter,
            host=request.host_filter,
            operation=AclOperation(request.operation),
            permission=Permission(request.permission_type),
        )
    except ValueError as error:
        return f"unknown value: {error}"


def _matching(acl: Acl) -> DeleteAclsMatchingAcl:
    return DeleteAclsMatchingAcl(
        resource_type=acl.resource_type,
        resource_name=acl.resource_name,
        pattern_type=acl.pattern_type,
        principal=acl.principal,
        host=acl.host,
        operation=acl.operation,
        permission_type=acl.permission,
    )
