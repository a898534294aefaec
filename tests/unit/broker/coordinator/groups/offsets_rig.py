"""A shard for tests that commit, fetch and delete offsets, and a replay of its records."""

from dataclasses import dataclass, field
from typing import Any

from broker.coordinator.effects import Caller, Effects, Now, Record
from broker.coordinator.groups.group import GroupConfig, GroupContext
from broker.coordinator.groups.offsets import CommittedOffset, OffsetRef, commit_record
from broker.coordinator.groups.shard import GroupShard
from broker.coordinator.open_transactions import Producer
from cluster.errors import ErrorCode
from cluster.metadata.image import MetadataImage
from cluster.wire.messages.offsets import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
    OffsetDeleteRequest,
    OffsetDeleteRequestPartition,
    OffsetDeleteRequestTopic,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopics,
)
from cluster.wire.messages.transactions import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitRequestTopic,
)
from tests.sim.simulator.host import SimRng
from tests.unit.broker import unprotected
from tests.unit.broker.api.rig import cluster_image, partition_image

WALL_MS = 1_700_000_000_000
DAY_MS = 24 * 3600 * 1000
PRODUCER = Producer(7, 0)


def image_of(**partition_counts: int) -> MetadataImage:
    return cluster_image({name: [partition_image()] * count for name, count in partition_counts.items()})


class RecordingWaiter:
    """A waiter that records its responses and errors."""

    def __init__(self) -> None:
        self.answers: list[Any] = []
        self.refusals: list[ErrorCode] = []

    def respond(self, response: Any) -> None:
        self.answers.append(response)

    def fail(self, code: ErrorCode) -> None:
        self.refusals.append(code)


