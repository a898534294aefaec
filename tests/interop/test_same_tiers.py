"""Sends the same requests about tiered topics to Blumfeld and to Apache Kafka with its LocalTieredStorage.

Every difference between the responses must be listed below with its reason, and every listed one must still occur.
"""

import re
import time

import pytest

from cluster.records.record import NewRecord, build_batch
from cluster.wire.messages.configs import (
    IncrementalAlterableConfig,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResource,
)
from cluster.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from cluster.wire.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from cluster.wire.messages.topics import (
    CreatableTopic,
    CreatableTopicConfig,
    CreateTopicsRequest,
    DeleteRecordsPartition,
    DeleteRecordsRequest,
    DeleteRecordsTopic,
)
from tests.e2e.harness import running_cluster, wait_for
from tests.interop.apache_kafka import running_kafka
from tests.interop.core_scenarios import SET, TOPIC
from tests.interop.programs import missing_folder
from tests.interop.same_requests import Recorder, differences
from tests.interop.tier_settings import KAFKA_SETTINGS, SETTINGS, STORE_JARS
from tests.kafka_suite.node_launcher import KAFKAS_DEFAULTS

pytestmark = pytest.mark.release


#: A pattern for the scenario, request and response field -> the reason for the difference.
KNOWN_DIFFERENCES = {
    r"offsets: (all evicted|deleted below \d+): -3 .* -1 in Kafka": "the largest timestamp is found in the store too",
    r"(deleted below -1|past retention): -5 .* -1 here": "a deleted offset is not named as the last uploaded one",
}

ON, OFF = {"remote.storage.enable": "true"}, {"remote.storage.enable": "false"}
DELETING, NO_COPIES = {"remote.log.delete.on.disable": "true"}, {"remote.log.copy.disable": "true"}
CONFIGS = (
    {},
    {"cleanup.policy": "compact"},
    {"cleanup.policy": "compact,delete"},
    {"cleanup.policy": ""},
    *(
        {f"retention.{unit}": total, f"local.retention.{unit}": local} | copies
        for unit in ("ms", "bytes")
        for total in ("-1", "1000")
        for local in ("-3", "-2", "-1", "0", "1000", "1001")
        for copies in ({}, NO_COPIES)
    ),
    {"local.retention.ms": str(8 * 86_400_000)},
)
START, LARGEST_TIME, LOCAL_START, LAST_UPLOADED, FIRST_PENDING = -2, -3, -4, -5, -6
#: The time of the first record. Each later one is a second younger.
FIRST_MS = time.time_ns() // 10**6 - 3_600_000


def creation(topic, configs, *, validate_only=False):
    entries = [CreatableTopicConfig(name=name, value=value) for name, value in configs.items()]
    wanted = CreatableTopic(name=topic, num_partitions=1, replication_factor=1, configs=entries)
    return CreateTopicsRequest(topics=[wanted], timeout_ms=10_000, validate_only=validate_only)


def change(topic, configs, *, validate_only=False):
    entries = [IncrementalAlterableConfig(name=name, config_operation=SET, value=new) for name, new in configs.items()]
    resource = IncrementalAlterConfigsResource(resource_type=TOPIC, resource_name=topic, configs=entries)
    return IncrementalAlterConfigsRequest(resources=[resource], validate_only=validate_only)


class Log:
    """A new topic with one partition. Two batches of two records fill a segment."""

    def __init__(self, recorder, topic, configs):
        self._recorder, self._topic, self._count = recorder, topic, 0
        recorder.send_unrecorded(creation(topic, {"segment.bytes": str(2**20), "retention.ms": "-1"} | configs), 7)
        self.wait_for(START, 0)

    def alter(self, name, configs):
        self._recorder.ask(name, change(self._topic, configs))

    def append(self, batches):
        for _ in range(batches):
            records = [NewRecord(None, bytes(200_000), FIRST_MS + 1000 * (self._count + each)) for each in range(2)]
            data = TopicProduceData(
                name=self._topic, partition_data=[PartitionProduceData(records=build_batch(records))]
            )
            response = self._recorder.send_unrecorded(ProduceRequest(acks=-1, timeout_ms=10_000, topic_data=[data]), 11)
            assert response.responses[0].partition_responses[0].base_offset == self._count
            self._count += 2

    def delete_below(self, offset):
        wanted = DeleteRecordsTopic(name=self._topic, partitions=[DeleteRecordsPartition(offset=offset)])
        self._recorder.ask(f"deletes below {offset}", DeleteRecordsRequest(topics=[wanted], timeout_ms=10_000))

    def wait_for(self, timestamp, offset):
        def has_arrived():
            return self._recorder.send_unrecorded(self._lookup(timestamp), 11).topics[0].partitions[0].offset == offset

        wait_for(lambda: has_arrived() or None, f"offset {offset} for {timestamp} in {self._topic}", 120)

    def look(self, state):
        """Record all kinds of lookups, and what fetches find."""
        times = {f"time {number}": FIRST_MS + 1000 * number for number in (0, 3, 6, 9, 99)}
        for name, timestamp in ({str(each): each for each in range(-6, 0)} | times).items():
            self._recorder.ask(f"{state}: {name}", self._lookup(timestamp))
        for offset in (0, 3, 5, 8, 99):
            wanted = FetchTopic(
                topic=self._topic, partitions=[FetchPartition(fetch_offset=offset, partition_max_bytes=1)]
            )
            request = FetchRequest(max_wait_ms=10_000 * (offset < self._count), min_bytes=1, topics=[wanted])
            found = self._recorder.send_unrecorded(request, 12).responses[0].partitions[0]
            first_offset = int.from_bytes(bytes(found.records)[:8]) if found.records else None
            facts = {"error_code": found.error_code, "start": found.log_start_offset, "first": first_offset}
            self._recorder.record(f"{state}: fetch {offset}", facts)

    def _lookup(self, timestamp):
        wanted = ListOffsetsTopic(name=self._topic, partitions=[ListOffsetsPartition(timestamp=timestamp)])
        return ListOffsetsRequest(replica_id=-1, topics=[wanted], timeout_ms=10_000)


