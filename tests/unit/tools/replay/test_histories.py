"""Whatever happens to the topics, and whichever way sends them, no dead letter is sent twice or hidden in silence."""

import asyncio
import random
from collections import Counter
from contextlib import asynccontextmanager, suppress

import pytest

from cli.failures import CommandFailed
from cli.group import redriving
from cli.records import run_replay
from client.consumer.consumer import Consumer
from client.producer.producer import Producer
from client.replay_headers import headers_for_group
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition, format_uuid
from cluster.records.batch import unpack_header
from cluster.records.compression import CompressionType
from cluster.records.record import NewRecord, build_batch
from tests.known_faults import KNOWN_FAULT, known_fault
from tests.unit.client.fake_cluster import FakeLog
from tests.unit.client.fake_groups import FakeGroup
from tests.unit.tools.console.scanning import fake_session
from tools.console.app import ROUTES
from tools.http.arguments import Arguments, BadRequest
from tools.replay.ledger import LEDGER_TOPIC, Ledger, end_other_runs
from tools.replay.replay import Choice
from tools.search.selection import Selection

LIMIT_BYTES = 2000
REDRIVE_GROUP = "blumfeld-redrive.workers"
REDRIVE = Choice(topic="dlq", share_group="workers")


class LimitedLog(FakeLog):
    limit_bytes = LIMIT_BYTES

    def append(self, batch):
        return -ErrorCode.MESSAGE_TOO_LARGE if len(batch) > self.limit_bytes else super().append(batch)


class World:
    """A share group's dead letters for `jobs`. Each has another key, and all have the same timestamp.

    The fake cluster shows aborted records too, so `copies` counts what a reader of uncommitted records gets.
    """

    def __init__(self, fake, session, rng):
        self.fake, self.session, self.rng = fake, session, rng
        self.written = 0
        self.jobs = fake.add_topic("jobs")
        self.jobs.logs[0] = LimitedLog(1)
        self.create_dead_letter_topic()

    def create_dead_letter_topic(self):
        self.topic = self.fake.add_topic("dlq")
        self.topic.topic_id = self.rng.randbytes(16)
        self.log = self.topic.logs[0]
        self.expire_offsets()

    def write(self, *sizes):
        for size in sizes or self.rng.choices([1, 50, 2 * LIMIT_BYTES], [3, 3, 1], k=3):
            self.written += 1
            headers = (("__dlq.errors.topic", b"jobs"), ("__dlq.errors.group", b"workers"))
            self.log.append(
                build_batch([NewRecord(b"%d" % self.written, random.Random(size).randbytes(size), 1, headers)])
            )

    def lose_end(self, kept=None):
        kept = self.rng.randint(self.log.start, self.log.end) if kept is None else kept
        del self.log.batches[kept:]
        self.log.end, self.log.leader_epoch = kept, self.log.leader_epoch + 1

    def expire_letters(self):
        self.log.start = self.rng.randint(self.log.start, self.log.end)

    def expire_offsets(self):
        self.fake.groups.groups.pop(REDRIVE_GROUP, None)

    def letters(self):
        return dict(self.log.records()[self.log.start :])

    def copies(self):
        return Counter(key for key, _ in self.jobs.logs[0].records())

    def ledger(self):
        return self.fake.topics[LEDGER_TOPIC]

    async def replay(self, **choice):
        with suppress(CommandFailed):
            await run_replay.replay(self.session.registry, Choice(topic="dlq", **choice), None, sends=True)

    async def replay_to_origin(self):
        await self.replay(to="jobs")

    async def replay_some(self):
        await self.replay(wanted=Selection(keys=[b"%d" % self.rng.randrange(10)]))

    async def redrive(self):
        with suppress(CommandFailed):
            await redriving.send_back(self.session.registry.target, REDRIVE, dry_run=False)

    async def send_again(self):
        with suppress(BadRequest):
            await self._post("record/resend", to="jobs", once=True)

    async def send_back(self):
        step = await self._post("replay/send-one")
        while not step["is_done"]:
            step = await self._post("scan/advance", scan=step["scan"])

    async def _post(self, route, **arguments):
        place = {"topic": "dlq", "partition": 0, "offset": self.rng.randint(self.log.start, self.log.end)}
        return await ROUTES["POST", route](self.session, Arguments(place | arguments))


