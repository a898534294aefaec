"""A service with a health check, in one of several set-ups, and with one fault that lasts.

The model knows no error of the client. It sees only the records that the program has handled, and the group's committed
offsets. While those keep up with the topic, there is never trouble. While they do not, there is always trouble.
"""

import asyncio
import re
from contextlib import suppress
from functools import partial
from itertools import count, cycle

from client import Admin, Consumer, Producer
from cluster.errors import KafkaError
from cluster.security.acls import Acl, AclOperation, AclResourceType, PatternType, Permission
from tests.sim.applications.site import GROUP

_PROPERTIES = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
}
INPUTS = ("classic", "consumer", "assign", "pattern")
PROGRAMS = ("run", "poll", "iterate", "commit", "commit_async", "take turns", "seek", "resubscribe")
FAULTS = ("none", "kill", "cut", "topic denied", "group denied", "bad record", "registry down", "no polls")
_POLL_INTERVAL_MS = 8000
#: Trouble begins within this time after a fault, and ends within it after the repair.
_SETTLE_S = 25


class Service:
    """Its loop logs every error and carries on, as many services do."""

    def __init__(self, site, partitions, source, program):
        self.partitions, self.source, self.program = partitions, source, program
        settings = site.draw(GROUP) | {
            "max_poll_interval_ms": _POLL_INTERVAL_MS,
            "request_timeout_ms": 3000,
            "default_api_timeout_ms": 6000,
            "enable_auto_commit": program not in ("commit", "commit_async", "take turns"),
        }
        if source in ("classic", "consumer"):
            settings["group_protocol"] = source
        self.consumer = site.client(Consumer, arguments={"value_deserializer": self.deserialize}, **settings)
        self.handled, self.failure, self.may_poll = set(), None, asyncio.Event()
        self.may_poll.set()
        self._turns = cycle(partitions)

    def deserialize(self, value):
        if self.failure is not None:
            raise self.failure()
        return int(value)

    async def handle(self, record):
        await self.may_poll.wait()
        self.handled.add(record.value)

    def subscribe(self):
        if self.source == "assign":
            self.consumer.assign(self.partitions)
        else:
            self.consumer.subscribe(re.compile("i.") if self.source == "pattern" else "in")

    async def work(self):
        async with self.consumer:
            self.subscribe()
            while not self.consumer.is_stopped:
                with suppress(KafkaError, ConnectionError):
                    await self.step()
                await asyncio.sleep(0.05)

    async def step(self):
        consumer = self.consumer
        if self.program == "run":
            await consumer.run(
                self.handle, retries=1000, backoff_max_ms=1000, stall_ms=_POLL_INTERVAL_MS, handle_signals=False
            )
        elif self.program == "iterate":
            async for record in consumer:
                await self.handle(record)
        elif self.program == "resubscribe" and not self.may_poll.is_set():
            self.subscribe()
        else:
            await self.poll()

    async def poll(self):
        consumer = self.consumer
        if self.program == "take turns":
            consumer.resume(*consumer.assignment)
            consumer.pause(*consumer.assignment & {next(self._turns)})
        elif self.program == "seek":
            for partition, at in consumer.consumed().items():
                consumer.seek(partition, at.offset)
        records = await consumer.poll(1100 if self.program == "take turns" else 100)
        for record in records:
            await self.handle(record)
        if records and self.program in ("commit", "take turns"):
            await consumer.commit()
        elif records and self.program == "commit_async":
            consumer.commit_async()


class Fault:
    def __init__(self, site, service, name):
        self.site, self.service, self.name = site, service, name
        kind, resource = (AclResourceType.TOPIC, "in") if name == "topic denied" else (AclResourceType.GROUP, "workers")
        acl = partial(
            Acl,
            resource_type=kind,
            resource_name=resource,
            pattern_type=PatternType.LITERAL,
            principal="User:*",
            host="*",
        )
        self.allowed = acl(operation=AclOperation.ALL, permission=Permission.ALLOW)
        self.denied = acl(operation=AclOperation.READ, permission=Permission.DENY)

    async def begin(self):
        world, machine = self.site.world, self.site.world.machines[1]
        match self.name:
            case "kill":
                machine.held_down.add("broker")
                world.kill(machine, "broker")
            case "cut":
                world.network.cut("application", machine.name)
            case "topic denied" | "group denied":
                async with self.site.client(Admin) as admin:
                    await admin.create_acls([self.allowed, self.denied])
            case "bad record" | "registry down":
                self.service.failure = ValueError if self.name == "bad record" else ConnectionError
            case "no polls":
                self.service.may_poll.clear()

    def repair(self):
        """Return whether the fault is over. A denial stays, because it may have ended the membership for good."""
        world, machine = self.site.world, self.site.world.machines[1]
        machine.held_down.clear()
        world.network.heal("application", machine.name)
        world.start()
        self.service.failure = None
        self.service.may_poll.set()
        return not self.name.endswith("denied")


async def watched(site, source, program, fault_name, *, is_fault_first=False):
    async def feed():
        async with site.client(Producer) as producer:
            for number in count():
                await is_fed.wait()
                await producer.send("in", b"%d" % number, partition=number % 2)
                await asyncio.sleep(0.7)

    async def progress():
        async with site.client(Consumer, group_id="workers") as auditor:
            with suppress(KafkaError):
                return len(service.handled), await auditor.committed(partitions, timeout_ms=500)
        return len(service.handled), None

    async def troubles(time_s):
        seen = []
        for _ in range(int(time_s / 0.13)):
            seen.append(service.consumer.trouble)
            await asyncio.sleep(0.13)
        return seen

    async def check():
        before, seen, after = await progress(), await troubles(12), await progress()
        if all(old != new for old, new in zip(before, after, strict=True)):
            assert not any(seen), f"a consumer that works has trouble: {next(filter(None, seen))}"
            return True
        # A check may fall between `resume` and the next step of the fetch loop.
        assert seen.count(None) <= 2 * (program == "take turns"), (
            f"a consumer that is stuck is healthy in {seen.count(None)} of {len(seen)} checks"
        )
        return False

    site.start_cluster(1)
    site.start_single(1, _PROPERTIES)
    partitions, is_fed = await site.create("in", 2), asyncio.Event()
    service = Service(site, partitions, source, program)
    fault, feeder = Fault(site, service, fault_name), asyncio.create_task(feed())
    if is_fault_first:
        await fault.begin()
    task = site.start(service.work())
    if not is_fault_first:
        assert not any(seen := await troubles(9)), f"an idle consumer has trouble: {next(filter(None, seen))}"
        await fault.begin()
    is_fed.set()
    await asyncio.sleep(_SETTLE_S)
    assert await check() == (fault_name == "none"), "the fault has no effect"
    if fault.repair() and fault_name != "none":
        await asyncio.sleep(_SETTLE_S)
        assert await check(), "the consumer does not recover"
    service.consumer.stop()
    feeder.cancel()
    await asyncio.wait([task, feeder])
