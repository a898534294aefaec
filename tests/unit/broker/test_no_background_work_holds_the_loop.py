"""The longest turn of the event loop does not grow with the state that expires, or that a scrape reads.

A step is made small, so that little state shows the same as the limits of docs/limits.md.
"""

import asyncio
from dataclasses import replace
from types import SimpleNamespace

import pytest

from broker.coordinator.groups.group import GroupConfig
from broker.coordinator.transactions.coordinator import transaction_coordinator
from broker.coordinator.transactions.shard import TransactionConfig, TransactionContext
from broker.coordinator.transactions.transaction import State, Transaction, transaction_record
from broker.maintenance import pacing
from broker.metrics.cluster_metrics import OffsetReport, cluster_metrics
from broker.metrics.node_metrics import replica_metrics
from broker.metrics.tiering_metrics import tiering_metrics
from cluster.config.properties import BrokerProperties
from cluster.metadata.records import PartitionRecord
from cluster.metadata.topic_names import TRANSACTION_STATE
from cluster.records.record import NewRecord, build_batch
from cluster.tasks import steps
from cluster.wire.messages.groups import JoinGroupRequest, JoinGroupRequestProtocol, ListGroupsRequest
from node.monitoring.channel import Request
from node.runtime.role_status import RoleStatus
from node.runtime.stall_watch import StallWatch
from node.runtime.violations import Violations
from tests.fakes.virtual_loop import run
from tests.fakes.work import longest_turn
from tests.unit.broker.api.rig import cluster_image, partition_image
from tests.unit.broker.coordinator.runtime_rig import Rig, commit_of, fetch_of, offset_of
from tests.unit.broker.coordinator.transactions.rig import FakeMarkerSender
from tests.unit.broker.log.logs import idempotent
from tests.unit.broker.maintenance.maintained_broker import TOPIC_ID, House
from tests.unit.broker.network.wire_rig import on_loop
from tests.unit.broker.unprotected import UNFLUSHED

STEP, SMALL, LARGE = 20, 60, 240
CHECK_MS = 10_000
#: The most lines for each partition in work that visits all replicas of a broker in one turn.
LINES_PER_PARTITION_MAX = 120
EXPIRING = GroupConfig(
    initial_rebalance_delay_ms=0, offsets_retention_ms=CHECK_MS // 2, offsets_retention_check_interval_ms=CHECK_MS
)


@pytest.fixture(autouse=True)
def _small_steps(monkeypatch):
    monkeypatch.setattr(steps, "WORK_PER_STEP", STEP)
    monkeypatch.setattr(pacing, "SLICE_STEPS_MAX", 1)
    monkeypatch.setattr(pacing, "SLICE_MS_MAX", 1)


