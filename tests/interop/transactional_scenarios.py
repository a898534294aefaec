"""Scenarios for comparing two clusters on transactions: the feature level, markers and transactional offsets.

See `same_requests`.
"""

from cluster.records.batch import iterate_batches
from cluster.records.record import NewRecord, build_batch
from cluster.wire.codec import records_view
from cluster.wire.messages.consumer_groups import ConsumerGroupHeartbeatRequest
from cluster.wire.messages.features import FeatureUpdateKey, UpdateFeaturesRequest
from cluster.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from cluster.wire.messages.groups import (
    DeleteGroupsRequest,
    DescribeGroupsRequest,
    FindCoordinatorRequest,
    JoinGroupRequest,
    JoinGroupRequestProtocol,
)
from cluster.wire.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic
from cluster.wire.messages.offsets import (
    OffsetDeleteRequest,
    OffsetDeleteRequestPartition,
    OffsetDeleteRequestTopic,
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopics,
)
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from cluster.wire.messages.topics import CreatableTopic, CreateTopicsRequest
from cluster.wire.messages.transactions import (
    DescribeProducersRequest,
    DescribeProducersTopic,
    DescribeTransactionsRequest,
    EndTxnRequest,
    InitProducerIdRequest,
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitRequestTopic,
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
)
from tests.e2e.raw import TIMESTAMP
from tests.interop.same_requests import Recorder

TOPIC = "bought"
SOLD = "sold"
#: The version of InitProducerId and EndTxn for transaction protocol v2.
TV2_VERSION = 5


class _Producer:
    """A producer with a transactional id. A new transaction waits until the previous one has ended."""

    def __init__(self, recorder: Recorder, name: str) -> None:
        self.recorder = recorder
        self.name = name
        self.producer_id = self.epoch = -1
        request = InitProducerIdRequest(transactional_id=name, transaction_timeout_ms=60_000)
        recorder.until(request, self._store_producer_id, TV2_VERSION)

    def _store_producer_id(self, response) -> bool:
        if response.error_code == 0:
            self.producer_id, self.epoch = response.producer_id, response.producer_epoch
        return response.error_code == 0

    def commit(self, group_id: str, *, partition: int = 0, offset: int = 5, topic: str = TOPIC, **more: object):
        """Commit an offset in the transaction. `more` sets other fields of the request."""
        metadata = more.pop("metadata", "m")
        row = TxnOffsetCommitRequestPartition(
            partition_index=partition, committed_offset=offset, committed_metadata=metadata
        )
        fields = {
            "transactional_id": self.name,
            "producer_id": self.producer_id,
            "producer_epoch": self.epoch,
            "topics": [TxnOffsetCommitRequestTopic(name=topic, partitions=[row])],
            **more,
        }
        return TxnOffsetCommitRequest(group_id=group_id, **fields)

    def end(self, *, committed: bool) -> None:
        request = EndTxnRequest(
            transactional_id=self.name, producer_id=self.producer_id, producer_epoch=self.epoch, committed=committed
        )
        self.recorder.until(request, self._store_producer_id, TV2_VERSION)
        # Until the markers are written, the next request could get a retriable error.
        state = DescribeTransactionsRequest(transactional_ids=[self.name])
        self.recorder.until(
            state, lambda reported: reported.transaction_states[0].transaction_state.startswith("Complete"), 0
        )


def _fetch(group_id: str, **more: object) -> OffsetFetchRequest:
    wanted = [OffsetFetchRequestTopics(name=TOPIC, partition_indexes=[0, 1])]
    group = OffsetFetchRequestGroup(group_id=group_id, topics=wanted, **more)
    return OffsetFetchRequest(groups=[group], require_stable=True)


def _is_stable(response: object) -> bool:
    return all(partition.error_code == 0 for topic in response.groups[0].topics for partition in topic.partitions)


