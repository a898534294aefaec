"""The `Admin` calls for ACLs. Source: KIP-140, KIP-290."""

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
    """Creates, describes and deletes ACLs."""

    async def create_acls(
        self, acls: Collection[Acl], *, timeout_ms: int | None = None
    ) -> dict[Acl, KafkaError | None]:
        """Create ACLs. Return None for each ACL that was created or already existed, and the error for each other."""
        deadline = self._cluster.deadline(timeout_ms)
        unique = list(dict.fromkeys(acls))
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
                for acl in unique
            ]
        )

        async def attempt() -> dict[Acl, KafkaError | None]:
            response = await self._call_controller(request, deadline)
            _check_count(len(response.results), len(unique))
            return {
                acl: error_or_none(item.error_code, acl.principal, item.error_message)
                for acl, item in zip(unique, response.results, strict=True)
            }

        return await self._cluster.retrying(attempt, deadline) if unique else {}

    async def describe_acls(self, wanted: AclFilter | None = None, *, timeout_ms: int | None = None) -> list[Acl]:
        """Return the ACLs that match the filter, or all ACLs if there is no filter. Raises KafkaError."""
        deadline = self._cluster.deadline(timeout_ms)
        acl_filter = wanted or AclFilter()
        request = DescribeAclsRequest(
            resource_type_filter=acl_filter.resource_type,
            resource_name_filter=acl_filter.resource_name,
            pattern_type_filter=acl_filter.pattern_type,
            principal_filter=acl_filter.principal,
            host_filter=acl_filter.host,
            operation=acl_filter.operation,
            permission_type=acl_filter.permission,
        )

        async def attempt() -> list[Acl]:
            response = await self._cluster.request(None, request, deadline)
            if response.error_code != ErrorCode.NONE:
                raise failure(response.error_code, "access control lists", response.error_message)
            return sorted(
                _acl(resource.resource_type, resource.resource_name, resource.pattern_type, item)
                for resource in response.resources
                for item in resource.acls
            )

        return await self._cluster.retrying(attempt, deadline)

    async def delete_acls(
        self, filters: Sequence[AclFilter], *, timeout_ms: int | None = None
    ) -> dict[AclFilter, list[Acl] | KafkaError]:
        """Delete the ACLs that match the filters. Return the deleted ACLs or an error for each filter.

        After a lost response, the lists lack the ACLs that the earlier attempt has deleted.
        """
        deadline = self._cluster.deadline(timeout_ms)
        unique = list(dict.fromkeys(filters))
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
                for each in unique
            ]
        )

        async def attempt() -> dict[AclFilter, list[Acl] | KafkaError]:
            response = await self._call_controller(request, deadline)
            _check_count(len(response.filter_results), len(unique))
            results: dict[AclFilter, list[Acl] | KafkaError] = {}
            for each, item in zip(unique, response.filter_results, strict=True):
                failed = next((acl for acl in item.matching_acls if acl.error_code != ErrorCode.NONE), item)
                if failed.error_code != ErrorCode.NONE:
                    results[each] = failure(failed.error_code, "access control lists", failed.error_message)
                    continue
                results[each] = sorted(
                    _acl(acl.resource_type, acl.resource_name, acl.pattern_type, acl) for acl in item.matching_acls
                )
            return results

        return await self._cluster.retrying(attempt, deadline) if unique else {}


def _acl(
    resource_type: int, resource_name: str, pattern_type: int, entry: AclDescription | DeleteAclsMatchingAcl
) -> Acl:
    try:
        return Acl(
            resource_type=AclResourceType(resource_type),
            resource_name=resource_name,
            pattern_type=PatternType(pattern_type),
            principal=entry.principal,
            host=entry.host,
            operation=AclOperation(entry.operation),
            permission=Permission(entry.permission_type),
        )
    except ValueError as error:
        # Omitting the ACL would wrongly suggest that it is not in effect.
        raise ClientError(
            ErrorCode.UNSUPPORTED_VERSION,
            f"there is an entry for {entry.principal} that this client cannot read: {error}",
            subject=resource_name,
            advice="use a newer client",
        ) from None


def _check_count(received: int, expected: int) -> None:
    if received != expected:
        raise failure(ErrorCode.UNKNOWN_SERVER_ERROR, detail=f"the broker returned {received} of {expected} results")
