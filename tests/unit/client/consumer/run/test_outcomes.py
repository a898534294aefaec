"""What `run` and `run_batches` make of bad records and outages, and what their health says meanwhile."""

import asyncio
from contextlib import asynccontextmanager, suppress
from random import Random

import pytest

from client import BadRecord, KafkaError, RebalanceListener, RetryLater, SchemaRegistryError
from client.replay_headers import headers_for_group
from cluster.errors import ErrorCode
from cluster.records.record import NewRecord, build_batch, build_empty_batch
from cluster.wire.messages.groups import SYNC_GROUP, SyncGroupResponse
from tests.unit.client.consumer.rig import A, B
from tests.unit.client.consumer.run.rig import QUIET, block_loop, new_consumer, run, until

pytestmark = pytest.mark.long

SLOW_RETRIES = {"retry_backoff_ms": 500, "retry_backoff_max_ms": 1000}
#: The longest backoff, and the next commit.
RECOVERY_S = 17


class Shop:
    """Each record's value is its number. The handler fails for the numbers in `bad`, and while there is an `outage`."""

    def __init__(self, fake, method):
        self.fake, self.method = fake, method
        del fake.topics["orders"]
        self.topic, self.dead_log = fake.add_topic("orders", 2), fake.add_topic("dead").logs[0]
        self.written, self.handled, self.calls = 0, [], 0
        self.bad, self.bad_error, self.outage, self.registry_error = set(), LookupError, None, None
        self.before_s, self.after_s = 0.005, 0
        #: Returns the factor of both times for one call.
        self.spread = lambda: 1

    def write(self, count, *, key=None, is_bad=False):
        numbers, self.written = range(self.written, self.written + count), self.written + count
        self.bad.update(numbers if is_bad else ())
        for partition in (0, 1):
            if own := [number for number in numbers if partition == (0 if key else number % 2)]:
                records = [NewRecord(key or b"%d" % number, b"%d" % number, 1) for number in own]
                self.topic.logs[partition].append(build_batch(records))

    @property
    def dead(self):
        return sorted(int(value) for _, value in self.dead_log.records())

    @property
    def is_settled(self):
        """Whether each record is handled or dead, and the consumer has nothing left to do or to report."""
        health = self.consumer.health()
        lags = [each.lag for each in health.partitions.values()]
        return ({*self.handled, *self.dead}, lags, health.trouble) == ({*range(self.written)}, [0, 0], None)

    def deserialize(self, value):
        if self.registry_error is not None:
            raise self.registry_error()
        return int(value)

    async def handle(self, given):
        numbers = [record.value for record in given] if self.method == "run_batches" else [given.value]
        self.calls += 1
        await asyncio.sleep(self.before_s * self.spread())
        if self.outage is not None:
            raise self.outage("the database is down")
        if self.bad.intersection(numbers):
            raise self.bad_error("no such customer")
        await asyncio.sleep(self.after_s * self.spread())
        self.handled += numbers

    @asynccontextmanager
    async def working(self, settings=(), listener=None, **options):
        async with new_consumer(self.fake, value_deserializer=self.deserialize, **QUIET | dict(settings)) as consumer:
            self.consumer = consumer
            consumer.assign([A, B]) if listener is None else consumer.subscribe("orders", listener)
            work = getattr(consumer, self.method)(self.handle, **{"dead_letter_topic": "dead"} | options)
            self.task = asyncio.create_task(work)
            try:
                yield consumer
            finally:
                consumer.stop()
                await self.task

    async def troubles(self, time_s):
        """Return the set of the answers to whether there is trouble, twice a second."""
        seen = set()
        for _ in range(2 * time_s):
            await asyncio.sleep(0.5)
            seen.add(self.consumer.trouble is not None)
        return seen


@pytest.fixture(params=["run", "run_batches"])
def in_shop(request):
    return lambda scenario: run(lambda fake: scenario(Shop(fake, request.param)))


def in_task_group(error):
    return lambda text: ExceptionGroup("tasks", [error(text)])


