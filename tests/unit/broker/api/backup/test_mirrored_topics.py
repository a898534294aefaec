"""A mirrored topic on its brokers: read-only before the switch, and free of the source's producers after it."""

from dataclasses import replace

import pytest

from broker.replication import copied_logs
from broker.replication.topic_configs import TopicConfigs
from cluster.config.properties import BrokerProperties
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.mirroring import MIRROR_SOURCE, MIRROR_SWITCH, MirrorSwitch
from cluster.records.batch import stamp
from cluster.records.record import ControlType, EndTxnMarker, build_end_txn_marker
from cluster.wire.messages.backup import RestoreBatchesRequest
from cluster.wire.messages.topics import DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic
from cluster.wire.messages.transactions import WriteTxnMarkersRequest
from tests.unit.broker.api.rig import Broker, cluster_image, partition_image, topic_id
from tests.unit.broker.api.transactions.markers import marker
from tests.unit.broker.replication.rig import Stream, content, image, replica
from tests.unit.tools.backup.rig import batch_at


def configure(partition, **changes):
    partition.on_config(replace(partition.config, **changes))


def by_producer(offset, value, sequence, epoch=0, **settings):
    return bytearray(batch_at(offset, value, producer_id=7, base_sequence=sequence, **settings, producer_epoch=epoch))


@pytest.fixture
def pair(tmp_path):
    leader, follower = replica(tmp_path, 1), replica(tmp_path, 2)
    for each in (leader, follower):
        each.on_image(image(1, 4, isr=(1, 2)), 0)
    stream = Stream(leader, follower, leader_id=1, follower_id=2).follow()
    stream.pump()
    return leader, follower, stream


def test_only_a_mirror_changes_a_copy_and_only_until_the_switch(tmp_path):
    broker = Broker(tmp_path, cluster_image({"t": [partition_image(replicas=(1,))]}))
    partition = broker.replicas.add("t", 0)
    configure(partition, is_read_only=True)
    restore = RestoreBatchesRequest(topic_id=topic_id("t"), records=batch_at(0, "a"))
    assert broker.ask(restore, 0).error_code == ErrorCode.POLICY_VIOLATION
    restore.is_mirror = True
    assert broker.ask(restore, 0).error_code == ErrorCode.NONE
    with pytest.raises(KafkaError, match="read-only mirrored topic"):
        partition.leading().append(bytearray(batch_at(0, "b")), 1, 1000)
    delete = DeleteRecordsRequest(topics=[DeleteRecordsTopic(name="t", partitions=[DeleteRecordsPartition(offset=1)])])
    assert broker.ask(delete, 2).topics[0].partitions[0].error_code == ErrorCode.POLICY_VIOLATION
    written = broker.ask(WriteTxnMarkersRequest(markers=[marker(7, 0)]), 1)
    assert written.markers[0].topics[0].partitions[0].error_code == ErrorCode.NONE
    assert (partition.log.log_start_offset, partition.log.log_end_offset) == (0, 1)
    configure(partition, is_read_only=False)
    assert broker.ask(restore, 0).error_code == ErrorCode.POLICY_VIOLATION


def test_retention_begins_with_the_switch():
    copy, retention = {MIRROR_SOURCE: "c/t@host:1"}, {"retention.ms": "5", "retention.bytes": "6"}
    mirrors = {"copy": copy, "switched": {**copy, MIRROR_SWITCH: "9:1,2"}}
    cluster = cluster_image(topic_configs=dict.fromkeys(mirrors, retention), mirrors=mirrors)
    configs = TopicConfigs(BrokerProperties.of({}), 1)
    logs = [configs.log_config(cluster, name) for name in ("copy", "switched")]
    assert [(each.retention_ms, each.retention_bytes) for each in logs] == [(-1, -1), (5, 6)]
    assert configs.replication_config(cluster, "copy").is_read_only
    assert configs.replication_config(cluster, "switched").mirror_switch == MirrorSwitch(9, (1, 2))


def test_a_log_start_beyond_the_copy_restarts_every_replica_without_its_open_transactions(pair):
    leader, follower, stream = pair
    copied_logs.append_restored(leader, by_producer(0, "open", 0, transactional=True), 0, 0)
    stream.pump()
    copied_logs.follow_log_start(leader, 2)
    stream.pump()
    copied_logs.append_restored(leader, bytearray(batch_at(2, "b")), 2, 2)
    stream.pump()
    for each in (leader, follower):
        assert (content(each), each.log.producers.first_unstable_offset) == (batch_at(2, "b", epoch=4), None)
    assert leader.high_watermark == 3


@pytest.mark.parametrize("source_epoch", [0, 5])
def test_a_producer_with_the_id_of_a_copied_one_is_neither_a_duplicate_nor_fenced(pair, source_epoch):
    leader, follower, stream = pair
    commit = build_end_txn_marker(
        EndTxnMarker(ControlType.COMMIT, 30), producer_id=7, producer_epoch=source_epoch, timestamp=1000
    )
    stamp(commit, 2, 0)
    copied = [by_producer(number, "copied", number, source_epoch, transactional=True) for number in (0, 1)]
    copied_logs.append_restored(leader, copied[0] + copied[1] + commit, 0, 0)
    for each in (leader, follower):
        configure(each, mirror_switch=MirrorSwitch(1000, (3,)))
    assert leader.leading().append(by_producer(0, "first", 0), 1, 1000).last_offset == 3
    stream.pump()
    follower.on_image(image(2, 5, isr=(2,)), 0)
    assert follower.leading().append(by_producer(0, "first", 0), 1, 1000).last_offset == 3
    assert follower.leading().append(by_producer(0, "second", 1), 1, 1000).last_offset == 4
    follower.log.producers.check_marker(7, 0, coordinator_epoch=0)
