"""A stage without processes and sockets, on which the shipped controls, scenarios and judge run in virtual time."""

import asyncio
import json
import signal
from collections import defaultdict
from contextlib import ExitStack, nullcontext, suppress
from types import SimpleNamespace
from unittest.mock import patch

from client import ConsumerRecord, TimestampType
from client.producer.partitioner import partition_for_key
from cluster.ids import TopicPartition
from testkit.proxy.calls import Call
from testkit.proxy.relay import Proxy
from testkit.proxy.sink_relay import SinkRelay
from testkit.proxy.sink_requests import read_request
from testkit.verdict import outcome, run, scenarios, trial
from testkit.verdict.fields import Output
from testkit.verdict.plan import Plan
from testkit.verdict.report import exit_code
from testkit.verdict.sinks import parse_sink
from tests.fakes.virtual_loop import VirtualLoop
from tests.unit.testkit.verdict.programs import Api, Program, events_in

PARTITIONS = [TopicPartition("orders", n) for n in range(3)]
#: The scenarios for groups, transactions and several nodes skip themselves.
SCENARIOS = tuple(name for name in scenarios.SCENARIOS if name != "aborted-input")
_POLL_S = 0.1


def record(topic, partition, offset, key, value):
    return ConsumerRecord(topic, partition, offset, 0, TimestampType.CREATE_TIME, key, value, (), -1)


class VirtualStage:
    """The cluster and the API in memory. The stage is also its own admin client."""

    has_state = True
    cluster = SimpleNamespace(local=SimpleNamespace(nodes=[]))
    target = SimpleNamespace(config=dict)

    def __init__(self, plan, events, new_program):
        self.plan, self.events, self.new_program = plan, events, new_program
        self.admin, self.proxy, self.sink_relay, self.api = self, Proxy(), SinkRelay(), Api()
        self.has_input = asyncio.Event()

    async def load_input(self):
        pairs = [(each["id"].encode(), json.dumps(each).encode()) for each in self.events]
        self.records = [record("orders", partition_for_key(pair[0], 3), n, *pair) for n, pair in enumerate(pairs)]

    async def reset(self):
        self.logs, self.offsets, self.state = defaultdict(list), {}, {}
        if self.plan.reset:
            self.api.handle("GET", self.plan.reset)

    def append(self, topic, partition, key, value):
        log = self.logs[topic, partition]
        log.append(record(topic, partition, len(log), key, value))
        return TopicPartition(topic, partition), len(log) - 1

    async def feed(self, _producer, records):
        self.has_input.set()
        return [self.append(each.topic, each.partition, each.key, each.value) for each in records]

    def start_program(self):
        return VirtualProcess(self)

    async def run(self, command):
        await asyncio.sleep(_POLL_S)
        return 0, self.api.handle("GET", command[-1]).encode()

    async def read(self, topics, *, is_final=False):
        return [each for topic in sorted(topics) for each in self.logs[topic, 0]]

    async def decode(self, records):
        return [Output(each.topic, each.key, each.value) for each in records]

    def log_tail(self):
        return []

    async def end_offsets(self, topic):
        return {each: len(self.logs[each]) for each in PARTITIONS}

    async def list_group_offsets(self, group):
        return {PARTITIONS[n]: SimpleNamespace(offset=offset) for n, offset in self.offsets.items()}

    async def evict_all(self, groups):
        return 0

    async def fence_producers(self, ids):
        return {}


class VirtualProcess:
    """One start of a program. SIGTERM ends it at once, as it ends a process without a handler."""

    exit_code = 1

    def __init__(self, stage):
        self.clients = VirtualClients(stage)
        self.task = asyncio.create_task(self.run(stage.new_program(self.clients)))

    async def run(self, program):
        await asyncio.sleep(0.3)
        try:
            await program.run()
        except* OSError:
            pass

    @property
    def is_running(self):
        if self.task.done() and not self.task.cancelled():
            # Any other exception is a bug of the test.
            self.task.result()
        return not self.task.done()

    def send(self, number):
        awake = self.clients.awake
        {signal.SIGSTOP: awake.clear, signal.SIGCONT: awake.set}.get(number, self.task.cancel)()


