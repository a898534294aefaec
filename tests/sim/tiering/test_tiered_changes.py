"""Elections, lost disks, retention and switches of a tiered topic. Each test removes the local copy before it reads."""

import asyncio
import errno

import pytest

from broker.tiering import state_export
from client.admin.admin import ConfigChange, ConfigResource, NewTopic, ResourceType
from cluster.bucket.bucket import Bucket
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.records.record import NewRecord, build_batch
from cluster.wire.messages import list_offsets
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from tests.sim.simulator.clients import NAMES_ONLY
from tests.sim.simulator.store import SimStore, StoreWeather
from tests.sim.tiering.tiered_cluster import T0, TIERED, TieredCluster, simulated, value, values
from tests.sim.tiering.tiered_steps import garbage, limit_disks, lost_cluster, restore
from tools.backup.bucket_contents import find_cluster
from tools.copying.errors import BackupError

NO_STORE = {"blumfeld.remote.storage.url": ""}


async def start_offset(lab):
    return (await lab.lookup(list_offsets.EARLIEST)).offset


# Elections and disks.


@simulated()
async def test_a_wiped_broker_copies_only_the_local_part_and_knows_the_producers(lab):
    await lab.create()
    data = PartitionProduceData(
        index=0,
        records=build_batch(
            [NewRecord(None, value(0), lab.clock.wall_ms())], producer_id=7, producer_epoch=0, base_sequence=0
        ),
    )
    request = ProduceRequest(acks=-1, timeout_ms=5000, topic_data=[TopicProduceData(name="t", partition_data=[data])])
    await lab.call(request, version_max=NAMES_ONLY)
    await lab.write(range(1, 40))
    await lab.evicted()
    node = next(each for each in lab.state().replicas if each != lab.state().leader)
    lab.kill(node)
    await lab.until(lambda: node not in lab.state().isr)
    lab.start(node, wiped=True)
    await lab.make_leader(node)
    assert (lab.replica().log.log_start_offset, lab.store.read_bytes < 50_000) == (40, True)
    retried = (await lab.call(request, version_max=NAMES_ONLY)).responses[0].partition_responses[0]
    assert (retried.error_code, retried.base_offset, retried.log_start_offset) == (0, 0, 0)
    assert await lab.read() == values(range(40))


