"""The part of `Admin` that reads the history of the controllers' decisions. Only Blumfeld keeps such a history."""

from dataclasses import dataclass
from typing import Final

from client.admin.calls import AdminCalls
from client.errors import failure
from cluster.errors import ErrorCode
from cluster.wire.messages.cluster_admin import DescribeClusterRequest
from cluster.wire.messages.history import EVENTS_PER_QUERY_MAX, DescribedDecision, HistoryFilter

_SUBJECT: Final = "history of decisions"


@dataclass(frozen=True, slots=True, kw_only=True)
class Decision:
    """One change that the controllers made, and why."""

    #: The offset of the metadata entry. All changes of one entry share it.
    offset: int
    timestamp_ms: int
    #: "partition", "topic", "config", "broker", "controller" or "cluster".
    kind: str
    topic: str | None = None
    partition: int | None = None
    #: The broker or controller that changed. None for changes of topics and partitions.
    node_id: int | None = None
    #: The change, such as "orders/0: leader 1 → 3 (epoch 4); 1 left the ISR, now 2, 3".
    text: str
    #: The event that caused the change.
    cause: str
    #: The rule that the controller applied; may be empty.
    rule: str = ""
    #: The brokers that were not chosen as leader, each with the reason.
    rejected: tuple[tuple[int, str], ...] = ()
    #: The partition's leader after and before the change. None if it had no leader, or this is no partition.
    leader: int | None = None
    previous_leader: int | None = None
    leader_epoch: int | None = None

    @property
    def reason(self) -> str:
        """The cause, the rule and the rejected brokers in one line."""
        rejected = [f"not {broker_id}, {reason}" for broker_id, reason in self.rejected]
        details = "; ".join(filter(None, [self.rule, *rejected]))
        return f"{self.cause} ({details})" if details else self.cause


class HistoryAdmin(AdminCalls):
    """Reads the history of decisions."""

    async def describe_history(
        self,
        *,
        topic: str | None = None,
        partition: int | None = None,
        node_id: int | None = None,
        after_offset: int = -1,
        until_ms: int | None = None,
        limit: int = 1000,
        timeout_ms: int | None = None,
    ) -> list[Decision]:
        """Return the newest `limit` (at most 5,000) decisions that match all filters, oldest first.

        A partition also matches the decisions about its whole topic. Only what the caller may describe is returned.
        Raises KafkaError, with UNSUPPORTED_VERSION if the broker is not Blumfeld. Raises ValueError for a partition
        without a topic, or a number that is out of range.
        """
        if partition is not None and topic is None:
            raise ValueError("a partition needs a topic")
        for name, number in (("partition", partition), ("node_id", node_id)):
            if number is not None and not 0 <= number < 2**31:
                raise ValueError(f"{name} must be between 0 and {2**31 - 1}, not {number}")
        deadline = self._cluster.deadline(timeout_ms)
        request = DescribeClusterRequest(
            history=HistoryFilter(
                topic=topic,
                partition=-1 if partition is None else partition,
                node_id=-1 if node_id is None else node_id,
                after_offset=after_offset,
                until_ms=-1 if until_ms is None else max(until_ms, 0),
                limit=max(0, min(limit, EVENTS_PER_QUERY_MAX)),
            )
        )

        async def attempt() -> list[Decision]:
            history = (await self._cluster.request(None, request, deadline)).history
            if history is None:
                raise failure(ErrorCode.UNSUPPORTED_VERSION, _SUBJECT, "the broker has no history: it is not Blumfeld")
            if history.error_code != ErrorCode.NONE:
                raise failure(history.error_code, _SUBJECT, history.error_message)
            return [_decision(each) for each in history.decisions]

        return await self._cluster.retrying(attempt, deadline)


def _decision(described: DescribedDecision) -> Decision:
    return Decision(
        offset=described.offset,
        timestamp_ms=described.timestamp_ms,
        kind=described.kind,
        topic=described.topic,
        partition=_optional(described.partition),
        node_id=_optional(described.node_id),
        text=described.text,
        cause=described.cause,
        rule=described.rule,
        rejected=tuple((each.broker_id, each.reason) for each in described.rejected),
        leader=_optional(described.leader),
        previous_leader=_optional(described.previous_leader),
        leader_epoch=_optional(described.leader_epoch),
    )


def _optional(number: int) -> int | None:
    return None if number < 0 else number
