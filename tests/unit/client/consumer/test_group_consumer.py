"""Tests for a consumer in a group: reading, committing and rebalance callbacks."""

import asyncio
from contextlib import suppress

import pytest

from client import Admin, Consumer, OffsetAndMetadata, RebalanceListener
from client.admin.groups import GroupDescription
from cluster.config.values import ConfigError
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.wire.messages.groups import HEARTBEAT, JOIN_GROUP, LEAVE_GROUP, HeartbeatResponse, JoinGroupResponse
from cluster.wire.messages.offsets import OFFSET_COMMIT, OFFSET_FETCH
from tests.unit.client.consumer.rig import A, B, fill, run, settings
from tests.unit.client.fake_cluster import FakeCluster, InjectedFault


class Listener(RebalanceListener):
    def __init__(self) -> None:
        self.callbacks: list[tuple[str, list[TopicPartition]]] = []

    def on_partitions_assigned(self, partitions: list[TopicPartition]) -> None:
        self.callbacks.append(("assigned", partitions))

    async def on_partitions_revoked(self, partitions: list[TopicPartition]) -> None:
        self.callbacks.append(("revoked", partitions))

    async def on_partitions_lost(self, partitions: list[TopicPartition]) -> None:
        self.callbacks.append(("lost", partitions))


async def take(consumer: Consumer, count: int) -> list[str]:
    found: list[str] = []
    while len(found) < count:
        found += [(record.value or b"").decode() for record in await consumer.poll(5000)]
    return found


def test_a_group_reads_everything_and_resumes_where_it_stopped() -> None:
    async def scenario(fake: FakeCluster) -> None:
        async with Consumer(settings(fake)) as consumer:
            consumer.subscribe(["orders"])
            assert sorted(await take(consumer, 6)) == list("abcdef")
            await consumer.commit()
        group = fake.groups.groups["billing"]
        assert {partition: offset for partition, (offset, _) in group.committed.items()} == {A: 3, B: 3}
        assert len(fake.requests_of(LEAVE_GROUP)) == 1
        fill(fake.topics["orders"].logs[1], "g")
        async with Consumer(settings(fake)) as consumer:
            consumer.subscribe(["orders"])
            assert await take(consumer, 1) == ["g"]

    run(scenario)


def test_an_iteration_hands_out_records_that_came_with_the_first_assignment() -> None:
    async def scenario(fake: FakeCluster) -> None:
        async with Consumer(settings(fake)) as consumer:
            consumer.subscribe(["orders"])
            found = [(await anext(consumer)).value for _ in range(4)]
            assert len(set(found)) == 4
            await consumer.commit()
        committed = fake.groups.groups["billing"].committed
        assert sum(offset for offset, _ in committed.values()) == 4

    run(scenario)


def test_offsets_are_committed_before_partitions_are_revoked() -> None:
    async def scenario(fake: FakeCluster) -> None:
        listener = Listener()
        async with Consumer(settings(fake, partition_assignment_strategy="range")) as consumer:
            consumer.subscribe(["orders"], listener)
            await take(consumer, 6)
            fake.script(HEARTBEAT, lambda broker, request: HeartbeatResponse(error_code=27))
            while len(listener.callbacks) < 3:
                await consumer.poll(50)
        assert listener.callbacks[:3] == [("assigned", [A, B]), ("revoked", [A, B]), ("assigned", [A, B])]
        order = [request.api for _, request in fake.requests if request.api in (JOIN_GROUP, OFFSET_COMMIT)]
        # Closing may add another commit if the consumer had time to read again.
        assert order[:4] == [JOIN_GROUP, JOIN_GROUP, OFFSET_COMMIT, JOIN_GROUP]

    run(scenario)


def test_an_unknown_member_gets_the_lost_callback_and_rejoins() -> None:
    async def scenario(fake: FakeCluster) -> None:
        listener = Listener()
        async with Consumer(settings(fake)) as consumer:
            consumer.subscribe(["orders"], listener)
            await take(consumer, 6)
            fake.script(HEARTBEAT, lambda broker, request: HeartbeatResponse(error_code=25))
            while len(listener.callbacks) < 3:
                await consumer.poll(50)
        assert listener.callbacks[:3] == [("assigned", [A, B]), ("lost", [A, B]), ("assigned", [A, B])]

    run(scenario)