@pytest.mark.parametrize("error", [BadRecord, in_task_group(BadRecord)])
def test_bad_records_are_dead_letters_at_once_and_without_limit(in_shop, error):
    async def scenario(shop):
        shop.bad_error = error
        shop.write(30, key=b"k", is_bad=True), shop.write(5, key=b"k")
        async with shop.working() as consumer:
            assert await shop.troubles(2) == {False}
            health = consumer.health()
            assert (shop.dead, shop.handled, shop.is_settled) == ([*range(30)], [*range(30, 35)], True)
            retried_records = 35 if shop.method == "run_batches" else 0
            assert (health.handled_records, health.retried_records, health.dead_records) == (5, retried_records, 30)

    in_shop(scenario)


@pytest.mark.parametrize("error", [ValueError, lambda: SchemaRegistryError("no such schema", 404, 40403)])
def test_records_that_cannot_be_decoded_are_bad(in_shop, error):
    async def scenario(shop):
        shop.registry_error = error
        shop.write(30)
        async with shop.working():
            await asyncio.sleep(2)
            assert (len(shop.dead), shop.calls, shop.is_settled) == (30, 0, True)

    in_shop(scenario)


def test_a_bad_record_ends_a_run_without_a_dead_letter_topic_and_is_not_committed(in_shop):
    async def scenario(shop):
        shop.bad_error = BadRecord
        shop.write(7, key=b"k"), shop.write(1, key=b"k", is_bad=True), shop.write(7, key=b"k")
        with pytest.raises(BadRecord, match="orders/0 at offset 7 after 1 attempt"):
            async with shop.working(dead_letter_topic=None):
                await asyncio.sleep(2)
        assert (shop.handled, shop.fake.groups.groups["billing"].committed[A]) == ([*range(7)], (7, ""))

    in_shop(scenario)


@pytest.mark.parametrize("dead_letter_topic", ["dead", None])
@pytest.mark.parametrize(
    ("outage", "registry_error"),
    [
        (RetryLater, None),
        (in_task_group(RetryLater), None),
        (lambda text: ExceptionGroup("tasks", [OSError(text), RetryLater(text)]), None),
        (None, lambda: SchemaRegistryError("does not respond")),
        (None, lambda: SchemaRegistryError("a proxy has no backend", 404)),
        (None, ConnectionRefusedError),
    ],
)
def test_a_known_outage_is_trouble_and_makes_no_dead_letter(in_shop, outage, registry_error, dead_letter_topic):
    async def scenario(shop):
        shop.outage, shop.registry_error = outage, registry_error
        shop.write(20)
        async with shop.working(dead_letter_topic=dead_letter_topic) as consumer:
            assert await shop.troubles(29) == {False}
            await asyncio.sleep(3)
            assert await shop.troubles(10) == {True}
            shop.outage = shop.registry_error = None
            await asyncio.sleep(RECOVERY_S)
            assert (shop.dead, shop.is_settled, consumer.health().retried_records) == ([], True, 20)

    in_shop(scenario)


def test_an_outage_is_trouble_although_other_records_succeed_without_the_dependency(in_shop):
    async def scenario(shop):
        async def troubles_beside_successes(time_s):
            seen = set()
            for _ in range(time_s):
                shop.write(2)
                seen |= await shop.troubles(1)
            return seen

        shop.bad_error = RetryLater
        shop.write(1, key=b"needs the database", is_bad=True)
        async with shop.working():
            await asyncio.sleep(1)
            assert await troubles_beside_successes(25) == {False}
            await troubles_beside_successes(7)
            assert (await troubles_beside_successes(10), len(shop.handled) > 60) == ({True}, True)
            shop.bad.clear()
            await asyncio.sleep(RECOVERY_S)
            assert (shop.dead, shop.is_settled) == ([], True)

    in_shop(scenario)


@pytest.mark.parametrize("outage", [RetryLater, OSError])
@pytest.mark.parametrize("has_relapse", [False, True])
def test_working_off_the_records_that_have_failed_in_a_long_outage_is_no_trouble(outage, has_relapse):
    async def scenario(fake):
        shop = Shop(fake, "run")
        shop.outage, shop.after_s = outage, 1
        shop.write(100)
        async with shop.working(concurrency=2):
            await asyncio.sleep(40)
            shop.outage = None
            await until(lambda: shop.handled)
            if has_relapse:
                shop.outage = outage
                await asyncio.sleep(30)
                shop.outage, handled_count = None, len(shop.handled)
                await until(lambda: len(shop.handled) > handled_count)
            await asyncio.sleep(RECOVERY_S)
            assert (await shop.troubles(45), shop.is_settled) == ({False}, True)

    run(scenario)