async def pass_time(clock, by_ms):
    """Advance the time without a stall, give each step of the due work a turn, and return the longest turn."""

    async def run_timers():
        for step_ms in [100] * (by_ms // 100) + [1] * 2 * LARGE:
            clock.advance(step_ms)
            await asyncio.sleep(0)

    return (await longest_turn(run_timers))[1]


def groups_of(rig):
    return rig.ask(ListGroupsRequest(), 5).groups


async def committed(directory, size, config=EXPIRING):
    rig = await Rig(directory, replicas=(1,), config=config).start()
    for number in range(size):
        rig.ask(commit_of(7, group_id=str(number)), 7)
    return rig


async def offsets_expire(directory, size):
    rig = await committed(directory, size)
    lines = await pass_time(rig.clock, CHECK_MS)
    assert not groups_of(rig)
    return lines


async def offsets_are_kept(directory, size):
    rig = await committed(directory, size, replace(EXPIRING, offsets_retention_ms=2 * CHECK_MS))
    lines = await pass_time(rig.clock, CHECK_MS)
    assert len(groups_of(rig)) == size
    return lines


async def sessions_expire(directory, size):
    rig = await Rig(directory, replicas=(1,)).start()
    protocols = [JoinGroupRequestProtocol(name="range", metadata=b"")]
    timeouts = {"session_timeout_ms": CHECK_MS, "rebalance_timeout_ms": CHECK_MS}
    for number in range(size):
        rig.call(JoinGroupRequest(group_id=str(number), protocol_type="consumer", protocols=protocols, **timeouts), 3)
    lines = await pass_time(rig.clock, CHECK_MS)
    assert [group.group_state for group in groups_of(rig)] == ["Empty"] * size
    return lines


async def transactions_after_a_check(directory, size, state, expiration_ms):
    """Return the longest turn, and the number of records that the coordinator has written."""
    rig = Rig(directory, replicas=(1,))
    rig.controller.image = cluster_image({TRANSACTION_STATE: [partition_image(replicas=(1,))]})
    partition, wall_ms = rig.replicas.add(TRANSACTION_STATE, 0), rig.clock.wall_ms()
    for number in range(size):
        stored = Transaction(
            producer_id=number, producer_epoch=0, timeout_ms=60_000, updated_ms=wall_ms, state=state, started_ms=wall_ms
        )
        batch = build_batch([NewRecord(*transaction_record(str(number), stored, 2), wall_ms)])
        rig.replicas.append_as_coordinator(partition, batch, wall_ms)
    config = TransactionConfig(expiration_ms=expiration_ms, expiration_check_interval_ms=60_000)
    context = TransactionContext(config, lambda: 0, FakeMarkerSender())
    coordinator = transaction_coordinator(replicas=rig.replicas, clock=rig.clock, spawner=rig.spawner, context=context)
    elected = replace(partition_image(replicas=(1,)), leader_epoch=100)
    partition.on_image(elected, rig.clock.now_ms())
    coordinator.on_image(cluster_image({TRANSACTION_STATE: [elected]}))
    await rig.loaded()
    return await pass_time(rig.clock, 60_000), partition.log.log_end_offset - size


async def transactional_ids_expire(directory, size):
    lines, written = await transactions_after_a_check(directory, size, State.EMPTY, 1)
    assert written == size
    return lines


async def transactional_ids_are_kept(directory, size):
    lines, written = await transactions_after_a_check(directory, size, State.EMPTY, 10**6)
    assert written == 0
    return lines


async def transactions_time_out(directory, size):
    lines, written = await transactions_after_a_check(directory, size, State.ONGOING, 10**6)
    assert written == size
    return lines


async def producers_expire(directory, size):
    settings = {"producer.id.expiration.ms": "1000", "producer.id.expiration.check.interval.ms": "5000"}
    directory.mkdir()
    house = House(directory, BrokerProperties.of(UNFLUSHED | settings))
    for number in range(size):
        house.partition.leading().append(idempotent(number, 0, b"v", timestamp=0), 1, 0)
    task = asyncio.ensure_future(house.keeper.expire_producers())
    await asyncio.sleep(9)
    assert len(house.partition.log.producers.entries) == size
    _, lines = await longest_turn(lambda: sleep_in_turns(2))
    task.cancel()
    assert not house.partition.log.producers.entries
    return lines


async def sleep_in_turns(seconds):
    """Counting turns keeps the virtual loop busy, so that its time has to be moved."""
    for _ in range(100 * seconds):
        asyncio.get_running_loop()._now += 0.01
        await asyncio.sleep(0)


async def scrape(request, **methods):
    server = SimpleNamespace(why_not_ready=lambda: None, **methods)
    status = RoleStatus(
        "broker",
        server,
        SimpleNamespace(is_hung=False),
        StallWatch("broker"),
        Violations("broker"),
        list,
        series_max=10**6,
    )
    report, lines = await longest_turn(lambda: status.report(request))
    return {metric.name: len(metric.series) for metric in report.metrics}, lines


async def the_cluster_is_scraped(_directory, size):
    names = [str(number) for number in range(5 * size)]
    image = cluster_image({name: [partition_image()] for name in names})
    groups = [(name, 1) for name in names]
    commits, shares = [(name, name, 0, 3) for name in names], [(name, name, 0, 1, 2, 3) for name in names]
    report = OffsetReport([(name, 0, 0, 9) for name in names], groups, commits, True, groups, shares)
    lazy = cluster_metrics(image, {1: report})
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("node.runtime.role_status.BrokerServer", SimpleNamespace)
        counts, lines = await scrape(Request.CLUSTER_METRICS, cluster_metrics=lambda: asyncio.sleep(0, lazy))
    assert counts["kafka_consumergroup_lag_sum"] == counts["blumfeld_share_group_held_records"] == len(names)
    return lines


@pytest.mark.long
@pytest.mark.parametrize(
    "scenario",
    [
        offsets_expire,
        offsets_are_kept,
        sessions_expire,
        transactional_ids_expire,
        transactional_ids_are_kept,
        transactions_time_out,
        producers_expire,
        the_cluster_is_scraped,
    ],
)
def test_the_longest_turn_does_not_grow(tmp_path, scenario):
    async def compare():
        # This also generates the codecs, which is work for the first time only.
        await scenario(tmp_path / "first", 1)
        small, large = await scenario(tmp_path / "small", SMALL), await scenario(tmp_path / "large", LARGE)
        assert large - small < small // 5, f"{small} lines grew to {large}"

    run(compare)


@on_loop
async def test_a_commit_between_two_steps_of_the_expiry_is_kept(tmp_path):
    rig = await committed(tmp_path, SMALL)
    while len(groups_of(rig)) == SMALL:
        rig.clock.advance(100)
    last = groups_of(rig)[-1].group_id
    rig.ask(commit_of(8, group_id=last), 7)
    await pass_time(rig.clock, 100)
    assert [group.group_id for group in groups_of(rig)] == [last]
    assert offset_of(rig.ask(fetch_of(last), 7)) == 8


@pytest.mark.long
@on_loop
async def test_a_long_expiry_does_not_count_as_a_stall_that_extends_sessions(tmp_path):
    rig = await committed(tmp_path, LARGE)
    while groups_of(rig):
        rig.clock.advance(100)
    assert [led.paused_ms for led in rig.groups._led.values()] == [0]


@pytest.mark.long
def test_maintenance_and_a_scrape_of_the_broker_are_proportional_to_its_partitions(tmp_path):
    async def scene():
        intervals = ("log.retention.check", "producer.id.expiration.check", "log.flush.offset.checkpoint")
        house = House(tmp_path, BrokerProperties.of({f"{name}.interval.ms": "5000" for name in intervals}))
        more = [
            PartitionRecord(topic_id=TOPIC_ID, partition=number, replicas=(1,), isr=(1,), leader=1, leader_epoch=0)
            for number in range(1, 2 * LARGE)
        ]
        tasks = [asyncio.ensure_future(task) for _, task in house.keeper.tasks()]
        house.replicas.on_image(house.replicas.image.apply(more, 2, 1))
        await asyncio.sleep(11)
        _, maintaining = await longest_turn(lambda: sleep_in_turns(16))
        assert not any(task.done() and task.exception() for task in tasks)
        for task in tasks:
            task.cancel()

        def metrics():
            yield from replica_metrics(house.replicas)
            yield from tiering_metrics(house.replicas, None)

        counts, scraping = await scrape(Request.METRICS, metrics=metrics)
        assert counts["kafka_log_log_size"] == 2 * LARGE
        assert max(maintaining, scraping) < LINES_PER_PARTITION_MAX * 2 * LARGE

    run(scene)
