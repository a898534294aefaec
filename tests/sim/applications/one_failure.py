"""Several workers with default settings share a producer and some partitions, and exactly one thing fails.

That is a send, a handler, a record or a process. The failing one is told, its record is not committed, and its health
is red. All the others stay healthy, and finish at least half of the records without a delay.
"""

import asyncio
from itertools import count

from client import Admin, Consumer, Producer, RetryLater, ShareConsumer

SOURCES = ("group", "queue")
FAILURES = ("send", "handler", "record", "process")
#: The site shortens these for the other applications.
_DEFAULTS = {
    "group.share.record.lock.duration.ms": "30000",
    "group.share.delivery.count.limit": "5",
    **{
        f"group.{kind}.{bound}{name}": value
        for kind in ("consumer", "share")
        for bound in ("", "min.")
        for name, value in (("heartbeat.interval.ms", "5000"), ("session.timeout.ms", "45000"))
    },
}
_VICTIM = b"victim"
#: A record that takes longer was delayed.
_PROMPT_S = 2
_WATCH_S = 42


class Member:
    def __init__(self, program):
        self.program, self.site = program, program.site
        self.process = self.site.loop.new_process("member", "application")
        self.task = self.site.world.act(self.work(), "member", self.process)
        #: Each partition that the member has had in every check so far.
        self.kept = None

    async def work(self):
        site, program = self.site, self.program
        kind, options = (ShareConsumer, {}) if program.is_queue else (Consumer, {"retries": 1000})
        async with site.client(Producer) as self.producer, site.client(kind, group_id="workers") as self.consumer:
            self.consumer.subscribe(program.topics)
            await self.consumer.run(self.handle, concurrency=site.rng.choice((2, 8)), handle_signals=False, **options)

    async def handle(self, record):
        program, is_victim = self.program, record.value == _VICTIM
        if is_victim:
            program.victim_holder = self
            if program.failure == "handler":
                await program.repaired.wait()
            elif program.failure == "record" and not program.repaired.is_set():
                raise RetryLater("its own dependency is down")
        await asyncio.sleep(self.site.rng.choice((0, 0.02)))
        is_refused = is_victim and program.failure == "send" and not program.repaired.is_set()
        await self.producer.send("out", bytes(5000 if is_refused else 10), key=record.value)
        if program.flushes:
            await self.producer.flush()
        program.calls[record.value] = program.calls.get(record.value, 0) + 1
        program.done_s.setdefault(record.value, self.site.loop.time())


class Program:
    def __init__(self, site, source, failure):
        self.site, self.is_queue, self.failure = site, source == "queue", failure
        self.topics, self.flushes = ["in", "joined"][: site.rng.randint(1, 2)], site.rng.random() < 0.5
        self.repaired, self.victim_holder = asyncio.Event(), None
        #: By value: the partition and the time of each record, when its handler has returned, and how often.
        self.written, self.done_s, self.calls = {}, {}, {}

    async def feed(self, producer):
        for number in count():
            partition, value = self.partitions[number % len(self.partitions)], b"%d" % number
            self.written[value] = partition, self.site.loop.time()
            await producer.send(partition.topic, value, partition=partition.partition)
            await asyncio.sleep(0.25)

    def delays_s(self, since_s, partitions):
        now_s = self.site.loop.time()
        return [
            self.done_s.get(value, now_s) - at_s
            for value, (partition, at_s) in self.written.items()
            if at_s >= since_s and partition in partitions
        ]

    async def watch(self, members):
        """Return the partitions that have not moved. Only the failing member may have trouble."""
        for _ in range(_WATCH_S):
            for member in members:
                assert member is self.victim_holder or not member.consumer.trouble, member.consumer.trouble
                if not self.is_queue:
                    member.kept = member.consumer.assignment & (
                        member.kept if member.kept is not None else {*self.partitions}
                    )
            await asyncio.sleep(1)
        return self.partitions if self.is_queue else [each for member in members for each in member.kept]

    async def check_victim(self, victim):
        site, health = self.site, self.victim_holder.consumer.health()
        if self.is_queue and self.failure == "send":
            # A queue has a limit of attempts.
            (letter,) = await site.stored([("dlq.workers", 0)])
            assert b"MESSAGE_TOO_LARGE" in dict(letter.headers)["__dlq.errors.exception"]
            return
        cause = {"send": "MESSAGE_TOO_LARGE", "handler": "still running", "record": "its own dependency"}[self.failure]
        assert f"at offset {victim.offset}" in str(health.trouble), health.trouble
        assert (cause in str(health.trouble), health.is_live) == (True, True), health.trouble
        assert [each for each, it in health.partitions.items() if it.stuck_ms >= 30_000] == [victim[:2]]
        async with site.client(Admin) as admin:
            if self.is_queue:
                starts = {each.partition: each.start_offset for each in await admin.list_share_group_offsets("workers")}
                assert starts[victim[:2]] == victim.offset
            else:
                assert (await admin.list_group_offsets("workers"))[victim[:2]].offset == victim.offset


async def one_failure(site, source, failure):
    site.start_cluster(1)
    site.start_single(1, _DEFAULTS)
    program, partition_count = Program(site, source, failure), site.rng.choice((4, 6))
    program.partitions = [each for topic in program.topics for each in await site.create(topic, partition_count)]
    out = await site.create("out", 1, configs={"max.message.bytes": "4000"})
    members = [Member(program) for _ in range(site.rng.randint(2, 3))]
    async with site.client(Producer) as producer:
        feeding = asyncio.create_task(program.feed(producer))
        await asyncio.sleep(12)
        began_s = site.loop.time()
        if failure == "process":
            site.loop.kill(members.pop(site.rng.randrange(len(members))).process)
        else:
            topic, number = site.rng.choice(program.partitions)
            victim = await producer.send_and_wait(topic, _VICTIM, partition=number)
            await asyncio.sleep(1)
        newcomer = [Member(program)] if site.rng.random() < 0.7 else []
        unmoved = await program.watch(members)
        feeding.cancel()

    delays_s = program.delays_s(began_s, program.partitions)
    assert sum(each <= _PROMPT_S for each in delays_s) >= len(delays_s) / 2, "the others have lost half their rate"
    assert max(program.delays_s(began_s, unmoved), default=0) <= _PROMPT_S, "a partition has paused without moving"
    if failure == "process":
        assert max(delays_s) <= 15, "the partitions of the killed worker have waited too long"
    else:
        await program.check_victim(victim)

    program.repaired.set()
    members += newcomer
    await asyncio.sleep(20)
    assert [each.consumer.trouble for each in members] == [None] * len(members)
    results = {each.key for each in await site.stored(out)}
    assert results >= program.written.keys(), "a result is lost"
    assert (_VICTIM in results) == (failure != "process" and not (program.is_queue and failure == "send"))
    if failure != "process" and not program.is_queue:
        for member in members:
            numbers = [
                {each.partition for each in member.consumer.assignment if each.topic == it} for it in program.topics
            ]
            assert numbers[0] == numbers[-1], "the topics are not co-partitioned"
    if failure != "process" and program.is_queue:
        assert {program.calls[value] for value in program.written} == {1}, "another job has failed too"
    for member in members:
        member.consumer.stop()
    await asyncio.wait([each.task for each in members])