def offsets_in_transactions(recorder: Recorder) -> None:
    recorder.ask(
        "made", CreateTopicsRequest(topics=[CreatableTopic(name=TOPIC, num_partitions=2, replication_factor=1)])
    )
    for kind in (0, 1):
        request = FindCoordinatorRequest(key_type=kind, coordinator_keys=["x"])
        recorder.until(request, lambda found: found.coordinators[0].error_code == 0)
    recorder.until(_fetch("x"), lambda found: found.groups[0].error_code == 0, 9)
    producer = _Producer(recorder, "buyer")
    for version in range(TV2_VERSION):
        recorder.ask("not announced", producer.commit("simple"), version)
    recorder.ask("joins by itself", producer.commit("simple"), TV2_VERSION)
    recorder.ask("read while open", _fetch("simple"), 9)
    recorder.ask("described while open", DescribeGroupsRequest(groups=["simple"]))
    for version in range(TV2_VERSION):
        recorder.ask("more of it", producer.commit("simple", partition=1), version)
    for label, request in {
        "a late epoch": producer.commit("simple", producer_epoch=producer.epoch - 1),
        "an epoch to come": producer.commit("simple", producer_epoch=producer.epoch + 1),
        "another producer id": producer.commit("simple", producer_id=producer.producer_id + 10**6),
        "no producer id": producer.commit("simple", producer_id=-1, producer_epoch=-1),
        "an unknown transactional id": producer.commit("simple", transactional_id="x", producer_id=10**9),
        "no transactional id": producer.commit("simple", transactional_id="", producer_id=10**9),
        "no group": producer.commit(""),
        "an unknown topic": producer.commit("simple", topic="nobody"),
        "an unknown partition": producer.commit("simple", partition=7),
        "long metadata": producer.commit("simple", metadata="x" * 5000),
        "a generation of nobody": producer.commit("nobody", generation_id=3, member_id="m"),
        "a generation of a group without members": producer.commit("simple", generation_id=3, member_id="m"),
        "a member without a generation": producer.commit("simple", member_id="m"),
    }.items():
        recorder.ask(f"refused or not: {label}", request, TV2_VERSION)
    producer.end(committed=True)
    recorder.until(_fetch("simple"), _is_stable, 9)
    recorder.ask("read when committed", _fetch("simple"), 9)
    recorder.ask("to be aborted", producer.commit("simple", offset=99), TV2_VERSION)
    recorder.ask("to be aborted, of a new group", producer.commit("shy", offset=99), TV2_VERSION)
    producer.end(committed=False)
    recorder.until(_fetch("simple"), _is_stable, 9)
    recorder.until(_fetch("shy"), _is_stable, 9)
    recorder.ask("read when aborted", _fetch("simple"), 9)
    recorder.ask("described when aborted", DescribeGroupsRequest(groups=["simple", "shy"]))
    _deletions(recorder, producer)
    _members(recorder, producer)
    producer.end(committed=True)


def _deletions(recorder: Recorder, producer: _Producer) -> None:
    rows = [OffsetDeleteRequestPartition(partition_index=number) for number in (0, 1)]
    request = OffsetDeleteRequest(group_id="simple", topics=[OffsetDeleteRequestTopic(name=TOPIC, partitions=rows)])
    recorder.ask("to be deleted", producer.commit("simple", offset=98), TV2_VERSION)
    recorder.ask("offsets deleted while open", request)
    recorder.ask("read when offsets are deleted", _fetch("simple"), 9)
    recorder.ask("to be deleted with its group", producer.commit("simple", offset=97), TV2_VERSION)
    recorder.ask("group deleted while open", DeleteGroupsRequest(groups_names=["simple"]))
    recorder.ask("read when the group is deleted", _fetch("simple"), 9)


def _members(recorder: Recorder, producer: _Producer) -> None:
    protocols = [JoinGroupRequestProtocol(name="range", metadata=b"")]
    join = {"session_timeout_ms": 30_000, "rebalance_timeout_ms": 5000, "protocol_type": "consumer"}
    first = recorder.send_unrecorded(JoinGroupRequest(group_id="classic-buyers", protocols=protocols, **join), 9)
    request = JoinGroupRequest(group_id="classic-buyers", member_id=first.member_id, protocols=protocols, **join)
    generation = recorder.send_unrecorded(request, 9).generation_id
    beat = ConsumerGroupHeartbeatRequest(
        group_id="buyers", member_id="one", member_epoch=0, subscribed_topic_names=[TOPIC],
        rebalance_timeout_ms=30_000, topic_partitions=[],
    )  # fmt: skip
    epoch = recorder.send_unrecorded(beat, 1).member_epoch
    for group_id, member_id, now in (("classic-buyers", first.member_id, generation), ("buyers", "one", epoch)):
        for label, fields in {
            "right": {"generation_id": now, "member_id": member_id},
            "before": {"generation_id": now - 1, "member_id": member_id},
            "after": {"generation_id": now + 1, "member_id": member_id},
            "a stranger": {"generation_id": now, "member_id": "x"},
            "nobody": {},
            "no generation": {"member_id": member_id},
            "no member": {"generation_id": now},
            "an unknown instance": {"generation_id": now, "member_id": member_id, "group_instance_id": "i"},
        }.items():
            recorder.ask(f"{group_id}: {label}", producer.commit(group_id, **fields), TV2_VERSION)
        recorder.ask(f"{group_id}: nobody, as older ones do", producer.commit(group_id), 2)
        recorder.ask(f"{group_id}: read while open", _fetch(group_id), 9)


