"""A broker with records, and the requests that read them."""

from pathlib import Path

from broker.log.config import LogConfig
from cluster.records.batch import iterate_batches
from cluster.seams import Buffer
from cluster.wire.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData
from cluster.wire.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic
from tests.unit.broker.api.rig import WALL_MS, Broker, batch, cluster_image, commit, partition_image, topic_id


def broker_with(directory: Path, *, partitions: int = 1, config: LogConfig | None = None) -> Broker:
    """Return a broker that leads every partition of t, with followers 2 and 3."""
    broker = Broker(directory, cluster_image({"t": [partition_image() for _ in range(partitions)]}))
    for number in range(partitions):
        broker.replicas.add("t", number, config)
    return broker


def put(broker: Broker, *values: str, partition: int = 0, committed: bool = True) -> None:
    """Append one batch for each value."""
    found = broker.replicas.partition("t", partition)
    for value in values:
        found.leading().append(batch(value), 1, WALL_MS)
    if committed:
        commit(found)


def fetch_request(
    *offsets: int,
    max_wait_ms: int = 0,
    min_bytes: int = 1,
    max_bytes: int = 1 << 20,
    partition_max_bytes: int = 1 << 20,
    isolation_level: int = 0,
    current_leader_epoch: int = -1,
    last_fetched_epoch: int = -1,
    session_epoch: int = -1,
    rack: str = "",
) -> FetchRequest:
    """Return a request that fetches partition n of t from `offsets[n]`."""
    return FetchRequest(
        max_wait_ms=max_wait_ms,
        min_bytes=min_bytes,
        max_bytes=max_bytes,
        isolation_level=isolation_level,
        session_epoch=session_epoch,
        rack_id=rack,
        topics=[
            FetchTopic(
                topic="t",
                topic_id=topic_id("t"),
                partitions=[
                    FetchPartition(
                        partition=number,
                        fetch_offset=offset,
                        partition_max_bytes=partition_max_bytes,
                        current_leader_epoch=current_leader_epoch,
                        last_fetched_epoch=last_fetched_epoch,
                    )
                    for number, offset in enumerate(offsets)
                ],
            )
        ],
    )


def partitions_of(response: FetchResponse) -> list[PartitionData]:
    (topic,) = response.responses
    return list(topic.partitions)


def offsets(data: PartitionData) -> list[int]:
    """Return the base offsets of the batches, which must all be complete."""
    found = b"".join(piece if isinstance(piece, Buffer) else piece.read(len(piece)) for piece in data.records or ())
    return [header.base_offset for _, header in iterate_batches(memoryview(found))]


SIZE = len(batch("a"))


def asked(timestamp: int, *, epoch: int = -1, isolation_level: int = 0, topic: str = "t") -> ListOffsetsRequest:
    item = ListOffsetsPartition(partition_index=0, timestamp=timestamp, current_leader_epoch=epoch)
    return ListOffsetsRequest(
        replica_id=-1, isolation_level=isolation_level, topics=[ListOffsetsTopic(name=topic, partitions=[item])]
    )
