"""Applications of the blocking classes, on real threads and a real node, with an interrupt at any line of the client.

A seed fixes the calls and the line, but not how the threads take turns.
"""

import sys
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from itertools import count
from pathlib import Path
from random import Random

from client import NewTopic, TopicPartition, sync

_CLIENT = str(Path(sync.__file__).parents[1])
_WAIT_MS = 30_000
_SHARED_CODE = ("ready_records.py", "open_batches.py", "buffer_memory.py", "client/threads.py")


class Interrupt(BaseException):
    """Stands for KeyboardInterrupt, which would end pytest."""


@contextmanager
def _interrupt_at(line_count):
    """Interrupt this thread when it has run so many lines of the client."""
    lines, former = count(1), sys.gettrace()

    def trace(frame, event, _argument):
        if not frame.f_code.co_filename.startswith(_CLIENT) or frame.f_code.co_name == "__del__":
            return None
        if event == "line" and next(lines) == line_count:
            raise Interrupt
        return trace

    sys.settrace(trace)
    try:
        yield
    finally:
        sys.settrace(former)


def _yield_in_shared_code(frame, _event, _argument):
    """A trace function that lets the other threads run at each line that touches shared records."""
    if not frame.f_code.co_filename.endswith(_SHARED_CODE) or frame.f_code.co_name.startswith("<"):
        return None
    time.sleep(0.0002)
    return _yield_in_shared_code


