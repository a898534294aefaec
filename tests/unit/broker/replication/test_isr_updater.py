"""The ISR updater: sending ISR changes to the controller, and logging them."""

import asyncio
from types import SimpleNamespace

import pytest

from broker.replication import isr_updater
from broker.replication.isr_updater import IsrUpdater
from broker.replication.leadership import ActiveLeaderships
from cluster.errors import ErrorCode
from cluster.metadata.commands import IsrMember, PartitionAlteration
from cluster.metadata.image import MetadataImage
from cluster.metadata.results import AlteredPartition, PartitionsAltered
from tests.fakes.clocks import LoopClock, ManualClock
from tests.fakes.virtual_loop import run
from tests.unit.broker.peer_state.rig import peer_table
from tests.unit.broker.replication.managers import OLD


class ProposingPartition:
    """A partition that proposes an ISR change until it gets a response."""

    def __init__(self, number):
        self.log = SimpleNamespace(partition=f"t-{number}")
        self.partition = number
        self.answers = []

    def decide_isr(self, now_ms, joinable, epochs, streamless, faster):
        if self.answers:
            return None
        return PartitionAlteration(
            topic_id=OLD,
            partition=self.partition,
            leader_epoch=0,
            partition_epoch=0,
            isr=(IsrMember(broker_id=1, broker_epoch=101),),
        )

    def on_isr_response(self, proposal, response):
        self.answers.append(response.error_code)


class Controller:
    """A controller that accepts every proposal."""

    async def submit(self, command, timeout_ms):
        return PartitionsAltered(
            partitions=tuple(
                AlteredPartition(topic_id=each.topic_id, partition=each.partition, error_code=ErrorCode.NONE)
                for each in command.partitions
            )
        )


def updater_of(replicas, controller, clock):
    return IsrUpdater(
        broker_id=1, replicas=replicas, controller=controller, clock=clock, peers=peer_table(clock), has_stream=bool
    )


def test_all_changes_are_answered_and_at_most_a_hundred_are_logged(caplog):
    async def scene():
        caplog.set_level("INFO", isr_updater.log.name)
        partitions = dict.fromkeys(map(ProposingPartition, range(isr_updater.CHANGES_LOGGED_MAX + 50)))
        replicas = SimpleNamespace(
            image=MetadataImage(), active_leaderships=SimpleNamespace(leaderships=partitions), broker_epoch=101
        )
        updater = updater_of(replicas, Controller(), LoopClock())
        task = asyncio.ensure_future(updater.run())
        await asyncio.sleep(1)
        task.cancel()
        assert [each.answers for each in partitions] == [[ErrorCode.NONE]] * len(partitions)
        assert len(caplog.messages) == isr_updater.CHANGES_LOGGED_MAX + 1
        assert caplog.messages[0] == "t-0: ISR [1] proposed, NONE"
        assert caplog.messages[-1] == "the controller responded to 50 more ISR changes"

    run(scene)


def test_slow_ticks_run_less_often():
    """Thousands of partitions may wait for a returning broker, and ticking them must not starve other work."""

    class SlowToTick:
        def __init__(self):
            self.ticks, self.leaderships = [], ["one"]

        def tick(self, now_ms):
            self.ticks.append(now_ms)
            clock.time_ms += 100

    class LimitedClock(ManualClock):
        async def sleep_ms(self, delay_ms):
            if self.time_ms > 3000:
                raise TimeoutError
            self.time_ms += delay_ms

    clock = LimitedClock(time_ms=0)
    active_leaderships = SlowToTick()
    updater = updater_of(SimpleNamespace(active_leaderships=active_leaderships), None, clock)
    with pytest.raises(TimeoutError):
        run(updater.run_timers)
    assert active_leaderships.ticks == [50, 1050, 2050, 3050]


def test_after_a_stall_the_followers_get_time_before_they_are_judged():
    class StallingClock(ManualClock):
        async def sleep_ms(self, delay_ms):
            if ticks:
                raise TimeoutError
            self.time_ms += delay_ms if self.time_ms else 60_000

    ticks = []
    replicas = SimpleNamespace(active_leaderships=SimpleNamespace(tick=ticks.append, leaderships=["one"]))
    with pytest.raises(TimeoutError):
        run(updater_of(replicas, None, StallingClock(time_ms=0)).run_timers)
    assert ticks == [60_000 + isr_updater.STALL_MS]


def test_idle_leaderships_get_no_ticks_and_their_followers_count_as_caught_up():
    async def scene():
        clock, active, sleeps = LoopClock(), ActiveLeaderships(lambda: updater.resume()), []
        sleep_ms = clock.sleep_ms
        clock.sleep_ms = lambda delay_ms: (sleeps.append(delay_ms), sleep_ms(delay_ms))[1]
        updater = updater_of(SimpleNamespace(active_leaderships=active), None, clock)
        task = asyncio.ensure_future(updater.run_timers())
        await asyncio.sleep(20)
        assert not sleeps
        active.on_first()
        assert active.ticked_ms == clock.now_ms()
        await asyncio.sleep(20)
        assert sleeps == [isr_updater.TICK_MS]
        task.cancel()

    run(scene)
