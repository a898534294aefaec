"""Administration of access control lists: who may do what.

Owns the part of `Admin` that concerns them. Source: KIP-140, KIP-290.
"""

from collections.abc import Collection, Sequence

from client.admin.calls import AdminCalls, error_or_none
from client.errors import ClientError, failure
from cluster.errors import ErrorCode, KafkaError
from cluster.security.acls import Acl, AclFilter, AclOperation, AclResourceType, PatternType, Permission
from cluster.wire.messages.acls import (
    AclCreation,
    AclDescription,
    CreateAclsRequest,
    DeleteAclsFilter,
    DeleteAclsMatchingAcl,
    DeleteAclsRequest,
    DescribeAclsRequest,
)


class AclAdmin(AdminCalls):
    """The calls of `Admin` about access control lists."""

    async def create_acls(
        self, acls: Collection[Acl], *, timeout_ms: int | None = None
    ) -> dict[Acl, KafkaError | None]:
        """For each entry None, also where it was there already, or why it was not made."""
        deadline = self._cluster.deadline(timeout_ms)
        wanted = list(dict.fromkeys(acls))
        request = CreateAclsRequest(
            creations=[
                AclCreation(
                    resource_type=acl.resource_type,
                    resource_name=acl.resource_name,
                    resource_pattern_type=acl.pattern_type,
                    principal=acl.principal,
                    host=acl.host,
                    operation=acl.operation,
                    permission_type=acl.permission,
                )
                for acl in wanted
            ]
        )

        async def attempt() -> dict[Acl, KafkaError | None]:
            response = await self._ask_controller(request, deadline)
            _check_count(len(response.results), len(wanted))
            return {
                acl: error_or_none(answer.error_code, acl.principal, answer.error_message)
                for acl, answer in zip(wanted, response.results, strict=True)
            }

        return await self._cluster.retrying(attempt, deadline) if wanted else {}

    async def describe_acls(self, wanted: AclFilter | None = None, *, timeout_ms: int | None = None) -> list[Acl]:
        """The entries that a filter finds, all without one. Raises KafkaError."""
        deadline = self._cluster.deadline(timeout_ms)
        chosen = wanted or AclFilter()
        request = DescribeAclsRequest(
            resource_type_filter=chosen.resource_type,
            resource_name_filter=chosen.resource_name,
            pattern_type_filter=chosen.pattern_type,
            principal_filter=chosen.principal,
            host_filter=chosen.host,
            operation=chosen.operation,
            permission_type=chosen.permission,
        )

        async def attempt() -> list[Acl]:
            response = await self._ask(None, request, deadline)
            if response.error_code != ErrorCode.NONE:
                raise failure(response.error_code, "access control lists", response.error_message)
            return sorted(
                _acl(resource.resource_type, resource.resource_name, resource.pattern_type, answer)
                for resource in response.resources
                for answer in resource.acls
            )

        return await self._cluster.retrying(attempt, deadline)

    async def delete_acls(
        self, filters: Sequence[AclFilter], *, timeout_ms: int | None = None
    ) -> dict[AclFilter, list[Acl] | KafkaError]:
        """Delete what the filters find. For each the entries that are gone, or why they are not."""
        deadline = self._cluster.deadline(timeout_ms)
        wanted = list(dict.fromkeys(filters))
        request = DeleteAclsRequest(
            filters=[
                DeleteAclsFilter(
                    resource_type_filter=each.resource_type,
                    resource_name_filter=each.resource_name,
                    pattern_type_filter=each.pattern_type,
                    principal_filter=each.principal,
                    host_filter=each.host,
                    operation=each.operation,
                    permission_type=each.permission,
                )
                for each in wanted
            ]
        )

        async def attempt() -> dict[AclFilter, list[Acl] | KafkaError]:
            response = await self._ask_controller(request, deadline)
            _check_count(len(response.filter_results), len(wanted))
            results: dict[AclFilter, list[Acl] | KafkaError] = {}
            for each, answer in zip(wanted, response.filter_results, strict=True):
                failed = next((acl for acl in answer.matching_acls if acl.error_code != ErrorCode.NONE), answer)
                if failed.error_code != ErrorCode.NONE:
                    results[each] = failure(failed.error_code, "access control lists", failed.error_message)
                    continue
                results[each] = sorted(
                    _acl(acl.resource_type, acl.resource_name, acl.pattern_type, acl) for acl in answer.matching_acls
                )
            return results

        return await self._cluster.retrying(attempt, deadline) if wanted else {}


def _acl(
    resource_type: int, resource_name: str, pattern_type: int, told: AclDescription | DeleteAclsMatchingAcl
) -> Acl:
    try:
        return Acl(
            resource_type=AclResourceType(resource_type),
            resource_name=resource_name,
            pattern_type=PatternType(pattern_type),
            principal=told.principal,
            host=told.host,
            operation=AclOperation(told.operation),
            permission=Permission(told.permission_type),
        )
    except ValueError as error:
        # To leave it out would be to say that it does not hold.
        raise ClientError(
            ErrorCode.UNSUPPORTED_VERSION,
            f"there is an entry for {told.principal} that this client cannot read: {error}",
            subject=resource_name,
            advice="use a newer client",
        ) from None


def _check_count(told: int, asked: int) -> None:
    if told != asked:
        raise failure(ErrorCode.UNKNOWN_SERVER_ERROR, detail=f"the broker answered {told} of {asked} questions")
