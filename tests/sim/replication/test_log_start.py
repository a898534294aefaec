"""Only a leader moves the log start offset, a requested deletion holds, and missing timestamps hold no records."""

import asyncio
import logging
from contextlib import suppress

import pytest

from broker.log.deletion import delete, reasons
from client.admin.cluster import ElectionType
from client.producer.producer import Producer
from tests.sim.settings.differing_inputs import DAY_MS, set_clock
from tests.sim.simulator import host
from tests.sim.tiering.tiered_cluster import T0, TieredCluster, simulated, values

LOCAL = {"remote_storage_enable": False}


def starts(lab):
    return [lab.replica(each).log.log_start_offset for each in (1, 2, 3)]


@pytest.mark.parametrize("has_files", [True, False])
@pytest.mark.parametrize("offset", [13, 40])
@pytest.mark.parametrize("policy", ["delete", "compact"])
def test_a_replica_that_starts_above_its_leader_gets_the_records_back(policy, offset, has_files):
    """An earlier release deletes by a follower's own settings."""

    async def story(lab):
        await lab.create(**LOCAL, cleanup_policy=policy, min_compaction_lag_ms=DAY_MS)
        await lab.write(range(10))
        await lab.fail_over()
        producer = lab.client(Producer, transactional_id="aborts")
        with suppress(ZeroDivisionError):
            async with producer.transaction():
                await lab.write(range(100, 119), producer=producer)
                raise ZeroDivisionError
        await lab.write(range(10, 20))
        follower = next(each for each in lab.state().replicas if each != lab.state().leader)
        await lab.until(lambda: lab.replica(follower).high_watermark == 40)
        log = lab.replica(follower).log
        delete.before(log, offset, reasons.Requested())
        if not has_files:
            log.delete_all_below_start()
        await asyncio.sleep(0.1)
        lab.kill(follower)
        lab.start(follower)
        await asyncio.sleep(3)
        await lab.make_leader(follower)
        assert (starts(lab), lab.replica().log.damage()) == ([0, 0, 0], [])
        assert await lab.read(isolation_level="read_committed") == values(range(20))

    TieredCluster({"log.retention.check.interval.ms": "300000"}).run(story)


@simulated()
async def test_a_replica_gets_the_records_back_from_a_start_inside_a_batch(lab):
    await lab.create(**LOCAL)
    await lab.write(range(30), batch=2)
    await lab.admin.delete_records({T0: 1})
    follower = next(each for each in lab.state().replicas if each != lab.state().leader)
    await lab.until(lambda: lab.replica(follower).high_watermark == 30)
    delete.before(lab.replica(follower).log, 29, reasons.Requested())
    lab.replica(follower).log.delete_all_below_start()
    await asyncio.sleep(0.1)
    lab.kill(follower)
    lab.start(follower)
    await asyncio.sleep(3)
    assert (starts(lab), lab.replica(follower).log.damage()) == ([1, 1, 1], [])
    await lab.make_leader(follower)
    assert await lab.read() == values(range(1, 30))


def test_a_leader_that_is_replaced_just_after_its_retention_reports_no_damage(caplog):
    async def story(lab):
        logging.disable(logging.NOTSET)
        await lab.create(**LOCAL)
        await lab.write(range(30))
        # A frame with the last high watermark would also carry the deletion.
        await asyncio.sleep(1)
        former = lab.state().leader
        log = lab.replica().log
        repair, counted = lab.world.machines[former].running["broker"].server._maintenance.repair, []
        log_damage = repair._log_damage

        def count_and_log(*arguments):
            counted.append(len(repair.damaged_ranges(with_deleted=False)))
            log_damage(*arguments)

        repair._log_damage = count_and_log
        # No follower learns of this deletion.
        delete.before(log, 20, reasons.Requested())
        log.delete_segments_below_start()
        await lab.make_leader(lab.state().replicas[1])
        await asyncio.sleep(3)
        assert (starts(lab), lab.replica(former).log.damage()) == ([0, 0, 0], [])
        assert (repair.repaired_ranges, repair.repaired_bytes, set(counted)) == (0, 0, {0})

    TieredCluster({"log.retention.check.interval.ms": "300000"}).run(story)
    assert [each.message for each in caplog.records if each.levelname == "ERROR"] == []
    assert "the leader still has them" in caplog.text