@pytest.mark.parametrize("hangs", [False, True])
def test_a_record_that_stays_unfinished_after_an_outage_is_trouble_again(hangs):
    async def scenario(fake):
        async def handle(record):
            if hangs and record.value == 0 and shop.outage is None:
                await asyncio.sleep(100)
            await Shop.handle(shop, record)

        shop = Shop(fake, "run")
        shop.handle, shop.outage, shop.bad_error = handle, RetryLater, RetryLater
        shop.write(1, is_bad=True), shop.write(9)
        async with shop.working({"max_poll_interval_ms": 50_000}):
            await asyncio.sleep(40)
            shop.outage = None
            for second in range(70):
                shop.write(1)
                assert await shop.troubles(1) == {True} or second < (60 if hangs else 21)

    run(scenario)


def test_waiting_uses_up_no_retries_and_is_no_busy_loop(in_shop):
    async def scenario(shop):
        shop.outage, shop.before_s = RetryLater, 0
        shop.write(1, is_bad=True)
        async with shop.working(backoff_ms=0):
            await asyncio.sleep(2.05)
            shop.outage, waits = None, shop.calls
            await asyncio.sleep(1)
            assert (waits in range(15, 23), shop.calls - waits, shop.dead) == (True, 6, [0])

    in_shop(scenario)


def unknown_client_error():
    error = RuntimeError("all connection attempts failed")
    error.__cause__ = ConnectionRefusedError()
    return error


@pytest.mark.parametrize("cause", ["database", "own deserializer"])
def test_an_unexplained_outage_makes_ten_dead_letters_and_ends_by_itself(in_shop, cause, caplog):
    async def scenario(shop):
        shop.outage, shop.registry_error = OSError, None if cause == "database" else unknown_client_error
        shop.write(200)
        async with shop.working() as consumer:
            await asyncio.sleep(45)
            assert await shop.troubles(20) == {True}
            assert "raise BadRecord" in str(consumer.trouble)
            shop.outage = shop.registry_error = None
            calls = shop.calls
            await asyncio.sleep(RECOVERY_S)
            assert (len(shop.dead), len(shop.handled), shop.is_settled) == (10, 190, True)
            assert shop.calls - calls <= (190 if shop.method == "run" else 2)

    in_shop(scenario)
    assert "run() is stuck (0 records handled, 10 dead letters so far)" in caplog.text


@pytest.mark.parametrize(("before_s", "after_s"), [(0, 0.05), (0.05, 0)])
def test_the_successes_that_are_in_flight_when_an_outage_begins_allow_no_more_dead_letters(in_shop, before_s, after_s):
    async def scenario(shop):
        shop.before_s, shop.after_s = before_s, after_s
        async with shop.working():
            shop.write(50)
            while not shop.calls:  # noqa: ASYNC110
                await asyncio.sleep(0.01)
            shop.outage = OSError
            shop.write(150)
            await asyncio.sleep(30)
            assert len(shop.dead) == 10

    in_shop(scenario)