def features(recorder: Recorder) -> None:
    """Request only feature levels that match the final state, because producers in other scenarios depend on it."""
    for label, updates in {
        "the level that holds": [("transaction.version", 2, 1)],
        "a level that does not exist": [("transaction.version", 3, 1)],
        "a lower level by an upgrade": [("transaction.version", 1, 1)],
        "a lower level by a safe downgrade": [("transaction.version", 1, 2)],
        "a lower level by an unsafe downgrade": [("transaction.version", 0, 3)],
        "the same level by a downgrade": [("transaction.version", 2, 2)],
        "a higher level by a downgrade": [("transaction.version", 3, 2)],
        "no level": [("transaction.version", 0, 1)],
        "a negative level": [("transaction.version", -1, 2)],
        "an unknown kind of change": [("transaction.version", 1, 0)],
        "another unknown kind of change": [("transaction.version", 1, 7)],
        "an unknown feature": [("nonsense", 1, 1)],
        "level 0 of an unknown feature": [("nonsense", 0, 2)],
        "one that can be and one that cannot": [("transaction.version", 1, 2), ("nonsense", 1, 1)],
        "nothing": [],
    }.items():
        rows = [
            FeatureUpdateKey(feature=name, max_version_level=level, upgrade_type=kind) for name, level, kind in updates
        ]
        recorder.ask_all(f"validated: {label}", UpdateFeaturesRequest(feature_updates=rows, validate_only=True), (1, 2))
    for allowed in (True, False):
        row = FeatureUpdateKey(feature="transaction.version", max_version_level=1, allow_downgrade=allowed)
        recorder.ask(f"version 0: {allowed}", UpdateFeaturesRequest(feature_updates=[row]), 0)
    for level, kind in ((1, 2), (2, 1)):
        row = FeatureUpdateKey(feature="transaction.version", max_version_level=level, upgrade_type=kind)
        recorder.ask(f"brought to {level}", UpdateFeaturesRequest(feature_updates=[row]), 1)


class _PartitionProducer(_Producer):
    """Writes records to the one partition of a topic."""

    def write(self, sequence: int, *, name: str | None = "", transactional: bool = True, **changes: int):
        """Produce one batch. `changes` overrides fields of the batch."""
        fields = {"producer_id": self.producer_id, "producer_epoch": self.epoch, **changes}
        records = build_batch(
            [NewRecord(None, b"x", TIMESTAMP)], base_sequence=sequence, transactional=transactional, **fields
        )
        data = [PartitionProduceData(index=0, records=records)]
        return ProduceRequest(
            transactional_id=self.name if name == "" else name,
            acks=-1,
            timeout_ms=5000,
            topic_data=[TopicProduceData(name=SOLD, partition_data=data)],
        )

    def mark(self, *, epoch: int = 0, version: int = 2, topic: str = SOLD, **changes: int) -> WriteTxnMarkersRequest:
        """Write an abort marker as a coordinator would. `epoch` is relative to the current producer epoch."""
        topics = [WritableTxnMarkerTopic(name=topic, partition_indexes=[0])]
        fields = {
            "producer_id": self.producer_id,
            "producer_epoch": self.epoch + epoch,
            "coordinator_epoch": 0,
            "transaction_version": version,
            **changes,
        }
        return WriteTxnMarkersRequest(markers=[WritableTxnMarker(topics=topics, **fields)])

    def end_and_wait(self, *, committed: bool) -> None:
        self.end(committed=committed)
        self.recorder.until(
            _latest(1), lambda found: _offset(found) == _offset(self.recorder.send_unrecorded(_latest(0), 7)), 7
        )