async def leave_alone(lab, *, restarts):
    """Kill the followers, and perhaps restart the leader, which then has read no other broker."""
    leader, *others = lab.state().replicas
    for node in others:
        lab.kill(node)
    await lab.until(lambda: lab.state().isr == (leader,))
    if restarts:
        await lab.stop(leader)
        lab.start(leader)
    await asyncio.sleep(6)
    return leader, others


@simulated()
async def test_a_lone_survivor_goes_on_deleting(lab):
    await lab.create(**LOCAL)
    await lab.write(range(30))
    await leave_alone(lab, restarts=False)
    await lab.alter(retention_ms=1)
    await lab.until(lambda: lab.replica().log.log_start_offset == 30)


@pytest.mark.parametrize("exit", ["a witness", "no space"])
def test_a_leader_that_starts_alone_deletes_nothing_until(exit):
    async def story(lab):
        await lab.create(**LOCAL)
        await lab.write(range(30))
        _, others = await leave_alone(lab, restarts=True)
        await lab.alter(retention_ms=1)
        await asyncio.sleep(3)
        assert lab.replica().log.log_start_offset == 0
        assert await lab.delete_before(4) == 4
        if exit == "a witness":
            lab.start(others[0])
        else:
            medium = lab.world.machines[lab.state().leader].media["broker"]
            medium.health.capacity = medium.used_bytes() * 21 // 20
        await lab.until(lambda: lab.replica().log.log_start_offset == 30)

    TieredCluster().run(story)


@pytest.mark.parametrize("way", ["stop", "kill"])
@pytest.mark.parametrize("offset", [13, 30])
def test_a_requested_deletion_holds_although_the_next_leader_has_missed_it(offset, way):
    async def story(lab):
        await lab.create(**LOCAL, replicas=2, min_insync_replicas=2)
        await lab.write(range(30))
        leader, follower = lab.state().replicas
        await lab.stop(follower)
        assert await lab.delete_before(offset) == offset
        await asyncio.sleep(1)
        if way == "stop":
            await lab.stop(leader)
        else:
            lab.kill(leader)
        lab.start(follower)
        await lab.until(lambda: lab.state().leader == follower)
        lab.start(leader)
        await lab.until(lambda: len(lab.state().isr) == 2)
        assert await lab.read() == values(range(offset, 30))
        assert [lab.replica(each).log.log_start_offset for each in (leader, follower)] == [offset] * 2

    TieredCluster().run(story)


@simulated()
async def test_a_follower_passes_on_a_deletion_whose_leader_is_gone(lab):
    await lab.create(**LOCAL, min_insync_replicas=3)
    await lab.write(range(30))
    leader, informed, absent = lab.state().replicas
    # Below min.insync.replicas, the next leader can serve only up to the high watermark that it has learned by now.
    await lab.until(lambda: lab.replica(absent).log.high_watermark == 30)
    await lab.stop(absent)
    await lab.delete_before(13)
    await asyncio.sleep(1)
    for node in (informed, leader):
        await lab.stop(node)
    lab.start(absent)
    await lab.until(lambda: lab.state().leader == absent)
    lab.start(informed)
    await lab.until(lambda: len(lab.state().isr) == 2)
    assert await lab.read() == values(range(13, 30))


@pytest.mark.parametrize("offset", [20, 30])
def test_a_deletion_does_not_apply_to_other_records_at_the_same_offsets(offset):
    async def story(lab):
        await lab.create(**LOCAL, replicas=2, min_insync_replicas=1)
        await lab.write(range(10))
        leader, follower = lab.state().replicas
        await lab.stop(follower)
        await lab.write(range(10, 30))
        await lab.delete_before(offset)
        await lab.stop(leader)
        lab.start(follower)
        await lab.until(lambda: lab.image.brokers[follower].active)
        await lab.admin.elect_leaders(ElectionType.UNCLEAN, [T0])
        await lab.write(range(100, 130))
        lab.start(leader)
        await lab.until(lambda: len(lab.state().isr) == 2)
        assert await lab.read() == values(range(100, 130))

    TieredCluster().run(story)