def test_a_listener_may_seek_and_its_exceptions_propagate_from_poll() -> None:
    async def scenario(fake: FakeCluster) -> None:
        class Seeks(RebalanceListener):
            def on_partitions_assigned(self, partitions: list[TopicPartition]) -> None:
                consumer.seek(A, 2)
                consumer.seek(B, 3)
                raise ValueError("the user's")

        consumer = Consumer(settings(fake))
        async with consumer:
            consumer.subscribe(["orders"], Seeks())
            with pytest.raises(ValueError, match="the user's"):
                await consumer.poll(5000)
            assert await take(consumer, 1) == ["c"]

    run(scenario)


def test_offsets_are_committed_manually_and_read_back() -> None:
    async def scenario(fake: FakeCluster) -> None:
        fake.script(OFFSET_COMMIT, InjectedFault.CLOSE)
        async with Consumer(settings(fake, enable_auto_commit=False)) as consumer:
            consumer.assign([A])
            await consumer.commit({A: 2, B: OffsetAndMetadata(1, "note")})
            assert await consumer.committed([A, B]) == {A: OffsetAndMetadata(2), B: OffsetAndMetadata(1, "note")}
            reported: asyncio.Future[KafkaError | None] = asyncio.get_running_loop().create_future()
            consumer.commit_async({A: 3}, lambda offsets, error: reported.set_result(error))
            assert await reported is None
            assert await consumer.committed([TopicPartition("orders", 7)]) == {TopicPartition("orders", 7): None}

    run(scenario)


def test_a_manual_assignment_with_a_group_starts_at_the_committed_offsets() -> None:
    async def scenario(fake: FakeCluster) -> None:
        async with Consumer(settings(fake)) as consumer:
            await consumer.commit({A: 2})
            fake.script(OFFSET_FETCH, InjectedFault.CLOSE)
            consumer.assign([A, B])
            assert sorted(await take(consumer, 4)) == ["c", "d", "e", "f"]

    run(scenario)


def test_uncommitted_records_can_be_reread_from_the_committed_offsets() -> None:
    async def scenario(fake: FakeCluster) -> None:
        async with Consumer(settings(fake, enable_auto_commit=False)) as consumer:
            consumer.assign([A])
            assert await take(consumer, 3) == ["a", "b", "c"]
            assert {partition: each.offset for partition, each in consumer.consumed().items()} == {A: 3}
            await consumer.commit({A: 1})
            consumer.seek_to_committed()
            assert await take(consumer, 2) == ["b", "c"]

    run(scenario)


def test_poll_raises_if_the_group_rejects_the_member() -> None:
    async def scenario(fake: FakeCluster) -> None:
        fake.script(JOIN_GROUP, lambda broker, request: JoinGroupResponse(error_code=30, protocol_name=None))
        async with Consumer(settings(fake)) as consumer:
            consumer.subscribe(["orders"])
            with pytest.raises(KafkaError) as refusal:
                await consumer.poll(5000)
        assert refusal.value.code is ErrorCode.GROUP_AUTHORIZATION_FAILED

    run(scenario)


def test_a_blocked_poll_can_be_woken() -> None:
    async def scenario(fake: FakeCluster) -> None:
        async with Consumer(settings(fake)) as consumer:
            consumer.subscribe(["orders"])
            await take(consumer, 6)
            polling = asyncio.create_task(consumer.poll(60_000))
            await asyncio.sleep(0)
            consumer.wakeup()
            assert await polling == []

    run(scenario)


def test_group_operations_are_rejected_without_a_group_id() -> None:
    async def scenario(fake: FakeCluster) -> None:
        async with Consumer(bootstrap_servers=fake.bootstrap_servers) as consumer:
            with pytest.raises(ConfigError, match=r"group\.id"):
                consumer.subscribe(["orders"])
            with pytest.raises(KafkaError, match="INVALID_GROUP_ID"):
                await consumer.commit({A: 1})

    run(scenario)


