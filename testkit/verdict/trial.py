"""One run of the program on an empty cluster: the steps of which scenarios consist."""

import asyncio
import signal
import time
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any, Final

from client import ConsumerRecord, Producer
from cluster.former_names import add_former_names
from cluster.ids import TopicPartition
from node.runtime.processes import describe_exit
from testkit.proxy.calls import Call
from testkit.proxy.rules import Fault
from testkit.verdict.judge import Undecided
from testkit.verdict.program import Program
from testkit.verdict.stage import INTERNAL_TOPIC, POLL_S, Stage
from testkit.verdict.traffic import ProgramStart, Traffic, commits_nothing
from tools.test_support.topics import checked

#: A program that exits this often in a row, without committing or writing anything, is not started again.
_FUTILE_STARTS_MAX: Final = 5
#: What Kubernetes allows between SIGTERM and SIGKILL.
_GRACE_S: Final = 30.0


@dataclass
class Profile:
    """A description of how the program behaves without faults.

    Its times decide when a scenario acts, and never the verdict.
    """

    apis: set[str] = field(default_factory=set)
    #: The topics whose records are compared, and those that are not even dead letters.
    outputs: set[str] = field(default_factory=set)
    ignored: set[str] = field(default_factory=set)
    subscriptions: set[tuple[str, str]] = field(default_factory=set)
    #: The longest pause in its work. A longer one suggests that it is stuck.
    pause_s: float = 0.0
    #: For how long it writes after its last commit.
    linger_s: float = 0.0
    #: It does not commit its last records soon, so it is stopped instead of awaited.
    needs_stop: bool = False
    #: An earlier scenario has shown a loss, which waiting did not repair.
    has_lost: bool = False


