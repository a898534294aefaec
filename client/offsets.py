"""Looks up offsets with ListOffsets: the start of a log, its end, or the first record at a timestamp.

Sends one request per leader, and retries until the deadline for partitions whose leader is changing.

Source: KIP-79, KIP-207 (a new leader whose high watermark is not current yet), KIP-734 (the maximum timestamp).
"""

from collections.abc import Mapping
from typing import Final, NamedTuple

from client.arguments import check_by_partition, check_integer
from client.errors import failure
from client.network.client import Cluster
from client.network.connection import Connection
from client.network.leader_requests import LeaderEpochs, ask_leaders
from client.network.retry import TRANSIENT, Deadline
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.wire.messages import list_offsets as wire
from cluster.wire.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsPartitionResponse,
    ListOffsetsRequest,
    ListOffsetsTopic,
)

#: Special timestamps for the end of the log, its start, and the record with the largest timestamp.
LATEST: Final = wire.LATEST
EARLIEST: Final = wire.EARLIEST
MAX_TIMESTAMP: Final = wire.MAX_TIMESTAMP
#: Stands for auto.offset.reset=by_duration. It is replaced by a real timestamp before the request is sent.
BY_DURATION: Final = -1000

READ_UNCOMMITTED: Final = wire.READ_UNCOMMITTED
READ_COMMITTED: Final = wire.READ_COMMITTED

#: The errors to retry. An unknown topic name fails immediately.
_RETRIABLE: Final = TRANSIENT | {ErrorCode.UNKNOWN_TOPIC_ID, ErrorCode.INCONSISTENT_TOPIC_ID}


class OffsetAndTimestamp(NamedTuple):
    """The result of an offset lookup. `offset` and `timestamp` are -1 if no record is at or after the timestamp.

    LATEST gives the offset after the last visible record and EARLIEST the log start offset, both without a timestamp.
    """

    offset: int
    timestamp: int
    leader_epoch: int


class OffsetAndMetadata(NamedTuple):
    """A committed offset, which is the offset of the next record to read. `metadata` is free text for the
    application.
    """

    offset: int
    metadata: str = ""
    #: Leader epoch of the record before `offset`, or -1 if unknown.
    leader_epoch: int = -1


def check_offsets(
    argument: str, offsets: Mapping[TopicPartition, int | OffsetAndMetadata]
) -> dict[TopicPartition, OffsetAndMetadata]:
    """Return the offsets that a program wants to commit. Raises TypeError or ValueError."""
    checked = {}
    for partition, given in check_by_partition(argument, offsets).items():
        offset = given if isinstance(given, OffsetAndMetadata) else OffsetAndMetadata(given)
        # Kafka's clients commit -1 for "no offset".
        checked[partition] = offset._replace(offset=check_integer(f"each offset in {argument}", offset.offset, -1))
    return checked


async def list_offsets(
    cluster: Cluster, wanted: Mapping[TopicPartition, int], isolation_level: int, deadline: Deadline
) -> dict[TopicPartition, OffsetAndTimestamp | KafkaError]:
    """Return each partition's first offset at or after its timestamp, which may also be LATEST, EARLIEST and so on.

    Errors are returned per partition, not raised.
    """

    def query(topic: str, number: int, leader_epoch: int) -> ListOffsetsPartition:
        timestamp = wanted[TopicPartition(topic, number)]
        return ListOffsetsPartition(partition_index=number, current_leader_epoch=leader_epoch, timestamp=timestamp)

    async def ask(
        connection: Connection, epochs: LeaderEpochs
    ) -> dict[TopicPartition, OffsetAndTimestamp | KafkaError]:
        timeout_ms = deadline.cap(cluster.config.request_timeout_ms)
        topics = [
            ListOffsetsTopic(name=topic, partitions=[query(topic, *each) for each in partitions.items()])
            for topic, partitions in epochs.items()
        ]
        request = ListOffsetsRequest(
            replica_id=-1, isolation_level=isolation_level, topics=topics, timeout_ms=timeout_ms
        )
        return {
            TopicPartition(topic.name, item.partition_index): _result(topic.name, item)
            for topic in (await connection.call(request, timeout_ms=timeout_ms)).topics
            for item in topic.partitions
        }

    return await ask_leaders(cluster, wanted, ask, deadline, _RETRIABLE)


def _result(topic: str, item: ListOffsetsPartitionResponse) -> OffsetAndTimestamp | KafkaError:
    if item.error_code != ErrorCode.NONE:
        return failure(item.error_code, f"{topic}/{item.partition_index}")
    return OffsetAndTimestamp(item.offset, item.timestamp, item.leader_epoch)