@simulated()
async def test_leaders_with_different_segments_upload_each_offset_once(lab):
    """No byte counts twice, so retention by size keeps all."""
    await lab.create(local_retention_ms=-1)
    for start in (0, 20, 40):
        lab.replica(lab.state().replicas[start // 20]).log.roll()
        await lab.write(range(start, start + 20))
        await asyncio.sleep(1)
        await lab.fail_over()
    size_bytes = lab.replica().log.size_bytes
    await lab.alter(retention_bytes=size_bytes, local_retention_ms=1)
    await lab.evicted()
    assert sum(each.size for each in lab.segments()) == size_bytes
    assert await lab.read() == values(range(60))


@simulated()
async def test_a_deposed_leader_neither_commits_its_upload_nor_deletes_that_of_its_successor(lab):
    await lab.create()
    await lab.write(range(10))
    await lab.evicted()
    lab.store.weather = StoreWeather(delay_s=(0.2, 0.2))
    await lab.write(range(10, 30))
    puts, node = lab.store.calls["put"], lab.state().leader
    await lab.until(lambda: lab.store.calls["put"] > puts + 1)
    machine = lab.world.machines[node]
    for other in lab.world.machines.values():
        if other is not machine:
            lab.world.network.cut(machine.name, other.name)
            lab.world.network.cut(other.name, machine.name)
    await lab.until(lambda: lab.state().leader not in (node, -1))
    lab.store.weather = StoreWeather()
    await lab.write(range(30, 40))
    await asyncio.sleep(40)
    for other in lab.world.machines.values():
        if other is not machine:
            lab.world.network.heal(machine.name, other.name)
            lab.world.network.heal(other.name, machine.name)
    await lab.until(lambda: len(lab.state().isr) == 3)
    await lab.evicted()
    await lab.until(lambda: not garbage(lab))
    assert await lab.read() == values(range(40))
    assert not await lab.problems()


@simulated()
async def test_the_only_replica_goes_on_after_its_uploads_when_its_disk_is_lost(lab):
    await lab.create(replicas=1, unclean_leader_election_enable=True)
    await lab.write(range(20))
    await lab.evicted()
    node = lab.state().leader
    lab.kill(node)
    await lab.until(lambda: lab.state().leader == -1)
    lab.start(node, wiped=True)
    await lab.until(lambda: lab.state().leader == node)
    await lab.write(range(20, 24))
    assert await lab.read() == values(range(24))


@simulated()
async def test_an_unclean_leader_drops_its_own_records_at_uploaded_offsets(lab):
    configs = TIERED | {
        "unclean.leader.election.enable": "true",
        "min.insync.replicas": "1",
        "local.retention.ms": "-1",
    }
    await lab.admin.create_topic(NewTopic(name="t", assignments=[(1, 2)], configs=configs))
    await lab.write(range(4))
    lab.kill(2)
    await lab.write(range(1000, 1002))
    await lab.alter(remote_log_copy_disable=True)
    await lab.write(range(1002, 1040))
    await asyncio.sleep(6)
    lab.kill(1)
    lab.start(2)
    await lab.until(lambda: lab.state().leader == 2)
    await lab.write(range(4, 20))
    await lab.alter(remote_log_copy_disable=False, local_retention_ms=1)
    await lab.evicted()
    lab.kill(2)
    lab.start(1)
    await lab.until(lambda: lab.state().leader == 1)
    await asyncio.sleep(0.5)
    assert await lab.read() == values(range(20))


@simulated(blumfeld_log_scrub_backoff_ms=1000, log_flush_offset_checkpoint_interval_ms=1000)
async def test_records_that_are_corrupt_on_all_replicas_are_served_from_the_store(lab):
    await lab.create(local_retention_ms=-1)
    await lab.write(range(30))
    await asyncio.sleep(8)
    for node, machine in lab.world.machines.items():
        machine.media["broker"].find(lab.replica(node).log.segments.first.path(".log")).rot[100] = 1
    await lab.until(lambda: lab.replica().log.log_start_offset > 0)
    assert await lab.read() == values(range(30))


@simulated()
async def test_an_object_that_is_lost_before_the_eviction_is_uploaded_again(lab):
    await lab.create(local_retention_ms=-1)
    await lab.write(range(30))
    await asyncio.sleep(3)
    del lab.store.objects[lab.segments()[1].directory + "0.log"]
    await lab.alter(local_retention_ms=1)
    await lab.evicted()
    assert await lab.read() == values(range(30))


@simulated()
async def test_deleting_the_uploaded_records_cures_the_loss_of_all_their_objects(lab):
    await lab.create()
    await lab.write(range(10))
    await lab.evicted()
    for name in lab.objects():
        del lab.store.objects[name]
    await lab.fail_over()
    await lab.write(range(10, 30))
    await asyncio.sleep(3)
    assert ".manifest is missing" in await lab.problems()
    await lab.delete_before(10)
    await lab.evicted()
    await lab.until(lambda: not garbage(lab))
    assert await lab.read() == values(range(10, 30))


# Deleting.


@simulated()
async def test_delete_records_needs_no_store_and_outlives_its_leader(lab):
    await lab.create()
    await lab.write(range(30))
    await lab.evicted()
    first, second, *_ = lab.segments()
    lab.store.weather = StoreWeather(fails=1.0)
    assert await lab.delete_before(second.base_offset + 1) == second.base_offset + 1
    await lab.fail_over()
    assert await start_offset(lab) == second.base_offset + 1
    assert (await lab.fetch({0: second.base_offset}))[0].error_code == ErrorCode.OFFSET_OUT_OF_RANGE
    lab.store.weather = StoreWeather()
    await lab.until(lambda: not lab.objects(first.directory))
    assert await lab.read() == values(range(second.base_offset + 1, 30))


@simulated()
async def test_uploads_go_on_from_a_log_start_offset_inside_a_local_batch(lab):
    await lab.create(remote_log_copy_disable=True, local_retention_ms=-2)
    await lab.until(lambda: lab.state().is_tiered)
    await lab.write(range(30))
    await lab.delete_before(11)
    await lab.alter(remote_log_copy_disable=False, local_retention_ms=1)
    await lab.evicted()
    assert await lab.read() == values(range(11, 30))


@simulated()
async def test_retention_by_size_counts_both_tiers(lab):
    await lab.create()
    await lab.write(range(60))
    await lab.evicted()
    kept = lab.segments()[-3:]
    await lab.alter(retention_bytes=sum(each.size for each in kept))
    await lab.until(lambda: lab.segments() == kept and not garbage(lab))
    assert await lab.read() == values(range(kept[0].base_offset, 60))


@simulated()
async def test_retention_by_time_empties_both_tiers(lab):
    await lab.create(retention_ms=10_000)
    await lab.write(range(20))
    await lab.evicted()
    assert await start_offset(lab) == 0
    await lab.until(lambda: not lab.objects("/segments/"))
    await lab.write(range(20, 24))
    await lab.evicted()
    assert await lab.read() == values(range(20, 24))


@simulated()
async def test_future_timestamps_do_not_stop_local_retention(lab):
    await lab.create()
    await lab.write(range(30), timestamp=lambda _: lab.clock.wall_ms() + 3_000_000)
    await lab.until(lambda: len(lab.replica().log.segments) == 1)
    assert lab.replica().log.log_start_offset > 20
    assert await lab.read() == values(range(30))


@simulated()
async def test_the_objects_of_a_deleted_topic_go_and_those_of_its_namesake_stay(lab):
    await lab.create()
    await lab.write(range(20))
    await lab.evicted()
    old = set(lab.objects())
    await lab.admin.delete_topics(["t"])
    await lab.create()
    await lab.write(range(100, 110))
    await lab.evicted()
    await lab.until(lambda: old.isdisjoint(lab.objects()))
    assert await lab.read() == values(range(100, 110))


@simulated()
async def test_nothing_is_deleted_while_the_store_has_commits_of_another_history(lab):
    await lab.create()
    await lab.write(range(20))
    await lab.evicted()
    directory = lab.state().remote.uploaded.manifest.rpartition("/")[0]
    lab.store.objects[f"{directory}/{99:020d}-{'0' * 32}.committed"] = b""
    await asyncio.sleep(2)
    before = lab.objects()
    await lab.delete_before(20)
    await asyncio.sleep(5)
    assert set(before) <= set(lab.objects())
    assert "the store has another history" in (await lab.log_dir()).export_problem


# Switching.


@simulated()
async def test_configs_are_refused_as_by_kafka(lab):
    for configs in (
        {"cleanup_policy": "compact,delete"},
        {"retention_ms": 500},
        {"retention_ms": 500, "local_retention_ms": -1},
        {"retention_bytes": 10, "local_retention_bytes": 11},
        {"remote_log_copy_disable": True},
    ):
        await lab.create("other")
        for attempt in (lab.create, lambda **each: lab.alter("other", **each)):
            with pytest.raises(KafkaError) as refusal:
                await attempt(**configs)
            assert refusal.value.code is ErrorCode.INVALID_CONFIG
        await lab.admin.delete_topics(["other"])
    await lab.create()
    await lab.until(lambda: lab.state().is_tiered)
    with pytest.raises(KafkaError, match=r"remote\.log\.delete\.on\.disable=true"):
        await lab.alter(remote_storage_enable=False)


@simulated()
async def test_switching_off_deletes_the_objects_and_switching_on_begins_anew(lab):
    await lab.create()
    await lab.write(range(20))
    await lab.evicted()
    await lab.alter(remote_storage_enable=False, remote_log_delete_on_disable=True)
    await lab.write(range(20, 40))
    await lab.until(lambda: not lab.objects())
    assert await lab.read() == values(range(20, 40))
    assert (await lab.lookup(list_offsets.LATEST_TIERED)).offset == -1
    await lab.alter(remote_storage_enable=True)
    await lab.evicted()
    assert await lab.read() == values(range(20, 40))


@simulated()
async def test_without_uploads_the_remote_records_stay_readable(lab):
    await lab.create()
    await lab.write(range(20))
    await lab.evicted()
    await lab.alter(remote_log_copy_disable=True, local_retention_ms=-2)
    await lab.write(range(20, 40))
    await asyncio.sleep(5)
    assert lab.state().remote.end_offset == 20
    assert await lab.read() == values(range(40))


@simulated(log_cleaner_backoff_ms=200)
async def test_a_default_policy_of_the_brokers_does_not_compact_a_tiered_topic(lab):
    await lab.create(local_retention_ms=-1, min_cleanable_dirty_ratio=0)
    await lab.until(lambda: lab.state().is_tiered)
    await lab.admin.alter_configs(
        ConfigResource(ResourceType.BROKER, ""), [ConfigChange("log.cleanup.policy", "compact")]
    )
    await lab.write(range(40))
    await asyncio.sleep(5)
    assert await lab.read() == values(range(40))


def test_without_a_store_the_keys_have_no_effect():
    async def story(lab):
        await lab.create()
        await lab.create("compacted", cleanup_policy="compact")
        await lab.write(range(30))
        await asyncio.sleep(5)
        assert (lab.state().remote, lab.replica().log.log_start_offset, lab.store.objects) == (None, 0, {})
        await lab.alter(remote_storage_enable=False)

    TieredCluster(NO_STORE).run(story)


@pytest.mark.parametrize("is_configured", [False, True])
def test_nothing_leaves_the_disks_while_a_replica_has_no_store_or_another(is_configured):
    async def story(lab):
        lab.kill(3)
        lab.world.machines[3].store = SimStore()
        lab.start(3, properties=lab.properties | ({} if is_configured else NO_STORE))
        await asyncio.sleep(3)
        await lab.admin.create_topic(NewTopic(name="t", assignments=[(1, 2, 3)], configs=TIERED))
        await lab.write(range(30))
        await asyncio.sleep(15)
        assert (lab.objects(), lab.replica().log.log_start_offset) == ([], 0)
        assert "broker 3 has not written to this object store" in await lab.problems()
        lab.kill(3)
        lab.world.machines[3].store = None
        lab.start(3, properties=lab.properties)
        await lab.evicted()
        assert await lab.read() == values(range(30))

    TieredCluster().run(story)


@simulated()
async def test_a_replica_with_the_store_is_elected_before_one_without(lab):
    await lab.admin.create_topic(NewTopic(name="t", assignments=[(1, 2, 3)], configs=TIERED))
    await lab.write(range(30))
    await lab.evicted()
    await lab.stop(2)
    lab.start(2, properties=lab.properties | NO_STORE)
    await asyncio.sleep(10)
    lab.kill(1)
    await asyncio.sleep(20)
    assert lab.state().leader in (2, 3)
    assert lab.state().leader == 3


@simulated(blumfeld_remote_upload_max_lag_ms=5000)
async def test_no_record_waits_longer_than_the_lag_for_its_upload(lab):
    await lab.create(local_retention_ms=-1, segment_bytes=1 << 20)
    for start in (0, 2, 4):
        await lab.write(range(start, start + 2))
        await lab.until(lambda start=start: lab.state().is_tiered and lab.state().remote.end_offset == start + 2, 6)
    assert len(lab.replica().log.segments) == 1


@simulated()
async def test_a_nearly_full_disk_evicts_only_what_it_can_verify_in_the_store(lab):
    await lab.create(local_retention_ms=-1)
    await lab.write(range(30))
    await asyncio.sleep(2)
    lab.store.weather = StoreWeather(fails=1.0)
    await lab.write(range(30, 50))
    end_offset = lab.state().remote.end_offset
    limit_disks(lab, 2**20)
    await asyncio.sleep(4)
    assert {lab.replica(node).log.log_start_offset for node in (1, 2, 3)} == {0}
    lab.store.weather = StoreWeather()
    await lab.until(lambda: all(lab.replica(node).log.log_start_offset >= end_offset for node in (1, 2, 3)))
    assert await lab.read() == values(range(50))


@pytest.mark.parametrize("is_full", [False, True])
def test_a_disk_without_space_does_not_wait_for_a_segment_to_fill(is_full):
    async def story(lab):
        await lab.create(local_retention_ms=-2, segment_bytes=1 << 30)
        await lab.write(range(30))
        limit_disks(lab, 2**20)
        await asyncio.sleep(4)
        assert not lab.objects(), "so few bytes are not worth a segment of their own"
        if is_full:
            for machine in lab.world.machines.values():
                server = machine.running["broker"].server
                server._process.reserve.has_space_to_resume = lambda: False
                server._replicas.on_storage_error(OSError(errno.ENOSPC, "full"))
        else:
            limit_disks(lab, 5000)
        await lab.evicted()
        assert await lab.read() == values(range(30))

    TieredCluster().run(story)


# Restoring.


def test_a_new_cluster_gets_topics_offsets_and_schemas_without_downloading_or_changing_anything():
    objects = lost_cluster()
    before = dict(objects)

    async def story(lab):
        contents = await restore(lab, topic_configs={"remote.log.copy.disable": "false"})
        assert contents.omitted == {"plain"}
        assert lab.replica().tiers._objects.loaded_bytes == 0
        assert lab.image.topic_config("t")["max.message.bytes"] == "4321"
        assert lab.image.topic_config("inherits")["retention.ms"] == "-1"
        assert (await lab.admin.list_group_offsets("behind"))[T0][:2] == (12, "note")
        assert (await lab.admin.list_group_offsets("ahead"))[T0].offset == 30
        assert await lab.read(TopicPartition("_schemas", 0)) == values(range(3))
        assert lab.state().leader_epoch > lab.state().remote.uploaded.epochs[-1].leader_epoch
        await lab.write(range(30, 50))
        await lab.alter(local_retention_ms=1)
        await lab.evicted()
        await lab.fail_over()
        assert await lab.read() == values(range(3, 50))
        await lab.delete_before(40)
        await asyncio.sleep(3)
        await lab.admin.delete_topics(["t"])
        await asyncio.sleep(3)

    TieredCluster({"log.retention.hours": "168"}, seed=3, objects=objects).run(story)
    assert {name: objects.get(name) for name in before} == before


def test_a_restore_into_a_cluster_with_another_store_is_refused_before_any_change():
    objects = lost_cluster()

    async def story(lab):
        lab.store = SimStore()
        lab.store.objects = objects
        with pytest.raises(BackupError, match="start the new cluster with the old one's"):
            await restore(lab)
        assert not lab.image.topics

    TieredCluster(seed=3).run(story)


def test_after_a_rehearsal_the_operator_chooses_the_cluster_and_can_tell_them_apart():
    objects = lost_cluster()
    (old,) = {name.partition("/")[0] for name in objects}

    async def story(lab):
        await restore(lab)
        await asyncio.sleep(3)
        bucket = Bucket(lab.store, "s3://simulated", 1000)
        with pytest.raises(BackupError, match="choose one with --cluster") as refusal:
            await find_cluster(bucket, None)
        lines = {line.split()[0] == old: line for line in str(refusal.value).splitlines()[1:]}
        assert "still uploading at" in lines[True]
        assert "restored from" not in lines[True]
        assert lines[False].endswith(f"t; restored from {old}")
        assert await find_cluster(bucket, old) == f"{old}/"

    TieredCluster(seed=3, objects=objects).run(story)


@pytest.mark.parametrize("suffix", ["/index", ".log"])
def test_a_rehearsal_names_the_cluster_whose_object_is_gone_and_skips_nothing(suffix):
    objects = lost_cluster()
    (old,) = {name.partition("/")[0] for name in objects}

    async def story(lab):
        await restore(lab)
        for name in lab.objects(suffix):
            del objects[name]
        assert (await lab.fetch({0: 3}))[0].error_code == ErrorCode.KAFKA_STORAGE_ERROR
        assert f"restored from cluster {old}, which may have deleted" in await lab.problems()
        assert await start_offset(lab) == 3

    TieredCluster(seed=3, objects=objects).run(story)


@simulated()
async def test_a_longer_delete_delay_keeps_the_objects_for_a_rehearsal_until_it_is_shortened(lab):
    await lab.create()
    await lab.write(range(30))
    await lab.evicted()
    await lab.alter(file_delete_delay_ms=86_400_000)
    before = lab.objects("/segments/")
    await lab.delete_before(30)
    await asyncio.sleep(3)
    await lab.fail_over()
    await asyncio.sleep(3)
    assert lab.objects("/segments/") == before
    await lab.alter(file_delete_delay_ms=500)
    await lab.until(lambda: not lab.objects("/segments/"), 10)


def test_a_failed_export_is_named_and_the_store_still_counts_as_usable(monkeypatch):
    monkeypatch.setattr(state_export, "SCHEMAS_BYTES_MAX", 100)

    async def story(lab):
        key = TopicPartition("_schemas", 0)
        await lab.create("_schemas", remote_storage_enable=False, cleanup_policy="compact")
        await lab.write(range(3), key)
        await asyncio.sleep(3)
        log_dir = await lab.log_dir(key)
        assert log_dir.store_problem == ""
        assert log_dir.export_problem.startswith("the newest schemas are not saved for a restore: _schemas has more")

    TieredCluster().run(story)


def test_a_default_of_compaction_does_not_fail_the_restore_of_a_tiered_topic():
    async def before(lab):
        await lab.create()
        await lab.write(range(20))
        await lab.evicted()
        await lab.admin.alter_configs(
            ConfigResource(ResourceType.BROKER, ""), [ConfigChange("log.cleanup.policy", "compact")]
        )
        await asyncio.sleep(2)

    async def after(lab):
        await restore(lab)
        assert await lab.read() == values(range(20))

    old = TieredCluster()
    old.run(before)
    TieredCluster(seed=3, objects=old.store.objects).run(after)
