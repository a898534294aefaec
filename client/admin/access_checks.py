"""The part of `Admin` that asks why an access is allowed or denied. Only Blumfeld's brokers answer that."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from client.admin.calls import AdminCalls
from client.errors import failure
from client.network.retry import Deadline
from cluster.errors import ErrorCode, KafkaError
from cluster.security.acls import Access, AccessReason, Acl, AclOperation, AclResourceType, PatternType, Permission
from cluster.wire.messages.access_checks import AccessCheckResult, AccessQuestion, CheckedAccess, DecidingEntry
from cluster.wire.messages.acls import DescribeAclsRequest

_SUBJECT: Final = "access checks"


@dataclass(frozen=True, slots=True, kw_only=True)
class AccessCheck:
    """How a broker decides an access now."""

    access: Access
    reason: AccessReason
    #: Up to ten of the entries that allow or deny the access.
    entries: tuple[Acl, ...]
    #: For a recent denial, how often the broker has denied the access, and when it last did.
    denials: int = 0
    last_denied_ms: int | None = None
    #: For an access without a host, up to ten entries that may decide otherwise for clients at some hosts.
    host_entries: tuple[Acl, ...] = ()


class AccessChecksAdmin(AdminCalls):
    """Both methods need Describe on the cluster."""

    async def check_access(self, accesses: Sequence[Access], *, timeout_ms: int | None = None) -> list[AccessCheck]:
        """Return how one broker decides each of up to 1,000 accesses.

        Raises KafkaError, with UNSUPPORTED_VERSION if the broker is not Blumfeld.
        """
        deadline = self._cluster.deadline(timeout_ms)
        question = AccessQuestion(accesses=[CheckedAccess(**each._asdict()) for each in accesses])
        return await self._cluster.retrying(lambda: self._ask_about_access(None, question, deadline), deadline)

    async def list_denials(self, *, timeout_ms: int | None = None) -> dict[int, list[AccessCheck] | KafkaError]:
        """Return for each broker in service the accesses that it has denied most recently since its start."""
        deadline, question = self._cluster.deadline(timeout_ms), AccessQuestion(include_denials=True)
        cluster = await self._cluster.retrying(lambda: self._cluster.describe(deadline), deadline)
        return await self._for_each_broker(
            [broker.node_id for broker in cluster.brokers],
            lambda node_id: self._ask_about_access(node_id, question, deadline),
            deadline,
        )

    async def _ask_about_access(
        self, node_id: int | None, question: AccessQuestion, deadline: Deadline
    ) -> list[AccessCheck]:
        # No ACL has this filter's name, so another broker returns none.
        request = DescribeAclsRequest(
            resource_type_filter=AclResourceType.CLUSTER,
            resource_name_filter="",
            operation=AclOperation.ANY,
            permission_type=Permission.ANY,
            access_question=question,
        )
        response = await self._cluster.request(node_id, request, deadline)
        if response.error_code != ErrorCode.NONE:
            raise failure(response.error_code, _SUBJECT, response.error_message)
        if response.access_answer is None:
            raise failure(ErrorCode.UNSUPPORTED_VERSION, _SUBJECT, "only Blumfeld's brokers answer them")
        return list(map(_check, response.access_answer.checks))


def _check(result: AccessCheckResult) -> AccessCheck:
    asked, kind = result.access, AclResourceType(result.access.resource_type)

    def entry(each: DecidingEntry) -> Acl:
        return Acl(
            resource_type=AclResourceType(each.resource_type),
            resource_name=each.resource_name,
            pattern_type=PatternType(each.pattern_type),
            principal=each.principal,
            host=each.host,
            operation=AclOperation(each.operation),
            permission=Permission(each.permission_type),
        )

    return AccessCheck(
        access=Access(asked.principal, asked.host, AclOperation(asked.operation), kind, asked.resource_name),
        reason=AccessReason(result.reason),
        entries=tuple(map(entry, result.entries)),
        host_entries=tuple(map(entry, result.host_entries)),
        denials=result.denials,
        last_denied_ms=result.last_denied_ms if result.denials else None,
    )