class Trial:
    """One run of the program from an empty cluster, with the steps that a scenario can take.

    A trial starts and kills the program, feeds its input and injects faults. Its methods raise KafkaError, TimeoutError
    and Undecided.
    """

    def __init__(self, stage: Stage, profile: Profile, producer: Producer) -> None:
        self.stage = stage
        self.profile = profile
        self.traffic = Traffic(self._is_ignored)
        self.timeout_s = stage.plan.timeout_ms / 1000
        #: For each input partition, the offset after the last record that was fed.
        self.ends: dict[TopicPartition, int] = {}
        self.unfed = list(stage.records)
        #: Which fault did not happen, if any.
        self.unfired = ""
        #: Why a pass may be chance, if it may. The scenario is then tried again.
        self.retry_reason = ""
        self.kills_at_commit = False
        self.longest_pause_s = 0.0
        self._producer = producer
        self._program: Program | None = None
        self._active_at = time.monotonic()
        self._futile_starts = 0
        self._work_at_start = 0

    def on_request(self, call: Call, fault: Fault | None) -> None:
        progress = self.traffic.progress
        commits = self.traffic.commits
        was_reading = self.is_reading
        self.traffic.observe(call, fault)
        if self.kills_at_commit and self.traffic.commits > commits:
            self.kills_at_commit = False
            self.signal(signal.SIGKILL)
        if self.traffic.progress > progress:
            self.longest_pause_s = max(self.longest_pause_s, self.idle_s if was_reading else 0)
            self._active_at = time.monotonic()

    def _is_ignored(self, topic: str) -> bool:
        named = self.stage.plan.outputs
        return (topic not in named if named else topic in self.profile.ignored) and not INTERNAL_TOPIC.search(topic)

    # Observations.

    def has_offered(self, share: float) -> bool:
        """Return whether the program has tried to commit this share of the input."""
        offered = sum(self.traffic.offered.get(key, 0) for key in self.ends)
        return self.traffic.commits > 0 and offered >= share * len(self.stage.records)

    @property
    def has_ended_well(self) -> bool:
        return self._program is not None and self._program.exit_code == 0

    @property
    def idle_s(self) -> float:
        return time.monotonic() - self._active_at

    @property
    def is_running(self) -> bool:
        return self._program is not None and self._program.is_running

    @property
    def is_reading(self) -> bool:
        return self.ends.keys() <= self.traffic.current_start.last_fetch.keys()

    @property
    def has_fetched_all(self) -> bool:
        return all(self.traffic.current_start.last_fetch.get(key, 0) >= end for key, end in self.ends.items())

    @property
    def reread_count(self) -> int:
        """How much of the input this start of the program has asked for."""
        return sum(max(0, end - self.traffic.current_start.lowest_fetch.get(key, 0)) for key, end in self.ends.items())

    async def until(self, condition: Callable[[], object], limit_s: float, *, restarts: bool = False) -> bool:
        """Wait for `condition`. If the program exits first, start it again or give up."""
        deadline = time.monotonic() + limit_s
        while not condition():
            if time.monotonic() > deadline or not (restarts or self.is_running):
                return False
            if restarts:
                await self.keep_running()
            await asyncio.sleep(POLL_S)
        return True

    # The program.

    async def keep_running(self) -> None:
        """Start the program unless it runs, as a service manager would."""
        if self.is_running:
            return
        work = self.traffic.commits + self.traffic.writes - len(self.unfed)
        if self._program is not None:
            ending = describe_exit(self._program.exit_code or 0)
            self.traffic.lines.append(f"-- the program ended ({ending})")
            self._futile_starts = self._futile_starts + 1 if work == self._work_at_start else 0
            await self.kill()
            if self._futile_starts >= _FUTILE_STARTS_MAX:
                raise Undecided(f"the program ended {_FUTILE_STARTS_MAX} times in a row without progress ({ending})")
        self._work_at_start = work
        self._active_at = time.monotonic()
        self.traffic.starts.append(ProgramStart())
        stage = self.stage
        self._program = Program(stage.plan.command, stage.variables(stage.proxy_servers), stage.log, stage.log)

    async def start(self) -> None:
        """Return once the program reads every input partition, so that its start offsets are chosen."""
        await self.keep_running()
        apis = self.traffic.apis
        if not await self.until(lambda: self.is_reading or "ShareFetch" in apis, self.timeout_s, restarts=True):
            unread = min(self.ends.keys() - self.traffic.current_start.last_fetch.keys())
            problem = (
                f"read {unread.topic}/{unread.partition} -> check --input, create other topics with --output"
                if apis
                else "connected -> take its address from KAFKA_BOOTSTRAP_SERVERS"
            )
            raise Undecided(f"after {self.timeout_s:g} s the program has not {problem}, or raise --timeout")
        if "ShareFetch" in apis:
            raise Undecided("the scenarios do not cover share groups -> test the program with blumfeld fault")

    def signal(self, number: signal.Signals) -> None:
        if self._program is not None and self.is_running:
            self._program.send(number)
            if (line := f"-- {number.name}") not in self.traffic.lines[-1:]:
                self.traffic.lines.append(line)

    async def stop(self) -> None:
        self.signal(signal.SIGTERM)
        await self.await_exit()

    async def await_exit(self) -> None:
        await self.until(lambda: False, _GRACE_S)
        await self.kill()

    async def kill(self) -> None:
        """Kill the program, and end its sessions and transactions as their timeouts would."""
        if self._program is None:
            return
        deadline = time.monotonic() + self.timeout_s
        while self.is_running or self.stage.proxy.has_clients:
            if time.monotonic() > deadline:
                raise Undecided(
                    "a client has outlived kill -9 -> run the program in the foreground, not in a container"
                )
            self.signal(signal.SIGKILL)
            await asyncio.sleep(POLL_S)
        self._program = None
        await self.stage.admin.evict_all(self.traffic.groups)
        for result in (
            await self.stage.admin.fence_producers(list(self.traffic.current_start.transactional_ids))
        ).values():
            checked(result)

    # Input and faults.

    def next_records(self, share: float) -> list[ConsumerRecord]:
        return self.unfed[: max(1, round(len(self.stage.records) * share))]

    async def feed(self, share: float = 1.0) -> None:
        """Write this share of the input, and at least one record while there is any."""
        records = self.next_records(share)
        del self.unfed[: len(records)]
        if records:
            self.ends |= await send(self._producer, records)
            self._active_at = time.monotonic()

    def add_fault(self, action: str, api: str, **fields: Any) -> Fault:
        return self.stage.proxy.faults.add(Fault(action, api, **fields))

    def clear_faults(self, *faults: Fault) -> None:
        """Remove these faults, by default all."""
        active = self.stage.proxy.faults.by_id
        for fault in faults or list(active.values()):
            del active[fault.id]


async def send(producer: Producer, records: Sequence[ConsumerRecord]) -> dict[TopicPartition, int]:
    """Return the offset after the last record in each partition."""
    deliveries = [
        await producer.send(
            each.topic,
            each.value,
            key=each.key,
            headers=each.headers,
            timestamp_ms=each.timestamp,
            partition=each.partition,
        )
        for each in records
    ]
    return {TopicPartition(each.topic, each.partition): each.offset + 1 for each in [await sent for sent in deliveries]}


@asynccontextmanager
async def new_trial(stage: Stage, profile: Profile) -> AsyncIterator[Trial]:
    await stage.reset()
    async with Producer(stage.target.config()) as producer:
        trial = Trial(stage, profile, producer)
        for topic in stage.plan.inputs:
            trial.ends |= await stage.admin.end_offsets(topic)
        stage.proxy.on_request = trial.on_request
        stage.proxy.is_exempt = commits_nothing
        try:
            yield trial
        finally:
            try:
                await trial.kill()
            finally:
                trial.clear_faults()


add_former_names(__name__)