class Program:
    def __init__(self, bootstrap, seed):
        self.settings, self.rng = {"bootstrap.servers": bootstrap}, Random(seed)
        self.name, self.other = (uuid.uuid4().hex for _ in range(2))
        with sync.Admin(self.settings) as admin:
            for name in (self.name, self.other):
                admin.create_topic(NewTopic(name=name, partitions=1))
                admin.wait_for_topic(name)

    def producer(self, **settings):
        choices = {"batch_size": (100, 16384), "buffer_memory": (500, 2**25), "linger_ms": (0, 60_000)}
        return sync.Producer(
            self.settings, **{name: self.rng.choice(each) for name, each in choices.items()} | settings
        )

    def consumer(self, **settings):
        return sync.Consumer(self.settings, auto_offset_reset="earliest", fetch_max_wait_ms=20, **settings)

    def fill(self, record_count):
        with sync.Producer(self.settings) as producer:
            for number in range(record_count):
                producer.send(self.name, str(number))
        return TopicPartition(self.name, 0)

    def stored(self, topic):
        with self.consumer() as consumer:
            consumer.assign([partition := TopicPartition(topic, 0)])
            end, numbers = consumer.end_offsets([partition])[partition], []
            while consumer.position(partition) < end:
                numbers += [int(each.value) for each in consumer.poll(20)]
        return numbers

    def senders(self):
        """Each thread's sends that have returned are stored once and in order."""

        def send_all(first, line_count):
            returned = []
            with _interrupt_at(line_count):
                for number in range(first, first + 40):
                    with suppress(Interrupt):
                        producer.send(self.name, str(number))
                        returned.append(number)
            return returned

        with self.producer() as producer, ThreadPoolExecutor() as pool:
            results = list(pool.map(send_all, (0, 100, 200), [self.rng.randint(1, 300) for _ in range(3)]))
        stored = self.stored(self.name)
        assert len(set(stored)) == len(stored), "a record is stored twice"
        for returned in results:
            assert [each for each in stored if each in returned] == returned, "a record is lost, or out of order"

    def busy_senders(self):
        """Threads append while the loop opens and closes batches. Order, offsets, counters and memory stay right."""

        def send_all(first):
            futures, rng = {}, Random(first)
            for number in range(first, first + 60):
                options = rng.choices(({"key": "a"}, {}, {"on_delivery": lambda *_: None}), (6, 2, 1))[0]
                futures[number] = producer.send(self.name, str(number), **options)
                time.sleep(rng.choice((0, 0.0003, 0.015)))
            return futures

        with self.producer(batch_size=300, linger_ms=self.rng.choice((20, 60_000))) as producer:
            free_bytes = producer._client.writer.sender.free_bytes
            producer._thread.call(lambda: sys.settrace(_yield_in_shared_code))
            with ThreadPoolExecutor() as pool:
                results = list(pool.map(send_all, self.rng.sample(range(0, 10**4, 100), self.rng.randint(1, 2))))
        stored = self.stored(self.name)
        for futures in results:
            assert [each for each in stored if each in futures] == list(futures), "a record is lost, or out of order"
            assert [stored[each.result().offset] for each in futures.values()] == list(futures), "an offset is wrong"
        assert (producer.counters.pending, producer.counters.acknowledged) == (0, len(stored)), "a counter is wrong"
        assert producer._client.writer.sender.free_bytes == free_bytes, "memory is still counted"

    def callbacks(self):
        """The sends of callbacks keep their order, and a flush, a commit and `close` each wait for them."""
        end, futures, record_count = self.rng.choice(("flush", "commit", "close")), [], self.rng.choice((1, 40))

        def forward(_metadata, _error):
            for _ in range(3):
                futures.append(producer.send(self.other, str(len(futures))))

        with self.producer(transactional_id=self.name * (end == "commit")) as producer:
            if end == "commit":
                producer.begin()
            for number in range(record_count):
                producer.send(self.name, str(number), on_delivery=forward)
            producer.flush(timeout_ms=_WAIT_MS)
            getattr(producer, end)(timeout_ms=_WAIT_MS)
            assert all(each.done() and not each.exception() for each in futures), f"{end} has left out a send"
        assert self.stored(self.other) == list(range(3 * record_count)), "a record is lost, or out of order"

    def interrupted_reader(self):
        """No commit passes a record that was not handled, also if the program catches the interrupt."""
        partition, handled = self.fill(400), set()

        def work(take):
            handled.update(each.offset for each in take())
            with _interrupt_at(self.rng.randint(1, 80)):
                for _ in range(10):
                    handled.update(each.offset for each in take())

        for _ in range(6):
            consumer = self.consumer(
                group_id=self.name, max_poll_records=5, value_deserializer=self.rng.choice((None, int))
            )
            consumer.assign([partition])
            caught = self.rng.choice(((), (Interrupt,)))
            with suppress(Interrupt), self.rng.choice((consumer, closing(consumer))), suppress(*caught):
                work(self.rng.choice((lambda each=consumer: [next(each)], lambda each=consumer: each.poll(_WAIT_MS))))
            with self.consumer(group_id=self.name) as auditor:
                offset = auditor.committed([partition])[partition].offset
            assert handled >= set(range(offset)), "a commit has passed a record"

    def steered_reader(self):
        """Each record comes once and in order, while another thread pauses and seeks."""
        partition, other, is_done = self.fill(100), TopicPartition(self.other, 0), threading.Event()

        def steer():
            while not is_done.wait(0.002):
                consumer.seek(other, 0)
                if self.rng.random() < 0.1:
                    consumer.pause(partition)
                    consumer.resume(partition)

        with self.consumer() as consumer, ThreadPoolExecutor() as pool:
            consumer.assign([partition, other])
            consumer._thread.call(lambda: sys.settrace(_yield_in_shared_code))
            steering = pool.submit(steer)
            try:
                for offset in range(100):
                    assert next(consumer).offset == offset, "a record is missing or repeated"
                    time.sleep(0.0005)
            finally:
                is_done.set()
            steering.result()

    def acknowledging_pool(self):
        """Threads acknowledge in any order. No commit passes an unfinished record, and a full window opens again."""

        def process(record, pause_s):
            with record:
                time.sleep(pause_s)
                finished.add(record.offset)

        partition, finished = self.fill(150), set()
        settings = {"acknowledgement_mode": "explicit", "acknowledgement_window_records": self.rng.choice((1, 7, 500))}
        with self.consumer(group_id=self.name, **settings) as consumer, ThreadPoolExecutor(8) as pool:
            consumer.subscribe(self.name)
            for _ in range(150):
                pool.submit(process, next(consumer), self.rng.choice((0, 0.001, 0.003)))
                assert finished >= set(range(consumer.consumed()[partition].offset)), "a commit would pass a record"
        with self.consumer(group_id=self.name) as consumer:
            assert consumer.committed([partition])[partition].offset == 150

    def queue_workers(self):
        """Threads share a queue. No record is accepted without being handled, and none comes again after a commit."""
        partition, handled = self.fill(120), []
        with sync.Admin(self.settings) as admin:
            admin.alter_share_group_offsets(self.name, {partition: 0})
        settings = self.settings | {"group.id": self.name, "max.poll.records": self.rng.choice((1, 7, 500))}

        def handle(records):
            for record in records:
                with record:
                    handled.append(record.offset)

        def work(line_count, iterates):
            with suppress(Interrupt), _interrupt_at(line_count):
                for _ in range(5):
                    handle([consumer.next_record()] if iterates else consumer.poll(_WAIT_MS, max_records=3))

        with ThreadPoolExecutor() as pool, sync.ShareConsumer(settings) as consumer:
            consumer.subscribe(self.name)
            handle(consumer.poll(_WAIT_MS, max_records=3))
            consumer.commit()
            confirmed = handled.copy()
            for worker in [pool.submit(work, self.rng.randint(1, 250), self.rng.random() < 0.5) for _ in range(3)]:
                worker.result(_WAIT_MS / 1000)
        with sync.ShareConsumer(settings) as consumer:
            consumer.subscribe(self.name)
            while len(set(handled)) < 120:
                records = consumer.poll(_WAIT_MS)
                assert records, "a record is never handled"
                handle(records)
        assert [each for each in handled if each in confirmed] == confirmed, "a confirmed record has come again"


PROGRAMS = [
    Program.senders,
    Program.busy_senders,
    Program.callbacks,
    Program.interrupted_reader,
    Program.steered_reader,
    Program.acknowledging_pool,
    Program.queue_workers,
]


def name_of(seed):
    return PROGRAMS[seed % len(PROGRAMS)].__name__


def run_seed(bootstrap, seed):
    PROGRAMS[seed % len(PROGRAMS)](Program(bootstrap, seed))
