"""Which replicas keep deleted segments, that erased records are on none, and what a change of settings announces."""

import asyncio
import errno
from types import SimpleNamespace

import pytest

from broker.log.deletion.erasures import FILE, parse_erasures
from broker.maintenance import erasure_exchange
from broker.metadata.live_properties import LiveProperties
from client.admin.admin import AlterOperation, ConfigChange, ConfigResource, ResourceType
from cluster.config.properties import BrokerProperties
from cluster.errors import ErrorCode, KafkaError
from cluster.storage import DELETED_SEGMENTS
from cluster.wire.messages.topics import DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic
from tests.sim.injection.wrong_clocks import shift_clocks
from tests.sim.tiering.tiered_cluster import T0, TieredCluster, simulated, value, values
from tests.sim.tiering.tiered_steps import limit_disks
from tools.copying.calls import BackupAdmin
from tools.reports.removals import removal_warning

ALL, NONE = [list(range(30))] * 3, [[]] * 3
TOPIC, CLUSTER = ConfigResource(ResourceType.TOPIC, "t"), ConfigResource(ResourceType.BROKER, "")


def kept(lab):
    """Return for each broker the numbers whose values are in a segment that it has set aside."""
    media = (lab.world.machines[node].media["broker"] for node in (1, 2, 3))
    contents = (
        b"".join(bytes(file.content) for path, file in each.files().items() if path.startswith(DELETED_SEGMENTS))
        for each in media
    )
    return [[number for number in range(30) if value(number) in content] for content in contents]


async def filled(lab, **configs):
    await lab.create(remote_storage_enable=False, min_insync_replicas=1, **configs)
    await lab.write(range(30))
    await asyncio.sleep(1)


@simulated()
async def test_all_replicas_keep_what_one_clock_for_all_of_them_has_expired(lab):
    await filled(lab, retention_ms=86_400_000)
    await shift_clocks(lab, [1, 2, 3], 365)
    assert (await lab.read(), kept(lab)) == ([], ALL)


@pytest.mark.parametrize("is_expired_first", [False, True])
@pytest.mark.parametrize("then", ["nothing", "delete", "move", "restart the others"])
@pytest.mark.parametrize("is_follower_down", [False, True])
def test_no_broker_keeps_erased_records(is_expired_first, then, is_follower_down):
    async def story(lab):
        await filled(lab)
        *others, follower = lab.state().replicas
        if is_expired_first:
            await lab.alter(retention_ms=7)
            await lab.until(lambda: kept(lab) == ALL)
        if is_follower_down:
            lab.kill(follower)
        if then == "move":
            await lab.admin.alter_partition_reassignments({T0: others})
        await lab.delete_before(30)
        if then == "delete":
            await lab.admin.delete_topics(["t"])
        for node in others if then == "restart the others" else ():
            await asyncio.sleep(3)
            lab.kill(node)
            lab.start(node)
        if is_follower_down:
            lab.start(follower)
        await asyncio.sleep(8)
        assert kept(lab) == NONE

    TieredCluster().run(story)


@simulated()
async def test_a_broker_that_has_missed_the_deletion_of_a_topic_keeps_its_segments_too(lab):
    await filled(lab)
    lab.kill(3)
    await lab.admin.delete_topics(["t"])
    lab.start(3)
    await lab.until(lambda: kept(lab) == ALL)


@simulated()
async def test_a_follower_without_segments_learns_of_an_erasure_once_its_leader_is_back(lab):
    await filled(lab, segment_bytes=2**20)
    await lab.delete_before(5)
    await lab.stop(leader := lab.state().leader)
    await asyncio.sleep(3)
    lab.start(leader)
    follower = lab.replica()
    await lab.until(lambda: follower.log.files.deleted_segments.erasures.offset_of(follower.key) == 5, 10)


@simulated()
async def test_a_follower_asks_for_the_cause_of_a_deletion_at_once(lab):
    await filled(lab, segment_bytes=2**20)
    follower = lab.replica(lab.state().replicas[-1])
    for offset in (5, 6, 7):
        await lab.delete_before(offset)
        await asyncio.sleep(0.2)
        assert follower.log.files.deleted_segments.erasures.offset_of(follower.key) == offset