@pytest.fixture
def world():
    @asynccontextmanager
    async def opened(seed=0):
        async with fake_session() as (fake, session):
            yield World(fake, session, random.Random(seed))

    return opened


@pytest.mark.long
@pytest.mark.parametrize("seed", range(8))
def test_each_dead_letter_is_sent_once_or_named(world, capsys, seed):
    async def main():
        async with world(seed) as it:
            if seed % 2:
                it.jobs.configs["max.message.bytes"] = str(LIMIT_BYTES)
            events = [it.lose_end, it.lose_end, it.expire_letters, it.create_dead_letter_topic]
            sendings = [it.replay, it.replay_to_origin, it.replay_some, it.redrive, it.send_again, it.send_back]
            it.write()
            for send in it.rng.sample(sendings, len(sendings)):
                await send()
                for event in it.rng.sample(events, it.rng.randrange(2)):
                    event()
                it.write()
            capsys.readouterr()
            await it.replay()
            warnings, copies = capsys.readouterr().err, it.copies()
            assert set(copies.values()) == {1}
            for offset, (key, value) in enumerate(it.letters().items(), it.log.start):
                is_named = f"dlq/0 at offset {offset} is not sent" in warnings
                assert (key in copies, is_named) == (len(value) < LIMIT_BYTES, len(value) > LIMIT_BYTES)

    asyncio.run(main())


def note_as_replay_did(it, destination=""):
    topic = it.fake.add_topic(LEDGER_TOPIC)
    topic.configs["cleanup.policy"] = "compact"
    key = f"dlq/{format_uuid(it.topic.topic_id)}/{destination}/0/0".encode()
    topic.logs[0].append(build_batch([NewRecord(key, b"\x03", 1, ())]))


def note_as_replay_to_origin_did(it):
    note_as_replay_did(it, format_uuid(it.jobs.topic_id))


def note_as_redrive_did(it):
    it.fake.groups.groups[REDRIVE_GROUP] = FakeGroup(committed={TopicPartition("dlq", 0): (2, "")})


@pytest.mark.long
@pytest.mark.parametrize("note", [note_as_replay_did, note_as_replay_to_origin_did, note_as_redrive_did])
def test_the_notes_of_0_8_0_count_with_one_warning_and_then_hide_no_later_record(world, capsys, note):
    async def main():
        async with world() as it:
            it.write(1, 1)
            note(it)
            await it.replay()
            assert (it.copies(), "for 2 sent records, an earlier run" in capsys.readouterr().err) == ({}, True)
            it.lose_end(1)
            it.write(1)
            await it.redrive()
            it.expire_offsets()
            await it.replay()
            assert (it.copies(), "warning" in capsys.readouterr().err) == ({b"3": 1}, False)
            # 0.8.0 reads this key.
            assert dict(it.ledger().logs[0].records())[f"dlq/{format_uuid(it.topic.topic_id)}//0/0".encode()] == b"\3"

    asyncio.run(main())


def test_a_ledger_that_retention_can_empty_or_has_emptied_is_reported(world, capsys):
    async def main():
        async with world() as it:
            it.write(1)
            await it.replay()
            it.ledger().configs["cleanup.policy"] = "compact,delete"
            it.write(1)
            await it.replay()
            assert "--set cleanup.policy=compact" in capsys.readouterr().err
            it.ledger().logs[0].start = it.ledger().logs[0].end
            await it.replay()
            assert "may have been sent before" in capsys.readouterr().err

    asyncio.run(main())


@known_fault
@pytest.mark.long
@pytest.mark.parametrize("last_run", ["failed", "unknown"])
def test_no_record_is_sent_twice_after_a_loss_of_the_ledger(world, last_run):
    async def main():
        async with world() as it:
            it.write(1)
            await it.replay()
            assert it.copies() == {b"1": 1}
            if last_run == "failed":
                settings = {"bootstrap_servers": it.fake.bootstrap_servers, "transactional_id": "blumfeld-replay.dlq"}
                async with Producer(**settings) as producer:
                    await end_other_runs(producer)
            else:
                # As after a week, and in a copy of the cluster.
                it.fake.transactions.known.clear()
            it.ledger().logs[0].start = it.ledger().logs[0].end
            await it.replay()
            assert it.copies() == {b"1": 1}, KNOWN_FAULT

    asyncio.run(main())