def test_the_lag_leaves_out_a_partition_without_a_leader_and_counts_what_was_deleted_unread() -> None:
    async def scenario(fake: FakeCluster) -> None:
        async with Admin(bootstrap_servers=fake.bootstrap_servers) as admin:
            await admin.alter_group_offsets("billing", dict.fromkeys((A, B), OffsetAndMetadata(0)))
            first, second = fake.topics["orders"].logs
            first.start, second.leader = 2, -1
            # Retries until the call's own deadline would exceed this one.
            async with asyncio.timeout(60):
                lags = await admin.group_lag("billing", timeout_ms=600_000)
            assert [(each.lag, each.deleted_unread) for each in lags] == [(3, 2), (None, 0)]

    run(scenario)


def test_groups_are_listed_described_and_deleted() -> None:
    async def scenario(fake: FakeCluster) -> None:
        async with Admin(bootstrap_servers=fake.bootstrap_servers) as admin:
            async with Consumer(settings(fake)) as consumer:
                consumer.subscribe(["orders"])
                await take(consumer, 6)
                await consumer.commit({A: 1})
                (listed,) = await admin.list_groups()
                assert (listed.group_id, listed.state) == ("billing", "Stable")
                described = (await admin.describe_groups(["billing", "absent"]))["billing"]
                assert isinstance(described, GroupDescription)
                assert [(each.host, each.assignment) for each in described.members] == [("10.0.0.1", frozenset({A, B}))]
                assert [(each.partition, each.lag) for each in await admin.group_lag("billing")] == [(A, 2), (B, None)]
                refused = (await admin.delete_groups(["billing"]))["billing"]
                assert refused is not None
                assert refused.code is ErrorCode.NON_EMPTY_GROUP
            assert await admin.alter_group_offsets("billing", {B: OffsetAndMetadata(2)}) == {B: None}
            assert (await admin.list_group_offsets("billing"))[B].offset == 2
            assert await admin.delete_groups(["billing"]) == {"billing": None}

    run(scenario)


def test_an_exception_in_the_block_does_not_commit_the_record_in_hand() -> None:
    async def scenario(fake: FakeCluster) -> None:
        with suppress(ZeroDivisionError):
            async with Consumer(settings(fake)) as consumer:
                consumer.assign([A])
                async for record in consumer:
                    if record.offset == 1:
                        raise ZeroDivisionError
        async with Consumer(settings(fake)) as consumer:
            consumer.assign([A])
            assert await consumer.position(A) == 1

    run(scenario)


def test_pausing_does_not_commit_a_record_whose_processing_then_fails() -> None:
    async def scenario(fake: FakeCluster) -> None:
        with suppress(ZeroDivisionError):
            async with Consumer(settings(fake)) as consumer:
                consumer.assign([A])
                async for record in consumer:
                    if record.offset == 1:
                        consumer.pause(A)
                        raise ZeroDivisionError
        async with Consumer(settings(fake)) as consumer:
            consumer.assign([A])
            assert await consumer.position(A) == 1

    run(scenario)


@pytest.mark.parametrize("offsets", [(1, 2), (2, 1)], ids=["forwards", "after a seek back"])
@pytest.mark.parametrize("is_retried", [False, True])
def test_an_earlier_commit_does_not_overwrite_a_later_one(offsets, is_retried) -> None:
    async def scenario(fake: FakeCluster) -> None:
        async with Consumer(settings(fake, enable_auto_commit=False)) as consumer:
            await consumer.commit({A: 0})
            reported, is_refused, may_retry = asyncio.Future(), asyncio.Event(), asyncio.Event()
            if is_retried:

                async def back_off(_delay_ms) -> None:
                    is_refused.set()
                    await may_retry.wait()

                consumer._cluster.clock.sleep_ms = back_off
                fake.script(OFFSET_COMMIT, InjectedFault.CLOSE)
            consumer.commit_async({A: offsets[0], B: 3}, lambda _, error: reported.set_result(error))
            if is_retried:
                await is_refused.wait()
            await consumer.commit({A: offsets[1]})
            may_retry.set()
            assert await reported is None
            assert await consumer.committed([A, B]) == {A: OffsetAndMetadata(offsets[1]), B: OffsetAndMetadata(3)}

    run(scenario)