def stored_erasure(lab):
    """Return the offset that the leader's disk has for the only partition."""
    file = lab.world.machines[lab.state().leader].media["broker"].files().get(FILE)
    return max((offset for _, offset in parse_erasures(bytes(file.content))), default=0) if file else 0


async def delete_without_retries(lab, offset, timeout_ms=30_000):
    """Return the error code, and the stored erasure at the time of the response."""
    topic = DeleteRecordsTopic(name="t", partitions=[DeleteRecordsPartition(partition_index=0, offset=offset)])
    admin = lab.client(BackupAdmin)
    connection, _ = await admin.cluster.leader_connection(T0, admin.cluster.deadline())
    response = await connection.call(DeleteRecordsRequest(topics=[topic], timeout_ms=timeout_ms), timeout_ms=60_000)
    return response.topics[0].partitions[0].error_code, stored_erasure(lab)


def change_writes_of_erasures(monkeypatch, lab, delay_s=0, error_number=0):
    """Affect no other file, so that the broker stays the leader."""
    disk = lab.world.machines[lab.state().leader].running["broker"].disk

    def start(work, start=disk.start):
        if getattr(work, "func", None) is not erasure_exchange._save:
            return start(work)

        async def wait():
            await asyncio.sleep(delay_s)
            if error_number:
                raise OSError(error_number, "injected")
            await start(work).wait()

        return SimpleNamespace(wait=wait)

    monkeypatch.setattr(disk, "start", start)


@pytest.mark.parametrize("error_number", [0, errno.ENOSPC])
def test_deletions_in_a_row_wait_for_no_pause(monkeypatch, error_number):
    async def story(lab):
        await filled(lab, segment_bytes=2**20)
        change_writes_of_erasures(monkeypatch, lab, error_number=error_number)
        started_ms = lab.clock.now_ms()
        for offset in range(1, 21):
            assert await lab.delete_before(offset) == offset
            assert stored_erasure(lab) == (0 if error_number else offset)
        assert lab.clock.now_ms() - started_ms < 5 * erasure_exchange.PAUSE_MS

    TieredCluster().run(story)


def test_a_deletion_during_a_slow_write_waits_for_its_own_write(monkeypatch):
    async def story(lab):
        await filled(lab)
        change_writes_of_erasures(monkeypatch, lab, delay_s=3)
        first = asyncio.create_task(delete_without_retries(lab, 5))
        await asyncio.sleep(1)
        assert await delete_without_retries(lab, 9) == (ErrorCode.NONE, 9)
        assert await first in ((ErrorCode.NONE, 5), (ErrorCode.NONE, 9))

    TieredCluster().run(story)


@pytest.mark.parametrize("is_tiered", [False, True])
@pytest.mark.parametrize("failure", [{"delay_s": 8}, {"error_number": errno.EIO}], ids=["slow", "failing"])
def test_a_deletion_that_is_not_stored_in_time_fails_and_can_be_repeated(monkeypatch, failure, is_tiered):
    async def story(lab):
        await lab.create(remote_storage_enable=is_tiered)
        await lab.write(range(30))
        with monkeypatch.context() as patched:
            change_writes_of_erasures(patched, lab, **failure)
            for _ in range(2):
                assert await delete_without_retries(lab, 5, 3000) == (ErrorCode.REQUEST_TIMED_OUT, 0)
        assert await delete_without_retries(lab, 5) == (ErrorCode.NONE, 5)
        assert await lab.read() == values(range(5, 30))

    TieredCluster().run(story)


@simulated()
async def test_a_deletion_with_a_timeout_of_zero_is_stored(lab):
    await filled(lab)
    assert await delete_without_retries(lab, 5, 0) == (ErrorCode.NONE, 5)