def test_send_again_repeats_a_record_only_with_a_warning(world):
    async def main():
        async with world() as it:
            it.write(1)
            await it.replay()
            place = {"to": "jobs", "offset": 0}
            assert list(await it._post("record/resend", **place, once=True)) == ["warning"]
            assert it.copies() == {b"1": 1}
            assert "before" in (await it._post("record/resend", **place))["warning"]
            assert it.copies() == {b"1": 2}

    asyncio.run(main())


def test_a_refusal_that_was_not_foreseen_holds_nothing_back_and_its_aborted_records_are_reported(world, capsys):
    async def main():
        async with world() as it:
            it.jobs.configs["max.message.bytes"] = str(10 * LIMIT_BYTES)
            it.write(1, 1, 2 * LIMIT_BYTES, 1)
            await it.replay()
            assert set(it.copies()) == {b"1", b"2", b"4"}
            warnings = capsys.readouterr().err
            assert ("at offset 2 is not sent" in warnings, "may get 2 records twice" in warnings) == (True, True)

    asyncio.run(main())


def write_without_copy(it, offset, *own):
    place = {"topic": b"jobs", "partition": b"0", "offset": b"%d" % offset, "group": b"workers"}
    headers = tuple((f"__dlq.errors.{name}", text) for name, text in place.items())
    it.log.append(build_batch([NewRecord(None, None, 1, (*headers, *own))]))


@pytest.mark.long
def test_a_deleted_original_fails_only_the_first_redrive_and_its_dead_letter_keeps_waiting(world, capsys):
    async def main():
        async with world() as it:
            write_without_copy(it, 99)
            for dry_run in True, False:
                with pytest.raises(CommandFailed, match="1 record cannot be sent"):
                    await redriving.send_back(it.session.registry.target, REDRIVE, dry_run=dry_run)
            capsys.readouterr()
            it.write(1)
            for dry_run in True, False, False:
                await redriving.send_back(it.session.registry.target, REDRIVE, dry_run=dry_run)
                assert "an earlier run has reported 1 dead letter" in capsys.readouterr().err
            await it.replay()
            assert (it.copies(), "at offset 0 is not sent" in capsys.readouterr().err) == ({b"1": 1}, True)

    asyncio.run(main())


def test_the_copy_of_a_job_that_has_only_headers_keeps_each_header_once(world):
    async def main():
        async with world() as it, Consumer(bootstrap_servers=it.fake.bootstrap_servers) as consumer:
            own = ("task", b"7")
            it.jobs.logs[0].append(build_batch([NewRecord(None, None, 1, (own,))]))
            write_without_copy(it, 0, own)
            await it.replay(wanted=Selection(headers=["task"]))
            consumer.assign([key := TopicPartition("jobs", 0)])
            consumer.seek(key, 1)
            assert [each.headers for each in await consumer.poll(60_000)] == [
                (own, *headers_for_group("workers", "jobs", None, None))
            ]

    asyncio.run(main())


def test_the_records_of_a_transaction_that_fails_are_reported(world, capsys, monkeypatch):
    async def fenced(*_):
        raise KafkaError(ErrorCode.PRODUCER_FENCED)

    async def main():
        async with world() as it:
            it.write(1)
            monkeypatch.setattr(Ledger, "add", fenced)
            with pytest.raises(KafkaError, match="another replay"):
                await it.redrive()
            assert (it.copies(), "may get 1 record twice" in capsys.readouterr().err) == ({b"1": 1}, True)

    asyncio.run(main())


@pytest.mark.parametrize(
    ("half_bytes", "limit_bytes", "needs_zstd"),
    [(40_000, None, False), (40_000, 50_000, True), (600_000, None, True), (600_000, 2_000_000, False)],
)
def test_a_copy_has_zstd_which_some_clients_cannot_read_only_if_its_topic_needs_that(
    world, half_bytes, limit_bytes, needs_zstd
):
    async def main():
        async with world() as it:
            log = it.jobs.logs[0]
            log.limit_bytes = limit_bytes or 2**20
            if limit_bytes:
                it.jobs.configs["max.message.bytes"] = str(limit_bytes)
            # Like a change event with the row before and after the change.
            value = random.Random(0).randbytes(half_bytes) * 2
            it.log.append(build_batch([NewRecord(b"k", value, 1, (("__dlq.errors.topic", b"jobs"),))]))
            await it.replay()
            assert log.records() == [(b"k", value)]
            assert (unpack_header(log.batches[0], 0).compression == CompressionType.ZSTD) == needs_zstd

    asyncio.run(main())