def configs(recorder):
    Log(recorder, "plain", {})
    Log(recorder, "tiered", ON)
    for each in CONFIGS:
        for name, values in (("tiered", ON | each), ("plain", each)):
            response = recorder.send_unrecorded(creation("new", values, validate_only=True), 7)
            recorder.record(f"creates {name} {each}", response.topics[0].error_code)
        recorder.ask(f"alters {each}", change("tiered", each or ON, validate_only=True))
        recorder.ask(f"switches on {each}", change("plain", ON | each, validate_only=True))


def offsets(recorder):
    log = Log(recorder, "offsets", ON)
    log.look("empty")
    log.append(2)
    # Both begin to tier a new topic in the background.
    log.wait_for(FIRST_PENDING, 0)
    log.wait_for(FIRST_MS, 0)
    log.look("nothing uploaded")
    log.append(3)
    log.wait_for(LAST_UPLOADED, 7)
    log.look("uploaded and local")
    log.alter("keeps one segment", {"local.retention.bytes": "1"})
    log.wait_for(LOCAL_START, 8)
    log.look("partly evicted")
    log.alter("keeps nothing", {"local.retention.ms": "1"})
    log.wait_for(LOCAL_START, 10)
    log.look("all evicted")
    for offset in (3, 5, 99, -1):
        log.delete_below(offset)
        log.look(f"deleted below {offset}")


def switching(recorder):
    log = Log(recorder, "switching", {})
    log.append(5)
    log.look("not tiered")
    log.alter("switches on", ON | {"local.retention.bytes": "1"})
    log.wait_for(LOCAL_START, 8)
    log.alter("switches off without deleting", OFF)
    log.alter("stops copies with a local limit", NO_COPIES)
    log.alter("stops copies", NO_COPIES | {"local.retention.bytes": "-2"})
    log.append(2)
    log.look("without copies")
    log.alter("switches off", OFF | DELETING)
    log.wait_for(START, 8)
    log.look("switched off")
    log.alter("switches on again", ON | {"remote.log.copy.disable": "false", "local.retention.bytes": "1"})
    log.wait_for(LOCAL_START, 12)
    log.look("switched on again")
    log.alter("limits both tiers", {"retention.bytes": "1"})
    log.wait_for(START, 12)
    log.look("past retention")


def test_every_difference_from_apache_kafka_has_a_reason(tmp_path):
    if missing := missing_folder(STORE_JARS):
        pytest.skip(missing)
    for name in ("ours", "kafka", "store"):
        (tmp_path / name).mkdir()
    our_settings = SETTINGS | {"log.retention.hours": KAFKAS_DEFAULTS["broker"]["log.retention.hours"]}
    our_settings |= {"blumfeld.remote.storage.url": (tmp_path / "store").as_uri()}
    with (
        running_kafka(tmp_path / "kafka", KAFKA_SETTINGS | {"rsm.config.dir": str(tmp_path / "kafka")}) as kafka,
        running_cluster(tmp_path / "ours", nodes=1, settings=our_settings) as cluster,
    ):
        ours, theirs = Recorder(cluster.bootstrap), Recorder(kafka["PLAINTEXT"])
        for scenario in (configs, offsets, switching):
            for recorder in (ours, theirs):
                recorder.begin(scenario.__name__)
                scenario(recorder)
    assert ours.responses.keys() == theirs.responses.keys()
    found = [
        f"{query} {place}: {one} here, {other} in Kafka"
        for query in ours.responses
        for place, one, other in differences(ours.responses[query], theirs.responses[query])
    ]
    unexplained = [line for line in found if not any(re.search(pattern, line) for pattern in KNOWN_DIFFERENCES)]
    assert not unexplained, "\n".join(unexplained)
    outdated = [pattern for pattern in KNOWN_DIFFERENCES if not any(re.search(pattern, line) for line in found)]
    assert not outdated, "these listed differences no longer occur"