class VirtualClients:
    """A program's clients, whose requests meet the faults and observers of the proxy and the relay."""

    def __init__(self, stage):
        self.stage, self.state = stage, stage.state
        self.positions = [stage.offsets.get(n, 0) for n in range(3)]
        self.awake = asyncio.Event()
        self.awake.set()

    async def poll(self):
        stage = self.stage
        await self.fetch()
        stage.has_input.clear()
        # The partition of the first input need not come first.
        batch = [each for n in (2, 0, 1) for each in stage.logs["orders", n][self.positions[n] :]]
        self.positions = [len(stage.logs[each]) for each in PARTITIONS]
        await (self.fetch() if batch else stage.has_input.wait())
        return [(each.partition, each.offset, each.value) for each in batch]

    async def fetch(self):
        partitions = [SimpleNamespace(partition=n, fetch_offset=at) for n, at in enumerate(self.positions)]
        await self.request("Fetch", "orders", lambda: None, partitions=partitions)

    async def commit(self, offsets):
        partitions = [SimpleNamespace(partition_index=n, committed_offset=at) for n, at in offsets.items()]
        await self.request("OffsetCommit", "orders", lambda: self.stage.offsets.update(offsets), partitions=partitions)

    async def send(self, topic, key, value):
        await self.request("Produce", topic, lambda: self.stage.append(topic, 0, key, value), partition_data=[])

    async def request(self, api, topic, handle, **entry):
        await self.awake.wait()
        proxy = self.stage.proxy
        body = SimpleNamespace(acks=-1, isolation_level=1, group_id="g")
        call = Call(api, SimpleNamespace(client_id=""), body, (), [(topic, SimpleNamespace(**entry))], {topic})
        fault = proxy.fault_for(call)
        # A producer repeats a request without a response by itself.
        with suppress(ConnectionResetError):
            await self.deliver(handle, fault, proxy.faults.by_id.values())

    async def call(self, method, path, body=""):
        await self.awake.wait()
        relay, request = self.stage.sink_relay, read_request(f"{method} {path} HTTP/1.1\r\n".encode())
        fault = relay.fault_for("API", request)
        return await self.deliver(lambda: self.stage.api.handle(method, path, body), fault, relay.faults)

    async def deliver(self, handle, fault, active_faults):
        action = fault and fault.action
        if fault:
            fault.fired += 1
        while action == "hold" and fault in active_faults:  # noqa: ASYNC110
            await asyncio.sleep(_POLL_S)
        if action in ("refuse", "error"):
            raise OSError(fault.error)
        response = handle()
        await asyncio.sleep(0)
        if action == "lose-response":
            raise ConnectionResetError
        return response


def verdict_of(parts, events=None, program=Program, **options):
    """Return the exit code and the report of `run --chaos`. The `options` are fields of its plan."""
    usual = {
        "command": (),
        "inputs": {"orders": None},
        "input_options": (),
        "outputs": parts.topics,
        "dead_letters": {"failed": ""} if parts.handler == "dead-letter" else {},
        "exactly_once": False,
        "id_fields": (),
        "totals": "totals" in parts.topics,
        "check": "/rows" if parts.has_api else None,
        "reset": "/reset",
        "sinks": (parse_sink("API=1", {}),) * parts.has_api,
        "scenarios": SCENARIOS,
        "hold_ms": 6000,
        "settle_ms": 2000,
        "timeout_ms": 60_000,
    }
    stage = VirtualStage(Plan(**usual | options), events or events_in(parts.order), lambda each: program(parts, each))
    printed = []
    with asyncio.Runner(loop_factory=VirtualLoop) as runner, ExitStack() as patches:
        for module in (outcome, run, scenarios, trial):
            patches.enter_context(patch.object(module, "time", SimpleNamespace(monotonic=runner.get_loop().time)))
        patches.enter_context(patch.multiple(trial, Producer=dict, closing_soon=nullcontext))
        patches.enter_context(patch.multiple(trial, send=stage.feed, POLL_S=_POLL_S))
        results = runner.run(run.run_series(stage, str, printed.append))
    return exit_code(results), "".join(printed)