@pytest.mark.parametrize("seed", range(6))
def test_the_records_that_are_in_flight_when_an_outage_begins_count_although_later_ones_have_overtaken_them(seed):
    async def scenario(fake):
        shop, rng = Shop(fake, "run"), Random(seed)
        shop.before_s, shop.spread = rng.choice((0.1, 1, 3)), rng.random
        async with shop.working():
            for _ in range(bursts := rng.choice((1, 4))):
                await asyncio.sleep(shop.before_s / 10)
                shop.write(100 // bursts)
            await until(lambda: len(shop.handled) >= 20)
            shop.outage = OSError
            await asyncio.sleep(30)
            assert len(shop.dead) == 10

    run(scenario)


@pytest.mark.parametrize("seed", range(12))
def test_the_attempts_that_fail_after_an_outage_has_ended_make_no_dead_letter(seed):
    async def scenario(fake):
        async def time_out(record):
            if is_down:
                await asyncio.sleep(rng.uniform(1, 3))
                raise TimeoutError
            shop.handled.append(record.value)

        shop, rng, is_down = Shop(fake, "run"), Random(seed), True
        shop.handle, retries = time_out, rng.choice((0, 1, 5))
        shop.write(60)
        async with shop.working(retries=retries):
            await asyncio.sleep(2 * (retries + 1) + rng.choice((0, 1, 10)))
            is_down = False
            shop.write(60)
            await asyncio.sleep(RECOVERY_S)
            assert (len(shop.dead) <= 10, shop.is_settled) == (True, True)

    run(scenario)


@pytest.mark.parametrize("retries", [0, 5])
def test_an_outage_on_a_slow_topic_is_trouble_once_records_are_held(in_shop, retries):
    async def scenario(shop):
        shop.outage = OSError
        async with shop.working(retries=retries):
            for number in range(18):
                shop.write(1)
                assert await shop.troubles(6) == {number > 15} or number in (14, 15)
            shop.outage = None
            await asyncio.sleep(RECOVERY_S)
            assert (shop.dead, shop.is_settled) == ([*range(10)], True)

    in_shop(scenario)


def test_restarts_during_an_outage_make_no_further_dead_letters_and_a_success_clears_the_count(in_shop):
    async def scenario(shop):
        shop.outage = OSError
        shop.write(6)
        for letter_count in (6, 10, 10):
            async with shop.working():
                await asyncio.sleep(8)
                assert len(shop.dead) == letter_count
            shop.write(6)
        shop.outage = None
        async with shop.working():
            await asyncio.sleep(2)
        assert {metadata for _, metadata in shop.fake.groups.groups["billing"].committed.values()} == {""}

    in_shop(scenario)


def test_the_oldest_records_are_given_up_so_that_a_restart_does_not_handle_them_as_well(in_shop):
    async def scenario(shop):
        shop.outage = OSError
        shop.write(100)
        async with shop.working():
            await asyncio.sleep(8)
        shop.outage = None
        async with shop.working():
            await asyncio.sleep(3)
        assert (len(shop.dead), sorted(shop.dead + shop.handled)) == (10, [*range(100)])

    in_shop(scenario)


def test_the_count_is_committed_at_once_for_a_process_that_is_killed(in_shop):
    async def scenario(shop):
        shop.outage = OSError
        shop.write(20)
        async with shop.working({"auto_commit_interval_ms": 100_000}):
            await asyncio.sleep(6)
            assert shop.fake.groups.groups["billing"].committed[B][1] == "blumfeld.dead_letters_in_a_row=10"

    in_shop(scenario)


@pytest.mark.parametrize("bad", [range(0, 400, 10), range(0, 400, 3), range(100, 140), range(25)])
def test_the_bad_records_of_a_backlog_become_dead_letters_ten_for_each_further_success(in_shop, bad):
    async def scenario(shop):
        shop.bad, shop.spread = set(bad), Random(len(bad)).random
        shop.write(400)
        async with shop.working():
            await asyncio.sleep(20)
            assert len(shop.dead) == 10
            for _ in range(len(bad) // 10):
                shop.write(1)
                await asyncio.sleep(2)
            assert (shop.dead, shop.is_settled) == ([*bad], True)

    in_shop(scenario)


@pytest.mark.parametrize("seed", [0, 20])
def test_bad_records_that_fail_after_all_good_ones_of_a_full_window_do_not_stop_its_partition(seed):
    async def scenario(fake):
        async def handle(record):
            if record.value in shop.bad:
                await asyncio.sleep(1)
            await Shop.handle(shop, record)

        shop = Shop(fake, "run")
        shop.handle = handle
        shop.write(2, key=b"k", is_bad=True)
        for number in range(40):
            shop.write(1, key=b"bad %d" % number, is_bad=True), shop.write(1, key=b"good")
        shop.write(200, key=b"good")
        async with shop.working({"acknowledgement_window_records": 100}) as consumer:
            consumer._cluster.rng.random = Random(seed).random
            await asyncio.sleep(60)
            assert len(shop.handled) == shop.written - len(shop.bad)

    run(scenario)


@pytest.mark.parametrize("seed", [0, 1, 2, 17, 24, 27, 30])
def test_no_mix_of_good_and_bad_records_stops_a_backlog(seed):
    async def scenario(fake):
        async def handle(record):
            if record.value in shop.bad:
                await asyncio.sleep(failure_s)
            await Shop.handle(shop, record)

        shop, rng = Shop(fake, "run"), Random(seed)
        key_count, bad_share, failure_s = rng.choice((5, 50, 10**6)), rng.choice((0.2, 0.5)), rng.choice((0, 0.3, 0.3))
        shop.handle, shop.spread = handle, rng.random
        for number in range(300):
            shop.write(1, key=b"%d" % rng.randrange(key_count), is_bad=number < 200 and rng.random() < bad_share)
        async with shop.working({"acknowledgement_window_records": 100}, retries=1):
            await until(lambda: shop.consumer.health().handled_records == 300 - len(shop.bad))

    run(scenario)


def test_a_dependency_that_comes_back_for_one_record_costs_only_ten_more(in_shop):
    async def scenario(shop):
        shop.bad_error = OSError
        shop.write(100, is_bad=True)
        async with shop.working():
            await asyncio.sleep(10)
            shop.write(1)
            await asyncio.sleep(30)
            assert (len(shop.dead), shop.handled) == (20, [100])

    in_shop(scenario)


def test_held_bad_records_become_dead_letters_once_good_ones_arrive(in_shop):
    async def scenario(shop):
        shop.write(25, is_bad=True)
        async with shop.working() as consumer:
            await asyncio.sleep(45)
            assert (len(shop.dead), consumer.trouble is None) == (10, False)
            for _ in range(10):
                shop.write(1)
                await asyncio.sleep(1)
            await asyncio.sleep(2)
            assert (shop.dead, shop.is_settled) == ([*range(25)], True)

    in_shop(scenario)


def test_held_records_that_fail_slowly_leave_a_turn_to_good_ones(in_shop):
    async def scenario(shop):
        shop.before_s = 1
        shop.write(16, is_bad=True)
        async with shop.working(retries=0, backoff_max_ms=100, **{"concurrency": 1} if shop.method == "run" else {}):
            await asyncio.sleep(40)
            shop.write(1)
            await asyncio.sleep(40)
            assert (shop.dead, shop.is_settled) == ([*range(16)], True)

    in_shop(scenario)


def test_more_than_ten_failing_records_of_one_key_stop_it_until_the_limit_is_raised(in_shop):
    """Nothing tells them from an outage, and no later record of that key may pass them."""

    async def scenario(shop):
        shop.write(12, key=b"k", is_bad=True), shop.write(3, key=b"k")
        async with shop.working(retries=0) as consumer:
            await asyncio.sleep(40)
            assert (shop.dead, shop.handled) == ([*range(10)], [])
            assert "orders/0 at offset 10: LookupError: no such customer" in str(consumer.trouble)
        async with shop.working(retries=0, dead_letters_in_a_row=20):
            await asyncio.sleep(2)
            assert (shop.dead, shop.is_settled) == ([*range(12)], True)

    in_shop(scenario)


def test_one_bad_record_on_a_quiet_topic_is_no_trouble(in_shop):
    async def scenario(shop):
        shop.write(1, is_bad=True)
        async with shop.working():
            assert (await shop.troubles(40), shop.dead) == ({False}, [0])

    in_shop(scenario)


@pytest.mark.parametrize("failure_count", [1, 3])
def test_a_short_outage_of_a_slow_handler_is_no_trouble(in_shop, failure_count):
    async def scenario(shop):
        shop.outage, shop.after_s = OSError, 20
        shop.write(1)
        async with shop.working():
            await until(lambda: shop.calls == failure_count)
            await asyncio.sleep(2 * shop.before_s)
            shop.outage = None
            assert (await shop.troubles(22), shop.handled) == ({False}, [0])

    in_shop(scenario)


def test_a_steady_flow_of_dead_letters_is_progress(in_shop):
    async def scenario(shop):
        shop.registry_error = ValueError
        async with shop.working() as consumer:
            for _ in range(40):
                shop.write(1)
                assert await shop.troubles(1) == {False}
            assert consumer.health().dead_records == 40

    in_shop(scenario)


def test_a_stuck_partition_is_trouble_beside_one_that_works_and_needs_no_restart(in_shop):
    async def scenario(shop):
        shop.bad_error = RetryLater
        shop.write(1, is_bad=True)
        async with shop.working() as consumer:
            for _ in range(35):
                await asyncio.sleep(1)
                shop.write(2)
            health = consumer.health()
            assert (health.partitions[A].stuck_ms > 30_000, health.partitions[B].stuck_ms < 7000) == (True, True)
            assert (health.trouble.subject, health.is_live) == ("orders/0", True)

    in_shop(scenario)


def test_a_long_backlog_of_several_partitions_is_no_trouble(in_shop):
    async def scenario(shop):
        shop.before_s, batches = 1, shop.method == "run_batches"
        shop.write(1200)
        options = {"max_records": 10} if batches else {"concurrency": 8}
        async with shop.working({"max_poll_records": 20 if batches else 500}, **options):
            assert (await shop.troubles(70), len(shop.handled) < 1200) == ({False}, True)

    in_shop(scenario)


def test_rare_automatic_commits_are_no_trouble(in_shop):
    async def scenario(shop):
        async with shop.working({"auto_commit_interval_ms": 100_000}):
            shop.write(10)
            assert await shop.troubles(40) == {False}

    in_shop(scenario)


@pytest.mark.parametrize(("options", "is_trouble"), [({}, True), ({"stall_ms": 50_000}, False)])
def test_a_handler_that_hangs_is_trouble_after_stall_ms(in_shop, options, is_trouble):
    async def scenario(shop):
        shop.before_s = 40
        async with shop.working(**options):
            assert await shop.troubles(35) == {False}
            shop.write(1)
            assert await shop.troubles(29) == {False}
            await asyncio.sleep(4)
            assert await shop.troubles(6) == {is_trouble}
            await asyncio.sleep(8)
            assert shop.is_settled

    in_shop(scenario)


@pytest.mark.parametrize("method", ["on_partitions_assigned", "on_partitions_revoked"])
def test_a_listener_that_hangs_is_trouble_after_stall_ms(in_shop, method):
    async def scenario(shop):
        listener, released = RebalanceListener(), asyncio.Event()
        setattr(listener, method, lambda _partitions: released.wait())
        async with shop.working(listener=listener) as consumer:
            await asyncio.sleep(2)
            consumer.subscribe(["orders", shop.fake.add_topic("returns").name], listener)
            await asyncio.sleep(2)
            shop.write(2)
            seen = await shop.troubles(24), await shop.troubles(8), await shop.troubles(5)
            released.set()
            assert seen == ({False}, {False, True}, {True})
            await until(lambda: len(shop.handled) == 2)
            await asyncio.sleep(7)
            assert consumer.trouble is None

    in_shop(scenario)


def test_a_listener_that_hangs_is_also_trouble_while_the_lag_is_unknown(in_shop):
    """Partitions with full buffers are not fetched, so no missing response shows the broker that is down."""

    async def scenario(shop):
        listener, released = RebalanceListener(), asyncio.Event()
        listener.on_partitions_assigned = lambda _partitions: released.wait()
        shop.write(2)
        async with shop.working({"max_partition_fetch_bytes": 1} | SLOW_RETRIES, listener) as consumer:
            await asyncio.sleep(3)
            coordinator_id = consumer._commits.coordinator.node_id
            broker = next(each for node_id, each in shop.fake.brokers.items() if node_id != coordinator_id)
            await broker.stop()
            await asyncio.sleep(29)
            seen = await shop.troubles(10)
            await broker.start()
            released.set()
        assert seen == {True}

    in_shop(scenario)


def test_a_stall_adds_up_over_rebalances():
    async def scenario(fake):
        shop = Shop(fake, "run")
        shop.outage = RetryLater
        fake.add_topic("returns")
        shop.write(2)
        async with shop.working(listener=RebalanceListener()) as consumer:
            seen = []
            for topics in [["orders", "returns"], ["orders"]] * 4:
                seen.append(await shop.troubles(7))
                consumer.subscribe(topics)
            assert seen == [{False}] * 4 + [{False, True}] + [{True}] * 3
            assert fake.groups.groups["billing"].generation >= 8

    run(scenario)


@pytest.mark.parametrize("dead_letter_topic", [None, "missing"])
def test_a_run_that_is_started_again_after_each_failure_is_trouble(in_shop, dead_letter_topic):
    async def scenario(shop):
        async def keep_running():
            while not consumer.is_stopped:
                with suppress(BadRecord, KafkaError):
                    await getattr(consumer, shop.method)(shop.handle, dead_letter_topic=dead_letter_topic)

        shop.before_s, shop.outage = 25, BadRecord
        shop.write(1)
        async with new_consumer(shop.fake, allow_auto_create_topics=False, **QUIET | SLOW_RETRIES) as consumer:
            shop.consumer = consumer
            consumer.subscribe("orders")
            task = asyncio.create_task(keep_running())
            await asyncio.sleep(32)
            seen = await shop.troubles(45)
            shop.before_s, shop.outage = 0, None
            shop.fake.add_topic("missing")
            await until(lambda: shop.handled)
            await asyncio.sleep(7)
            seen = seen, consumer.trouble
            consumer.stop()
            await task
        assert seen == ({True}, None)

    in_shop(scenario)


def test_a_run_that_has_failed_and_waits_for_a_handler_that_hangs_is_trouble_after_stall_ms():
    async def scenario(fake):
        async def handle(record):
            await (asyncio.sleep(60) if record.value == 0 else Shop.handle(shop, record))

        shop, seen = Shop(fake, "run"), []
        shop.handle = handle
        shop.write(1), shop.write(1, is_bad=True)
        with pytest.raises(LookupError):  # noqa: PT012
            async with shop.working(dead_letter_topic=None):
                await asyncio.sleep(32)
                seen += await shop.troubles(20)
        assert seen == [True]

    run(scenario)


def test_a_handler_that_blocks_the_loop_during_a_backlog_is_trouble_after_stall_ms(in_shop):
    """No fetch is in flight, whose missing response would show the blocked loop."""

    async def scenario(shop):
        async def handle(given):
            await Shop.handle(shop, given)
            if len(shop.handled) > 5 and not seen:
                for time_s in (28, 4):
                    block_loop(time_s)
                    seen.append(shop.consumer.trouble)

        shop.handle, shop.before_s, seen = handle, 0.1, []
        for _ in range(20):
            shop.write(2)
        async with shop.working({"max_partition_fetch_bytes": 1, "max_poll_records": 1}, buffer_bytes=1):
            await until(lambda: shop.is_settled)
        assert (seen[0], "the event loop has been blocked" in str(seen[1])) == (None, True)

    in_shop(scenario)


@pytest.mark.parametrize("fetch_s", [0.2, 2])
def test_reading_a_long_backlog_without_visible_records_is_no_trouble(fetch_s):
    """Compaction has emptied these batches. Markers and aborted records also move the position without a record."""

    async def scenario(fake):
        def read_slowly(offset, _end):
            return build_empty_batch(offset, offset + 1, 0) if offset <= (loop.time() - began_s) / fetch_s else b""

        shop, loop = Shop(fake, "run"), asyncio.get_running_loop()
        log, began_s = shop.topic.logs[0], loop.time()
        log.end, log.read = 1000, read_slowly
        async with shop.working({"fetch_max_wait_ms": 200}) as consumer:
            assert await shop.troubles(40) == {False}
            assert 0 < consumer.health().partitions[A].lag < 990
            log.read = lambda _offset, _end: b""
            await asyncio.sleep(32)
            assert "records are waiting" in str(consumer.trouble)

    run(scenario)


@pytest.mark.parametrize("is_paused", [False, True])
def test_the_lag_is_unknown_while_no_broker_tells_the_end_of_the_partition(in_shop, is_paused):
    async def scenario(shop):
        async def lags_after(time_s):
            await asyncio.sleep(time_s)
            return [each.lag for each in consumer.health().partitions.values()]

        async with shop.working(SLOW_RETRIES) as consumer:
            await asyncio.sleep(2)
            consumer.pause(*[A, B] * is_paused)
            assert await lags_after(20) == [0, 0]
            for broker in shop.fake.brokers.values():
                await broker.stop()
            shop.write(10)
            seen = await lags_after(15)
            for broker in shop.fake.brokers.values():
                await broker.start()
            assert (seen, await lags_after(10)) == ([None, None], [5 * is_paused] * 2)

    in_shop(scenario)


def test_the_lag_stays_current_while_the_buffer_is_full_and_a_pause_is_no_trouble(in_shop):
    async def scenario(shop):
        shop.outage = RetryLater
        async with shop.working({"max_partition_fetch_bytes": 1}, buffer_bytes=1) as consumer:
            for total in (100, 200, 300, 400):
                shop.write(100)
                await asyncio.sleep(6)
                assert sum(each.lag for each in consumer.health().partitions.values()) == total
            shop.outage = None
            await asyncio.sleep(15)
            assert shop.is_settled
            consumer.pause(A, B)
            await asyncio.sleep(2)
            shop.write(10)
            assert await shop.troubles(40) == {False}
            assert [each.lag for each in consumer.health().partitions.values()] == [5, 5]

    in_shop(scenario)


def test_a_record_that_was_replayed_for_another_group_is_committed_and_not_handled(in_shop):
    async def scenario(shop):
        groups = ["other", "billing", "other", "other", "billing", "other"]
        values = [b"%d" % number for number in range(6)]
        headers = [headers_for_group(group, "orders", None, value) for group, value in zip(groups, values, strict=True)]
        shop.topic.logs[0].append(
            build_batch([NewRecord(None, *each) for each in zip(values, [1] * 6, headers, strict=True)])
        )
        async with shop.working() as consumer:
            await asyncio.sleep(2)
            assert (shop.handled, consumer.health().handled_records) == ([1, 4], 2)
        assert shop.fake.groups.groups["billing"].committed[A] == (6, "")

    in_shop(scenario)


def test_a_coordinator_that_accepts_each_join_and_cannot_store_the_assignment_is_trouble():
    async def scenario(fake):
        shop, sync = Shop(fake, "run"), fake.groups.handlers[SYNC_GROUP]
        fake.groups.handlers[SYNC_GROUP] = lambda *_: SyncGroupResponse(error_code=ErrorCode.COORDINATOR_NOT_AVAILABLE)
        async with new_consumer(fake, retry_backoff_ms=100, retry_backoff_max_ms=1000, **QUIET) as shop.consumer:
            shop.consumer.subscribe("orders")
            task = asyncio.create_task(shop.consumer.run(shop.handle))
            assert await shop.troubles(29) == {False}
            await asyncio.sleep(2)
            assert await shop.troubles(5) == {True}
            assert "COORDINATOR_NOT_AVAILABLE" in str(shop.consumer.trouble)
            fake.groups.handlers[SYNC_GROUP] = sync
            await asyncio.sleep(2)
            assert shop.is_settled
            shop.consumer.stop()
            await task

    run(scenario)


@pytest.mark.parametrize("code", [ErrorCode.REBALANCE_IN_PROGRESS, ErrorCode.UNKNOWN_MEMBER_ID])
def test_a_rebalance_that_never_ends_is_trouble_after_stall_ms(code):
    async def scenario(fake):
        async def refuse(*_arguments):
            await asyncio.sleep(3)
            return SyncGroupResponse(error_code=code)

        shop, sync = Shop(fake, "run"), fake.groups.handlers[SYNC_GROUP]
        fake.groups.handlers[SYNC_GROUP] = refuse
        async with shop.working(listener=RebalanceListener()):
            seen = await shop.troubles(29), await shop.troubles(2), await shop.troubles(10)
            fake.groups.handlers[SYNC_GROUP] = sync
            await asyncio.sleep(8)
            assert (seen, shop.is_settled) == (({False}, {False, True}, {True}), True)

    run(scenario)
