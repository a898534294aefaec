"""The history of the controllers' decisions, which a client requests with a private tagged field of DescribeCluster.

The events of a topic require Describe on that topic, and all others Describe on the cluster. Config changes require
DescribeConfigs instead. Events that the client may not see are omitted and do not count towards its limit.
"""

from dataclasses import replace
from typing import Final, Protocol

from broker.api.guards.access import AccessControl
from broker.requests.responses import RequestContext
from broker.security.authorizer import CLUSTER
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.history import HistoryEntry, HistoryEvent, HistoryPage, HistoryQuery, HistoryScope
from cluster.security.acls import AclOperation, AclResourceType
from cluster.wire.messages.history import DescribedDecision, DescribedHistory, HistoryFilter, RejectedBroker

#: A query is repeated if its result has scopes to hide. More than one repeat means that new topics keep appearing.
_QUERIES_MAX: Final = 5


class HistorySource(Protocol):
    async def query_history(self, query: HistoryQuery) -> HistoryPage:
        """Return the result of `query` from any controller. Raises KafkaError."""
        ...


class HistoryReader:
    def __init__(self, controllers: HistorySource, access: AccessControl | None) -> None:
        self._controllers = controllers
        self._access = access

    async def describe(self, wanted: HistoryFilter, context: RequestContext) -> DescribedHistory:
        query = HistoryQuery(
            topic=wanted.topic,
            partition=_optional(wanted.partition),
            node_id=_optional(wanted.node_id),
            after_offset=wanted.after_offset,
            until_ms=_optional(wanted.until_ms),
            limit=wanted.limit,
        )
        try:
            entries = await self._visible_entries(query, context)
        except KafkaError as error:
            return DescribedHistory(error_code=error.code, error_message=error.message)
        return DescribedHistory(decisions=[_decision(entry, event) for entry in entries for event in entry.events])

    async def _visible_entries(self, query: HistoryQuery, context: RequestContext) -> tuple[HistoryEntry, ...]:
        self._check_subject(query, context)
        for _ in range(_QUERIES_MAX):
            page = await self._controllers.query_history(query)
            hidden = tuple([scope for scope in page.scopes if not self._may_see(scope, context)])
            if set(hidden) <= set(query.hidden_scopes):
                return page.entries
            query = replace(query, hidden_scopes=hidden)
        raise KafkaError(ErrorCode.REQUEST_TIMED_OUT, "the history kept changing while it was read")

    def _check_subject(self, query: HistoryQuery, context: RequestContext) -> None:
        """Raise KafkaError if the query names a topic or a node that the client may not describe."""
        if self._access is None:
            return
        if query.topic is not None and self._access.hidden_topics(context, [query.topic]):
            raise KafkaError(ErrorCode.TOPIC_AUTHORIZATION_FAILED, "Describe on the topic is required")
        if query.node_id is not None and not self._access.allows(context, AclOperation.DESCRIBE, CLUSTER):
            raise KafkaError(ErrorCode.CLUSTER_AUTHORIZATION_FAILED, "Describe on the cluster is required")

    def _may_see(self, scope: HistoryScope, context: RequestContext) -> bool:
        operation = AclOperation.DESCRIBE_CONFIGS if scope.is_config else AclOperation.DESCRIBE
        resource = CLUSTER if scope.topic is None else (AclResourceType.TOPIC, scope.topic)
        return self._access is None or self._access.subject(context).may(operation, resource)


def _optional(number: int) -> int | None:
    return None if number < 0 else number


def _decision(entry: HistoryEntry, event: HistoryEvent) -> DescribedDecision:
    return DescribedDecision(
        offset=entry.offset,
        timestamp_ms=entry.timestamp_ms,
        kind=event.kind,
        topic=event.topic,
        partition=_or_minus_one(event.partition),
        node_id=_or_minus_one(event.node_id),
        text=event.text,
        cause=event.cause.event,
        rule=event.cause.rule,
        rejected=[RejectedBroker(broker_id=each.broker_id, reason=each.reason) for each in event.cause.rejected],
        leader=_or_minus_one(event.leader),
        previous_leader=_or_minus_one(event.previous_leader),
        leader_epoch=_or_minus_one(event.leader_epoch),
    )


def _or_minus_one(number: int | None) -> int:
    return -1 if number is None else number