def test_an_automatic_commit_does_not_overwrite_a_later_manual_one() -> None:
    async def scenario(fake: FakeCluster) -> None:
        async with Consumer(settings(fake, auto_commit_interval_ms=0)) as consumer:
            consumer.assign([A])
            await consumer.poll(5000, max_records=1)
            await consumer._commits.wait(consumer._cluster.deadline())
            await consumer.poll(5000, max_records=1)
            await consumer.commit()
            await consumer._commits.wait(consumer._cluster.deadline())
            assert (await consumer.committed([A]))[A].offset == 2

    run(scenario)


class SlowListener(RebalanceListener):
    """Each method waits for `may_end`. Reading starts at offset 2."""

    def __init__(self, consumer: Consumer) -> None:
        self.consumer = consumer
        self.has_begun, self.may_end = asyncio.Event(), asyncio.Event()
        self.ended: list[str] = []

    async def on_partitions_assigned(self, partitions: list[TopicPartition]) -> None:
        await self._wait("assigned")
        for partition in partitions:
            self.consumer.seek(partition, 2)

    async def on_partitions_revoked(self, partitions: list[TopicPartition]) -> None:
        await self._wait("revoked")

    async def _wait(self, name: str) -> None:
        self.has_begun.set()
        await self.may_end.wait()
        self.ended.append(name)

    async def cancel_poll(self, times: int = 1) -> None:
        """Cancel a poll while it runs a method."""
        self.has_begun.clear()
        self.may_end.clear()
        poll = asyncio.create_task(self.consumer.poll(20_000))
        await self.has_begun.wait()
        for _ in range(times):
            poll.cancel()
            await asyncio.wait([poll], timeout=0.01)
        self.may_end.set()
        await asyncio.wait([poll])
        assert poll.cancelled()


def test_a_cancelled_poll_lets_the_listener_finish() -> None:
    async def scenario(fake: FakeCluster) -> None:
        fake.add_topic("other")
        async with Consumer(settings(fake, auto_offset_reset="latest")) as consumer:
            listener = SlowListener(consumer)
            consumer.subscribe(["orders"], listener)
            await listener.cancel_poll()
            assert listener.ended == ["assigned"]
            assert sorted(await take(consumer, 2)) == ["c", "f"]
            consumer.subscribe(["other"], listener)
            await listener.cancel_poll()
            assert listener.ended == ["assigned", "revoked"]

    run(scenario)


def test_repeated_cancellations_end_the_poll_and_not_the_listener() -> None:
    async def scenario(fake: FakeCluster) -> None:
        async with Consumer(settings(fake)) as consumer:
            listener = SlowListener(consumer)
            consumer.subscribe(["orders"], listener)
            await listener.cancel_poll(times=2)
            assert sorted(await take(consumer, 2)) == ["c", "f"]
            assert listener.ended == ["assigned"]

    run(scenario)


@pytest.mark.parametrize("leave", [Consumer.close, Consumer.unsubscribe])
def test_a_background_commit_of_the_listener_precedes_leaving_the_group(leave) -> None:
    async def scenario(fake: FakeCluster) -> None:
        class Commits(RebalanceListener):
            def on_partitions_revoked(self, partitions: list[TopicPartition]) -> None:
                consumer.commit_async()

        async with Consumer(settings(fake, enable_auto_commit=False)) as consumer:
            consumer.subscribe(["orders"], Commits())
            await take(consumer, 6)
            assert await consumer.poll() == []
            await leave(consumer)
            committed = fake.groups.groups["billing"].committed
            assert {partition: offset for partition, (offset, _) in committed.items()} == {A: 3, B: 3}

    run(scenario)


def test_without_a_committed_offset_records_are_reread_from_where_reading_began() -> None:
    async def scenario(fake: FakeCluster) -> None:
        async with Consumer(settings(fake, enable_auto_commit=False, auto_offset_reset="latest")) as consumer:
            consumer.assign([A, B])
            assert [await consumer.position(each) for each in (A, B)] == [3, 3]
            fill(fake.topics["orders"].logs[0], "g", "h")
            assert await take(consumer, 2) == ["g", "h"]
            fill(fake.topics["orders"].logs[1], "i")
            consumer.seek_to_committed()
            assert [await consumer.position(each) for each in (A, B)] == [3, 3]

    run(scenario)