@pytest.mark.parametrize("new_start", [0, 12, 13, 14])
@pytest.mark.parametrize("old_start", [12, 13])
def test_a_replica_follows_again_after_both_sides_of_an_unclean_election_have_deleted(old_start, new_start):
    """An odd offset is inside a batch."""

    async def story(lab):
        await lab.create(**LOCAL, replicas=2, min_insync_replicas=1)
        await lab.write(range(10))
        leader, follower = lab.state().replicas
        await lab.stop(follower)
        await lab.write(range(10, 30))
        await lab.delete_before(old_start)
        await lab.stop(leader)
        lab.start(follower)
        await lab.until(lambda: lab.image.brokers[follower].active)
        await lab.admin.elect_leaders(ElectionType.UNCLEAN, [T0])
        await lab.write(range(110, 130))
        await lab.delete_before(new_start)
        lab.start(leader)
        await lab.make_leader(leader)
        assert await lab.read() == values(range(100 + max(new_start, 10), 130))

    TieredCluster().run(story)


@simulated()
async def test_the_only_replica_deletes_without_a_witness(lab):
    await lab.create(**LOCAL, replicas=1)
    await lab.write(range(30))
    for node in {1, 2, 3} - {lab.state().leader}:
        lab.kill(node)
    await asyncio.sleep(6)
    await lab.alter(retention_ms=1)
    await lab.until(lambda: lab.replica().log.log_start_offset == 30)


@simulated()
async def test_a_leader_with_older_metadata_than_its_witness_deletes_nothing(lab):
    await lab.create(**LOCAL, retention_ms=8000)
    await lab.write(range(30))
    leader = lab.state().leader
    lab.world.machines[leader].running["broker"].server._replicas.on_image = lambda image: None
    await lab.alter(retention_ms=-1)
    await asyncio.sleep(12)
    assert starts(lab) == [0, 0, 0]


@simulated()
async def test_one_clock_that_is_behind_does_not_delay_retention(lab):
    await lab.create(**LOCAL, retention_ms=3000)
    set_clock(lab.world.machines[lab.state().leader], -8 * DAY_MS)
    await lab.write(range(30))
    await asyncio.sleep(5)
    assert starts(lab) == [30, 30, 30]


@pytest.mark.parametrize("is_tiered", [False, True])
def test_retention_counts_from_a_timestamp_in_the_future_as_on_kafka(is_tiered):
    async def story(lab):
        await lab.create(remote_storage_enable=is_tiered, retention_ms=2000)
        await lab.write(range(30), timestamp=lambda _: host.WALL_START_MS + 1_800_000)
        await asyncio.sleep(8)
        assert await lab.read() == values(range(30))
        for machine in lab.world.machines.values():
            set_clock(machine, 1_800_000)
        await lab.until(lambda: lab.replica().tiers.start_offset == 30)

    TieredCluster().run(story)


@pytest.mark.parametrize(("timestamp_type", "is_tiered"), [("CreateTime", False), ("LogAppendTime", True)])
def test_a_leader_whose_clock_was_ahead_delays_retention_only_by_the_limit_for_timestamps(timestamp_type, is_tiered):
    """With CreateTime, only the transaction's marker has the leader's time."""

    async def story(lab):
        timestamps = {"message_timestamp_type": timestamp_type, "message_timestamp_after_max_ms": 4000}
        await lab.create(remote_storage_enable=is_tiered, retention_ms=1000, **timestamps)
        leader = lab.world.machines[lab.state().leader]
        set_clock(leader, 365 * DAY_MS)
        producer = lab.client(Producer, transactional_id="commits")
        async with producer.transaction():
            await lab.write([0], producer=producer)
        await lab.until(lambda: lab.replica().high_watermark == 2)
        set_clock(leader, 0)
        await lab.write(range(2, 30))
        await asyncio.sleep(3)
        assert lab.replica().tiers.start_offset <= 1
        await asyncio.sleep(10)
        assert lab.replica().tiers.start_offset == 30

    TieredCluster().run(story)


