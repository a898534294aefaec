"""The errors with which a broker may refuse each API, and the responses that carry them. No I/O.

Errors that state a fact about the cluster, such as a rebalance or a fenced producer, are left out: the fact would be
false.
"""

from collections.abc import Sequence
from typing import Any, Final

from cluster.errors import ErrorCode
from cluster.wire.messages import fetch, offsets, produce, transactions
from cluster.wire.registry import APIS
from testkit.proxy.calls import TOPIC_FIELDS, Call

_COORDINATOR: Final = ("COORDINATOR_NOT_AVAILABLE", "NOT_COORDINATOR", "COORDINATOR_LOAD_IN_PROGRESS")
_GROUP: Final = (*_COORDINATOR, "GROUP_AUTHORIZATION_FAILED")
_TRANSACTION: Final = (*_COORDINATOR, "TRANSACTIONAL_ID_AUTHORIZATION_FAILED")
_PARTITION: Final = ("NOT_LEADER_OR_FOLLOWER", "KAFKA_STORAGE_ERROR", "TOPIC_AUTHORIZATION_FAILED")
#: With these errors, the records are written.
AFTER_WRITE: Final = ("REQUEST_TIMED_OUT", "NOT_ENOUGH_REPLICAS_AFTER_APPEND")
#: The first error of each API is its default.
ERRORS: Final[dict[str, tuple[str, ...]]] = {
    "Produce": (
        "NOT_ENOUGH_REPLICAS",
        *_PARTITION,
        "MESSAGE_TOO_LARGE",
        "INVALID_RECORD",
        "UNKNOWN_SERVER_ERROR",
        *AFTER_WRITE,
    ),
    "Fetch": _PARTITION,
    **dict.fromkeys(("OffsetCommit", "TxnOffsetCommit"), (*_GROUP, "TOPIC_AUTHORIZATION_FAILED")),
    **dict.fromkeys(("JoinGroup", "ConsumerGroupHeartbeat"), _GROUP),
    **dict.fromkeys(("SyncGroup", "Heartbeat"), (*_COORDINATOR[:2], "GROUP_AUTHORIZATION_FAILED")),
    **dict.fromkeys(("AddOffsetsToTxn", "EndTxn"), _TRANSACTION),
    "InitProducerId": ("COORDINATOR_LOAD_IN_PROGRESS",),
}


def refusal(call: Call, error: ErrorCode, entries: Sequence[Any], response: Any = None) -> Any:
    """Return the response that refuses the topics in `entries`. `response` is the broker's for the other topics."""
    response = response or APIS[call.header.api_key].response()
    if call.api in TOPIC_FIELDS:
        field = "responses" if call.api in ("Produce", "Fetch") else "topics"
        setattr(response, field, [*getattr(response, field), *(_refused(call.api, each, error) for each in entries)])
    else:
        response.error_code = error
    return response


def _refused(api: str, entry: Any, error: ErrorCode) -> Any:
    if api == "Produce":
        written = [
            produce.PartitionProduceResponse(index=each.index, error_code=error, base_offset=-1)
            for each in entry.partition_data
        ]
        return produce.TopicProduceResponse(name=entry.name, topic_id=entry.topic_id, partition_responses=written)
    if api == "Fetch":
        read = [
            fetch.PartitionData(partition_index=each.partition, error_code=error, high_watermark=-1)
            for each in entry.partitions
        ]
        return fetch.FetchableTopicResponse(topic=entry.topic, topic_id=entry.topic_id, partitions=read)
    classes: dict[str, tuple[Any, Any]] = {
        "OffsetCommit": (offsets.OffsetCommitResponseTopic, offsets.OffsetCommitResponsePartition),
        "TxnOffsetCommit": (transactions.TxnOffsetCommitResponseTopic, transactions.TxnOffsetCommitResponsePartition),
    }
    topic, partition = classes[api]
    committed = [partition(partition_index=each.partition_index, error_code=error) for each in entry.partitions]
    return topic(name=entry.name, topic_id=entry.topic_id, partitions=committed)