@pytest.mark.parametrize("is_known", [False, True], ids=["new", "known from another broker"])
@pytest.mark.parametrize("replicas", [1, 3])
@pytest.mark.parametrize("seed", range(4))
def test_a_power_loss_just_after_a_deletion_brings_no_record_back(seed, replicas, is_known):
    async def story(lab):
        await filled(lab, replicas=replicas, flush_messages=1)
        if is_known:
            lab.replica().log.files.deleted_segments.add_erasure(lab.replica().key, 17)
            await asyncio.sleep(1)
        for machine in lab.world.machines.values():
            machine.media["broker"].health.delay_s = 0.05
        await lab.delete_before(17)
        epoch = lab.state().leader_epoch
        for machine in lab.world.machines.values():
            lab.world.power_off(machine)
        for machine in lab.world.machines.values():
            lab.world.power_on(machine)
            for role in ("controller", "broker"):
                lab.world.start_role(machine, role)
        await lab.until(lambda: lab.state().leader_epoch > epoch and len(lab.state().isr) == replicas)
        await asyncio.sleep(3)
        assert await lab.read() == values(range(17, 30))

    TieredCluster(seed=seed).run(story)


@simulated()
async def test_evicted_and_moved_records_are_not_set_aside(lab):
    await lab.create()
    await lab.write(range(30))
    await lab.evicted()
    await lab.create("moved", remote_storage_enable=False)
    await lab.write(range(30), key := T0._replace(topic="moved"))
    await lab.admin.alter_partition_reassignments({key: [1]})
    await asyncio.sleep(4)
    assert kept(lab) == NONE


@simulated()
async def test_one_setting_removes_the_segments_and_keeps_no_more(lab):
    await filled(lab)
    await lab.admin.delete_topics(["t"])
    await lab.until(lambda: kept(lab) == ALL)
    await lab.admin.alter_configs(CLUSTER, [ConfigChange("blumfeld.deleted.segments.bytes", "0")])
    await lab.until(lambda: kept(lab) == NONE, 3)
    await filled(lab)
    await lab.admin.delete_topics(["t"])
    assert not await lab.world.wait_for(lambda: kept(lab) != NONE, 3)


@simulated()
async def test_the_segments_go_when_the_disk_is_short_of_space(lab):
    await filled(lab)
    await lab.admin.delete_topics(["t"])
    await lab.until(lambda: kept(lab) == ALL)
    limit_disks(lab, 2**20)
    await lab.until(lambda: kept(lab) == NONE, 3)


@pytest.mark.parametrize(
    ("own", "default", "resource", "change", "expected"),
    [
        ({}, None, TOPIC, ("retention.ms", "7"), "up to 30 of the 30 records of t"),
        ({}, None, TOPIC, ("retention.ms", "3600000"), "up to 10 of the 30"),
        ({}, None, TOPIC, ("retention.ms", "86400000"), ""),
        ({}, None, TOPIC, ("retention.ms", "seven"), ""),
        ({}, None, TOPIC, ("retention.bytes", "1500"), "up to 18 of the 30"),
        ({}, None, TOPIC, ("retention.bytes", "10000"), ""),
        ({}, None, TOPIC, ("segment.ms", "7"), ""),
        ({}, None, TOPIC, ("cleanup.policy", "compact"), "compaction will remove for good those of 30 records of t"),
        ({"segment_bytes": 10**6}, None, TOPIC, ("retention.bytes", "1"), ""),
        ({"cleanup_policy": "compact"}, None, TOPIC, ("retention.ms", "7"), ""),
        ({"cleanup_policy": "compact", "retention_ms": 7}, None, TOPIC, ("cleanup.policy", "delete"), "up to 30 of"),
        ({"cleanup_policy": "compact", "retention_ms": 7}, None, TOPIC, ("cleanup.policy", None), "up to 30 of"),
        ({}, None, TOPIC, ("retention.ms", None), ""),
        ({}, "7", TOPIC, ("retention.ms", None), "up to 30 of"),
        ({}, None, CLUSTER, ("log.retention.ms", "7"), ""),
        (None, None, CLUSTER, ("log.retention.ms", "7"), "up to 30 of the 30 records of t"),
        (None, None, ConfigResource(ResourceType.BROKER, "2"), ("log.retention.bytes", "0"), "up to 24 of"),
        (None, "-1", CLUSTER, ("log.retention.ms", None), ""),
    ],
)
def test_a_change_of_settings_announces_what_it_removes(own, default, resource, change, expected):
    """`own` are the topic's settings besides retention.ms=-1, which it lacks with None."""

    async def story(lab):
        await lab.create(remote_storage_enable=False, **(own or {}))
        if own is None:
            await lab.admin.alter_configs(TOPIC, [ConfigChange("retention.ms", None, AlterOperation.DELETE)])
        if default is not None:
            await lab.admin.alter_configs(CLUSTER, [ConfigChange("log.retention.ms", default)])
        await lab.write(range(30), timestamp=lambda number: lab.clock.wall_ms() - 7_200_000 * (number < 10))
        await asyncio.sleep(0.1)
        warning = await removal_warning(lab.admin, resource, [ConfigChange(*change)])
        assert expected in warning if expected else warning == ""
        assert await lab.read() == values(range(30))

    TieredCluster({"log.cleaner.enable": "false"}).run(story)