def _latest(isolation_level: int) -> ListOffsetsRequest:
    requested = [ListOffsetsPartition(partition_index=0, timestamp=-1)]
    return ListOffsetsRequest(
        replica_id=-1, isolation_level=isolation_level, topics=[ListOffsetsTopic(name=SOLD, partitions=requested)]
    )


def _offset(found: object) -> int:
    return found.topics[0].partitions[0].offset


def _record_partition_state(recorder: Recorder, name: str) -> None:
    """Record the partition's state as consumers and tools see it."""
    for isolation_level in (0, 1):
        recorder.ask(f"{name}: latest at {isolation_level}", _latest(isolation_level), 7)
        wanted = FetchPartition(partition=0, fetch_offset=0, partition_max_bytes=1 << 20)
        request = FetchRequest(
            isolation_level=isolation_level, session_epoch=-1, topics=[FetchTopic(topic=SOLD, partitions=[wanted])]
        )
        read = recorder.send_unrecorded(request, 12).responses[0].partitions[0]
        batches = [header.base_offset for _, header in iterate_batches(records_view(read.records) or b"")]
        aborted = [each.first_offset for each in read.aborted_transactions or ()]
        recorder.record(
            f"{name}: read at {isolation_level}",
            [read.error_code, read.high_watermark, read.last_stable_offset, batches, aborted],
        )
    described = recorder.send_unrecorded(
        DescribeProducersRequest(topics=[DescribeProducersTopic(name=SOLD, partition_indexes=[0])]), 0
    )
    recorder.record(
        f"{name}: producers",
        [
            [each.producer_epoch, each.last_sequence, each.coordinator_epoch, each.current_txn_start_offset]
            for each in described.topics[0].partitions[0].active_producers
        ],
    )


def records_in_transactions(recorder: Recorder) -> None:
    recorder.ask(
        "made", CreateTopicsRequest(topics=[CreatableTopic(name=SOLD, num_partitions=1, replication_factor=1)])
    )
    recorder.until(_latest(0), lambda found: found.topics[0].partitions[0].error_code == 0, 7)
    request = FindCoordinatorRequest(key_type=1, coordinator_keys=["writer"])
    recorder.until(request, lambda found: found.coordinators[0].error_code == 0)
    writer = _PartitionProducer(recorder, "writer")
    for version in (9, 10, 11):
        recorder.ask("not announced", writer.write(0), version)
    for label, request in {
        "without a transactional id": writer.write(0, name=None),
        "another producer id": writer.write(0, producer_id=10**9),
        "an epoch to come": writer.write(0, producer_epoch=writer.epoch + 1),
        "the second batch first": writer.write(1),
        "the first one": writer.write(0),
        "the first one again": writer.write(0),
        "the next": writer.write(1),
        "a gap": writer.write(5),
        "outside of the transaction": writer.write(2, name=None, transactional=False),
    }.items():
        if label in ("the second batch first", "a gap"):
            # Blumfeld judges a batch that is ahead of the log when it is retried.
            recorder.send_unrecorded(request, 12)
        recorder.ask(label, request, 12)
    _record_partition_state(recorder, "open")
    recorder.ask("the marker before, once more", writer.mark(), 2)
    for topic in ("nobody", "no/name"):
        recorder.ask(f"marker for {topic}", writer.mark(topic=topic), 2)
        recorder.ask(
            f"producers of {topic}",
            DescribeProducersRequest(topics=[DescribeProducersTopic(name=topic, partition_indexes=[0])]),
        )
    writer.end_and_wait(committed=False)
    _record_partition_state(recorder, "aborted")
    recorder.ask("late", writer.write(2, producer_epoch=writer.epoch - 1), 12)
    for attempt in (1, 2):
        recorder.ask(f"its marker, repetition {attempt}", writer.mark(), 2)
    recorder.ask("marker of an older coordinator", writer.mark(coordinator_epoch=-1), 2)
    recorder.ask("marker of an older producer", writer.mark(epoch=-1), 2)
    recorder.ask("a hanging transaction", writer.write(0), 12)
    recorder.ask("late marker", writer.mark(), 2)
    recorder.ask("marker of a tool", writer.mark(version=0), 1)
    _record_partition_state(recorder, "aborted by a tool")
    recorder.ask("after the tool", writer.write(1), 12)
    writer.end_and_wait(committed=True)
    _record_partition_state(recorder, "committed")
