"""Tasks that share a producer.

Records are stored at most once, in the order of the calls, and where their reports say. A flush covers all earlier
sends. `flush` or `close` raises each failure that has no callback, once. A transaction is stored whole or not at all,
as it was reported.
"""

import asyncio
import re
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field

from client import AbortableError, Delivery, FatalError, Producer
from cluster.errors import KafkaError
from tests.sim.applications.cancellation import Cut
from tests.sim.applications.site import WRITING, WorkFailed


@dataclass
class Sent:
    value: bytes
    producer: Producer
    has_returned: bool = False
    has_raised: bool = False
    is_cut: bool = False
    is_invalid: bool = False
    #: The delivery of a record whose result the program does not read.
    unwatched: Delivery | None = None
    reports: list = field(default_factory=list)


class Writer:
    def __init__(self, site, partitions, settings, scale):
        self.site, self.rng, self.partitions, self.settings = site, site.rng, partitions, settings
        self.sent, self.scale, self.has_invalid_records = {}, scale, scale > 1 and site.chance(0.5)
        #: Each transaction's sends, and whether it was committed; None if that was not reported.
        self.transactions = []
        #: The failed records that `flush` and `close` have raised.
        self.raised_count = 0

    @contextmanager
    def counting_failures(self):
        try:
            yield
        except KafkaError as error:
            if not (found := re.search(r"(\d+) records? could not be sent", str(error))):
                raise
            self.raised_count += int(found[1])

    async def send(self, producer, group):
        value = b"%06d" % len(self.sent) + b"x" * self.rng.choice((0, 50, 280 * self.site.chance(0.1))) * self.scale
        sent = self.sent[value] = Sent(value, producer)
        group.append(sent)
        topic, number = self.rng.choice(self.partitions)
        place = self.rng.choice(({"partition": number}, {"key": str(number), "headers": {"a": "b"}}, {}))
        if self.has_invalid_records and self.site.chance(0.03):
            # A topic refuses a timestamp that is more than an hour ahead.
            sent.is_invalid, place = True, place | {"timestamp_ms": 2**42}

        def report(metadata, _error):
            sent.reports.append(metadata)

        # With `on_delivery`, a record needs much more of buffer.memory.
        on_delivery = self.rng.choice((report, None))
        try:
            delivery = await self.site.call(producer.send(topic, value, **place, on_delivery=on_delivery), 0.3)
            if on_delivery is None and self.site.chance(0.3):
                sent.unwatched = delivery
                delivery._outcome.add_done_callback(lambda _: report(*delivery._own_result()))
            elif on_delivery is None:
                delivery.add_done_callback(report)
            sent.has_returned = True
        except Cut:
            sent.is_cut = True
        except (KafkaError, ValueError):
            sent.has_raised = True

    async def send_some(self, producer, group):
        if self.site.chance(0.3):
            # The sender gets no turn between these calls, so batches are open when one of them begins to wait.
            await asyncio.wait([self.site.start(self.send(producer, group)) for _ in range(12)])
        in_tasks, pause_s = self.site.chance(0.4), self.rng.choice((0, 0.0004))
        for _ in range(self.rng.choice((1, 4, 25))):
            if in_tasks:
                self.site.start(self.send(producer, group))
                await self.rng.choice((self.site.next_step, lambda: asyncio.sleep(0.0005)))()
            else:
                await self.send(producer, group)
                await asyncio.sleep(pause_s)

    async def write(self, producer):
        await self.send_some(producer, group := [])
        if self.site.chance(0.7):
            return False
        with self.counting_failures():
            await self.site.call(producer.flush())
        await asyncio.sleep(0)
        assert all(each.reports or each.has_raised or each.is_cut for each in group), "a flush has left out a send"
        return all(any(each.reports) for each in group)

    async def transact(self, producer):
        async def block():
            async with producer.transaction():
                await self.send_some(producer, group)
                if self.site.chance(0.1):
                    raise WorkFailed
                await asyncio.sleep(self.rng.choice((0, 0.3)))

        group, outcome = [], None
        try:
            await self.site.call(block())
            outcome = True
        except (AbortableError, WorkFailed):
            outcome = False
        except (Cut, KafkaError):
            await self.site.call(producer.commit(timeout_ms=60_000), 0)
            outcome = True
        finally:
            self.transactions.append((group, outcome))
        return outcome

    async def work(self, producer):
        """Write until that succeeds after the storm, or the producer is closed."""
        step = self.transact if self.settings["transactional_id"] else self.write
        while True:
            try:
                if (await step(producer) and not self.site.is_storm) or producer is not self.producer:
                    return
            except FatalError:
                return
            except (Cut, KafkaError):
                pass
            except ValueError as error:
                if "closed" not in str(error):
                    raise
                return
            await asyncio.sleep(self.rng.uniform(0.01, 0.6))

    async def run(self):
        site = self.site
        while site.is_storm:
            producer = self.producer = site.client(Producer, **self.settings)
            tasks = [site.start(self.work(producer)) for _ in range(1 if self.settings["transactional_id"] else 2)]
            if site.chance(0.6):
                await asyncio.sleep(self.rng.uniform(0, 2))
                with suppress(Cut), self.counting_failures():
                    await site.call(producer.close(timeout_ms=self.rng.choice((None, 0, 20))))
                self.producer = None
            assert not (await asyncio.wait(tasks, timeout=100))[1], "the producer never writes again"
            with self.counting_failures():
                await site.call(producer.close(), 0)
            assert not producer.counters.pending, "records are pending after close"
            assert "task failed" not in str(producer.counters.first_error), producer.counters.first_error

    def check(self, records):
        stored, last = {each.value: each for each in records}, {}
        assert len(stored) == len(records), "a record is stored twice"
        for record in records:
            order = (self.sent[record.value].producer, *record[:2])
            assert last.get(order, b"") < record.value, "a record has overtaken an earlier one"
            last[order] = record.value
        for value, sent in self.sent.items():
            assert not (sent.has_raised and value in stored), "a send has raised, and its record is stored"
            assert not (sent.is_invalid and (value in stored or any(sent.reports))), "an invalid record is accepted"
            assert len(sent.reports) == 1 or not sent.has_returned, "a record has no report, or two"
            if any(sent.reports) and not self.transactions:
                assert value in stored, "an acknowledged record is not stored"
                assert sent.reports[0].offset in (-1, stored[value].offset), "a report has the wrong offset"
        if not self.settings["transactional_id"]:
            unseen = sum(each.unwatched is not None and not any(each.reports) for each in self.sent.values())
            # A cancelled send may have queued its record, and has returned no delivery.
            cut = sum(each.is_cut for each in self.sent.values())
            assert self.raised_count >= unseen, "a failure is not raised"
            # Both tasks that flush may get a failure, and so may the one that closes.
            assert self.raised_count <= 3 * (unseen + cut), "a failure is raised again"
        for group, outcome in self.transactions:
            found = {each.value in stored for each in group if not each.is_cut}
            assert len(found) < 2, "a part of a transaction is stored"
            assert outcome is None or found <= {outcome}, "a transaction has not ended as reported"


async def writer(site):
    site.start_cluster()
    # Large records with the default batch.size let the batches grow.
    scale = site.rng.choice((1, 1, 100))
    configs = site.draw({"max.message.bytes": (str(330 * scale), "999999")})
    partitions = [
        *await site.create("wide", 5, configs=configs),
        *await site.create("narrow", 1) * site.rng.choice((1, 4)),
    ]
    settings = site.draw(WRITING | {"transactional_id": ("", "job"), "transaction_timeout_ms": (20_000,)})
    if scale > 1:
        del settings["batch_size"], settings["max_request_size"]
        settings["buffer_memory"] *= 10 * scale
    program = Writer(site, partitions, settings, scale)
    await asyncio.gather(site.storm(), site.start(program.run()))
    program.check(await site.stored(sorted(set(partitions))))