@simulated()
async def test_a_lower_size_removes_as_many_records_as_it_has_announced(lab):
    await filled(lab)
    for size in (4000, 3000, 1000, 0):
        change, before = [ConfigChange("retention.bytes", str(size))], len(await lab.read())
        warning = await removal_warning(lab.admin, TOPIC, change)
        await lab.admin.alter_configs(TOPIC, change)
        await asyncio.sleep(2)
        removed = before - len(await lab.read())
        assert warning == (f"retention will remove up to {removed} of the {before} records of t" if removed else "")


@simulated()
async def test_a_lower_limit_for_future_timestamps_warns_if_the_topic_has_a_retention(lab):
    await lab.create(remote_storage_enable=False)
    await lab.write(range(4), timestamp=lambda _: lab.clock.wall_ms() + 1_800_000)
    lower = ConfigChange("message.timestamp.after.max.ms", "0")
    await lab.admin.alter_configs(TOPIC, [ConfigChange("retention.ms", "60000")])
    await asyncio.sleep(0.1)
    assert "may be removed from 1 partition" in await removal_warning(lab.admin, TOPIC, [lower])
    assert await removal_warning(lab.admin, TOPIC, [lower, ConfigChange("retention.ms", "-1")]) == ""


@simulated()
async def test_the_warning_says_that_retention_is_final_for_a_tiered_topic(lab):
    await lab.create(local_retention_ms=-2)
    await lab.write(range(4))
    await asyncio.sleep(1)
    warning = await removal_warning(lab.admin, TOPIC, [ConfigChange("retention.ms", "7")])
    assert warning.endswith("cannot be undone for t")


@simulated(log_retention_hours=1)
async def test_the_retention_of_the_files_counts_when_a_default_is_removed(lab):
    await lab.admin.alter_configs(CLUSTER, [ConfigChange("log.retention.ms", "-1")])
    await lab.create(remote_storage_enable=False, partitions=2, replicas=1)
    await lab.admin.alter_configs(TOPIC, [ConfigChange("retention.ms", None, AlterOperation.DELETE)])
    await lab.write(range(30), timestamp=lambda number: lab.clock.wall_ms() - 7_200_000 * (number < 10))
    lab.kill(lab.state(T0._replace(partition=1)).leader)
    await asyncio.sleep(3)
    assert await removal_warning(lab.admin, CLUSTER, [ConfigChange("log.retention.ms", None)]) == (
        "retention will remove up to 10 of the 30 records of t; "
        "an unknown number of records may be removed from 1 partition of t"
    )


@simulated()
async def test_an_invalid_size_is_refused_and_one_that_an_earlier_release_has_stored_is_ignored(lab):
    key = "blumfeld.deleted.segments.bytes"
    with pytest.raises(KafkaError, match=key):
        await lab.admin.alter_configs(CLUSTER, [ConfigChange(key, "plenty")])
    assert LiveProperties(BrokerProperties.of({key: "7"}), lambda: {key: "plenty"}).integer(key) == 7
