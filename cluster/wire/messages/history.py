"""The history of decisions: Blumfeld's own tagged field in the request and response of DescribeCluster.

Other brokers ignore the field in the request and so omit it from the response. In numbers, -1 means none.
"""

from __future__ import annotations

from typing import Final

from cluster.wire.schema import Array, Struct, field, int16, int32, int64

#: The maximum number of events that one query returns.
EVENTS_PER_QUERY_MAX: Final = 5000


class HistoryFilter(Struct):
    topic: str | None = field("0+", nullable="0+")
    partition: int32 = field("0+", default=-1)
    node_id: int32 = field("0+", default=-1)
    after_offset: int64 = field("0+", default=-1)
    until_ms: int64 = field("0+", default=-1)
    limit: int32 = field("0+")


class DescribedHistory(Struct):
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")
    decisions: Array[DescribedDecision] = field("0+")


class DescribedDecision(Struct):
    offset: int64 = field("0+")
    timestamp_ms: int64 = field("0+")
    kind: str = field("0+")
    topic: str | None = field("0+", nullable="0+")
    partition: int32 = field("0+", default=-1)
    node_id: int32 = field("0+", default=-1)
    text: str = field("0+")
    cause: str = field("0+")
    rule: str = field("0+")
    rejected: Array[RejectedBroker] = field("0+")
    leader: int32 = field("0+", default=-1)
    previous_leader: int32 = field("0+", default=-1)
    leader_epoch: int32 = field("0+", default=-1)


class RejectedBroker(Struct):
    broker_id: int32 = field("0+")
    reason: str = field("0+")