@dataclass(slots=True)
class OffsetsRig:
    """One shard, the records that it has written, and a manual clock."""

    config: GroupConfig = field(default_factory=GroupConfig)
    image: MetadataImage = field(default_factory=lambda: image_of(orders=3, returns=1))
    records: list[Record] = field(default_factory=list)
    #: The whole log: records, each with its transactional producer if any, and transaction markers.
    log: list[tuple[Record, Producer | None] | tuple[Producer, bool]] = field(default_factory=list)
    now_ms: int = 0
    context: GroupContext = field(init=False)
    shard: GroupShard = field(init=False)

    def __post_init__(self) -> None:
        self.context = unprotected.group_context(self.config, SimRng(0), self.image)
        self.shard = GroupShard(self.context)
        self.carry_out(*self.shard.on_loaded(self.now))

    @property
    def now(self) -> Now:
        return Now(self.now_ms, WALL_MS + self.now_ms)

    def carry_out(self, *steps: Effects) -> Any:
        """Write the records, deliver the replies and return the last response."""
        response: Any = None
        for effects in steps:
            self.records += effects.records
            self.log += [(record, effects.transaction) for record in effects.records]
            for reply in effects.replies:
                reply.waiter.respond(reply.response)
                response = reply.response
        return response

    def pass_time(self, by_ms: int) -> None:
        self.now_ms += by_ms
        self.carry_out(*self.shard.on_time(self.now))

    def commit(
        self, group_id: str, offset: int, *, topic: str = "orders", partition: int = 0, version: int = 9, **fields: Any
    ) -> ErrorCode:
        """Commit one offset and return the partition's error code. Raises KafkaError."""
        leader_epoch, metadata = fields.pop("leader_epoch", -1), fields.pop("metadata", "")
        commit_timestamp = fields.pop("commit_timestamp", -1)
        request = OffsetCommitRequest(
            group_id=group_id,
            topics=[
                OffsetCommitRequestTopic(
                    name=topic,
                    partitions=[
                        OffsetCommitRequestPartition(
                            partition_index=partition,
                            committed_offset=offset,
                            committed_leader_epoch=leader_epoch,
                            committed_metadata=metadata,
                            commit_timestamp=commit_timestamp,
                        )
                    ],
                )
            ],
            **fields,
        )
        caller = Caller("client", "/10.0.0.1", version)
        response = self.carry_out(self.shard.offsets.commit_offsets(self.now, caller, request, RecordingWaiter()))
        return ErrorCode(response.topics[0].partitions[0].error_code)

    def commit_in_transaction(
        self,
        group_id: str,
        offset: int,
        *,
        topic: str = "orders",
        partition: int = 0,
        producer: Producer = PRODUCER,
        version: int = 5,
        **fields: Any,
    ) -> ErrorCode:
        """Commit one offset in a transaction and return the partition's error code. Raises KafkaError."""
        committed = TxnOffsetCommitRequestPartition(partition_index=partition, committed_offset=offset)
        request = TxnOffsetCommitRequest(
            transactional_id="t",
            group_id=group_id,
            producer_id=producer.producer_id,
            producer_epoch=producer.producer_epoch,
            topics=[TxnOffsetCommitRequestTopic(name=topic, partitions=[committed])],
            **fields,
        )
        caller = Caller("client", "/10.0.0.1", version)
        response = self.carry_out(
            self.shard.offsets.commit_in_transaction(self.now, caller, request, RecordingWaiter())
        )
        return ErrorCode(response.topics[0].partitions[0].error_code)

    def end_transaction(self, *, committed: bool, producer: Producer = PRODUCER) -> None:
        self.log.append((producer, committed))
        self.shard.end_transaction(producer, committed=committed)

    def replay_open(self, group_id: str, offset: int) -> None:
        """Replay an offset commit for orders-0 in a transaction of PRODUCER that is still open."""
        committed = CommittedOffset(offset, -1, "", WALL_MS)
        key, value = commit_record(OffsetRef(group_id, "orders", 0), committed)
        self.shard.replay(key, value, PRODUCER)

    def delete_offset(self, group_id: str, topic: str = "orders", partition: int = 0) -> ErrorCode:
        request = OffsetDeleteRequest(
            group_id=group_id,
            topics=[
                OffsetDeleteRequestTopic(
                    name=topic, partitions=[OffsetDeleteRequestPartition(partition_index=partition)]
                )
            ],
        )
        response = self.carry_out(self.shard.offsets.delete_offsets(request, RecordingWaiter()))
        return ErrorCode(response.topics[0].partitions[0].error_code)

    def delete_group(self, group_id: str) -> Any:
        return self.carry_out(*self.shard.delete_group(group_id, RecordingWaiter()))

    def fetch(self, group_id: str, *partitions: int, topic: str = "orders") -> list[tuple[int, str]]:
        """Return (offset, metadata) for each of `partitions`."""
        return [(each.committed_offset, each.metadata or "") for each in self._fetched(group_id, topic, partitions)]

    def fetch_stable(self, group_id: str, *partitions: int, topic: str = "orders") -> list[int | ErrorCode]:
        """Return the stable offset or the error code for each of `partitions`."""
        return [
            ErrorCode(each.error_code) if each.error_code else each.committed_offset
            for each in self._fetched(group_id, topic, partitions, require_stable=True)
        ]

    def _fetched(self, group_id: str, topic: str, partitions: tuple[int, ...], *, require_stable: bool = False) -> Any:
        wanted = [OffsetFetchRequestTopics(name=topic, partition_indexes=partitions)]
        request = OffsetFetchRequestGroup(group_id=group_id, topics=wanted)
        response = self.carry_out(
            self.shard.offsets.fetch_offsets(request, RecordingWaiter(), require_stable=require_stable)
        )
        return response.topics[0].partitions

    def replayed(self) -> GroupShard:
        """Return the shard that another broker would load from the log."""
        shard = GroupShard(unprotected.group_context(self.config, SimRng(0), self.image))
        for item, more in self.log:
            if isinstance(item, Record):
                shard.replay(item.key, item.value, more)
            else:
                shard.end_transaction(item, committed=more)
        return shard


def facts(shard: GroupShard) -> Any:
    """Return everything that clients can observe about a shard's groups and offsets, in a canonical order."""
    kept = RecordingWaiter()
    shard_effects = [shard.list_groups(kept, (), ())]
    groups = sorted(group.group_id for group in shard_effects[0].replies[0].response)
    listed = sorted(
        (group.group_id, group.group_state, group.group_type) for group in shard_effects[0].replies[0].response
    )
    offsets = []
    for group_id in groups:
        request = OffsetFetchRequestGroup(group_id=group_id, topics=None)
        response = shard.offsets.fetch_offsets(request, kept, require_stable=True).replies[0].response
        offsets += sorted(
            (
                group_id,
                topic.name,
                each.partition_index,
                each.committed_offset,
                each.committed_leader_epoch,
                each.metadata,
                each.error_code,
            )
            for topic in response.topics
            for each in topic.partitions
        )
    return listed, offsets, shard.offset_count