@pytest.mark.parametrize("is_tiered", [False, True])
def test_a_missing_timestamp_does_not_hold_a_partition(is_tiered):
    async def story(lab):
        await lab.create(remote_storage_enable=is_tiered, retention_ms=4000)
        await lab.write(range(30), timestamp=lambda number: -1 if number < 10 else None)
        await asyncio.sleep(3)
        assert lab.replica().tiers.start_offset == 0
        await asyncio.sleep(5)
        assert lab.replica().tiers.start_offset == 30

    TieredCluster().run(story)


@simulated()
async def test_records_without_timestamps_roll_and_expire_while_more_arrive(lab):
    await lab.create(**LOCAL, segment_bytes=1 << 20, segment_ms=1000, retention_ms=2000)
    for number in range(30):
        await lab.write([number], timestamp=lambda _: -1)
        await asyncio.sleep(0.25)
    assert 0 < lab.replica().log.log_start_offset < 24


@simulated(producer_id_expiration_ms=4000, producer_id_expiration_check_interval_ms=500)
async def test_a_producer_expires_by_the_arrival_of_its_last_batch(lab):
    await lab.create(**LOCAL, message_timestamp_after_max_ms=9 * DAY_MS)
    for days in (-2, 8):
        await lab.write([0], timestamp=lambda _, days=days: lab.clock.wall_ms() + days * DAY_MS)
    await asyncio.sleep(3)
    assert [len(lab.replica(each).log.producers.entries) for each in (1, 2, 3)] == [2, 2, 2]
    await asyncio.sleep(3)
    assert [len(lab.replica(each).log.producers.entries) for each in (1, 2, 3)] == [0, 0, 0]


@simulated(log_cleaner_backoff_ms=500)
async def test_max_compaction_lag_holds_on_a_quiet_partition(lab):
    await lab.create(**LOCAL, segment_bytes=1 << 20, cleanup_policy="compact", max_compaction_lag_ms=2000)
    await lab.write((0, 7, 14))
    await asyncio.sleep(1)
    assert await lab.read() == values((0, 7, 14))
    await asyncio.sleep(3)
    assert await lab.read() == values((14,))


async def notices(lab):
    return [each.text for each in (await lab.log_dir()).notices]


@pytest.mark.parametrize("limit", [{"retention_ms": 10_000}, {"retention_ms": -1, "retention_bytes": 10**6}], ids=str)
def test_retention_that_waits_for_a_witness_is_reported(limit):
    async def story(lab):
        await lab.create(**LOCAL, **limit)
        await lab.write(range(30))
        leader, others = await leave_alone(lab, restarts=True)
        assert await notices(lab) == []
        await asyncio.sleep(60)
        (text,) = await notices(lab)
        assert text.startswith(f"retention and compaction of t/0 wait on broker {leader}, because no other broker")
        lab.start(others[0])
        await asyncio.sleep(3)
        assert await notices(lab) == []

    TieredCluster({}).run(story)


@simulated(log_cleaner_enable=False, log_cleaner_backoff_ms=500)
async def test_overdue_compaction_is_reported_with_its_cause(lab):
    await lab.create(**LOCAL, cleanup_policy="compact", max_compaction_lag_ms=1000)
    await lab.write(range(3))
    await asyncio.sleep(64)
    (text,) = await notices(lab)
    assert text.endswith("because log.cleaner.enable is false")


@simulated()
async def test_a_timestamp_that_delays_retention_is_reported(lab):
    await lab.create(**LOCAL, retention_ms=1000)
    await lab.write(range(3), timestamp=lambda _: host.WALL_START_MS + 1_800_000)
    await asyncio.sleep(66)
    (text,) = await notices(lab)
    assert text.endswith("because a record's timestamp is in the future")


@simulated()
async def test_a_differing_file_and_the_true_clock_are_reported(lab):
    await lab.create(**LOCAL)
    leader, follower, other = lab.state().replicas
    lab.kill(follower)
    lab.start(follower, properties=lab.properties | {"log.retention.hours": "1"})
    set_clock(lab.world.machines[leader], DAY_MS)
    await asyncio.sleep(3)
    (text,) = await notices(lab)
    assert f"'3600000' in the file of broker {follower}" in text
    assert f"'-1' in the files of brokers {min(leader, other)}, {max(leader, other)}" in text
    assert (await lab.log_dir()).wall_ms > lab.clock.wall_ms() + DAY_MS // 2
