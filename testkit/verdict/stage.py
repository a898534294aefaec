"""What all scenarios share: the cluster, its proxy, the input, and the check and reset commands."""

import asyncio
import os
import re
import shutil
import signal
import sys
import tempfile
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import IO, Final

from client import Consumer, ConsumerRecord, NewTopic, SchemaRegistry, TimestampType
from client.admin.admin import Admin
from client.producer.partitioner import partition_for_key
from cluster.ids import TopicPartition
from testkit.proxy.relay import Proxy
from testkit.proxy.sink_relay import SinkRelay
from testkit.temporary.cluster_handle import ClusterHandle, variables_for
from testkit.verdict.decoding import OutputDecoder
from testkit.verdict.fields import Output
from testkit.verdict.findings import Undecided
from testkit.verdict.members import evict_all
from testkit.verdict.plan import Plan
from testkit.verdict.program import Program
from tools.target import Target
from tools.test_support.reset import reset
from tools.test_support.topics import end_offsets
from tools.waiting import wait_until

#: The state topics of Kafka Streams, Faust and Quix Streams, and the cluster's own topics.
INTERNAL_TOPIC: Final = re.compile(r"^(_|changelog__|repartition__)|-(changelog|repartition)$|-subscription-\w+-topic$")
POLL_S: Final = 0.02
#: Stands for the topic of the ids that the --drive command gets and prints.
DRIVE: Final = "--drive"
#: Numbers of this length are in no record by chance.
_DRIVEN_IDS: Final = range(7_000_001, 7_000_051)
_FORMATS: Final = {".csv": "csv", ".json": "json-values"}
RECORDS_MIN: Final = 12
_RECORDS_MAX: Final = 10_000
_TAIL_BYTES: Final = 2000
_TAIL_LINES: Final = 8


class BadInput(Exception):
    """The error for an input file that cannot be used. The message gives the cause and a fix."""


@dataclass
class Stage:
    """The cluster, the proxy and the input on which all trials of one command run.

    Its methods raise KafkaError, TimeoutError and Undecided.
    """

    plan: Plan
    cluster: ClusterHandle
    target: Target
    admin: Admin
    proxy: Proxy
    proxy_servers: str
    #: Receives what the program and the commands print in the current scenario.
    log: IO[bytes]
    records: list[ConsumerRecord] = field(default_factory=list)
    sink_relay: SinkRelay = field(default_factory=SinkRelay)
    #: The sinks' variables, with the addresses of the relay.
    relayed_sinks: dict[str, str] = field(default_factory=dict)

    @cached_property
    def _decoder(self) -> OutputDecoder:
        # The registry starts at its first request.
        url = self.cluster.local.schema_registry_url or ""
        return OutputDecoder(SchemaRegistry(url, timeout_ms=self.plan.timeout_ms))

    @property
    def second_state_directory(self) -> Path:
        return self.cluster.local.directory / "second-program-state"

    @property
    def _state_directory(self) -> Path:
        return self.cluster.local.directory / "program-state"

    @property
    def has_state(self) -> bool:
        """Whether the program may have stored records outside the cluster."""
        has_files = any(files for *_, files in os.walk(self._state_directory))
        return has_files or bool(self.plan.reset or self.plan.check or self.plan.sinks)

    def variables(self, servers: str, state_directory: Path | None = None) -> dict[str, str]:
        state_directory = state_directory or self._state_directory
        # Kafka Streams keeps its state below java.io.tmpdir by default.
        java = f'"-Djava.io.tmpdir={state_directory}" {os.environ.get("JAVA_TOOL_OPTIONS", "")}'.strip()
        return variables_for(servers, self.cluster) | {
            "BLUMFELD_STATE_DIR": str(state_directory),
            "JAVA_TOOL_OPTIONS": java,
            **{each.variable: each.address for each in self.plan.sinks},
        }

    def start_program(self, instance: int = 1) -> Program:
        """Start the program under test, behind the proxy and the sinks' relay. Raises OSError."""
        variables = self.variables(self.proxy_servers, None if instance == 1 else self.second_state_directory)
        variables |= self.relayed_sinks | {"BLUMFELD_INSTANCE": str(instance)}
        return Program(self.plan.command, variables, self.log, self.log)

    async def decode(self, records: Sequence[ConsumerRecord]) -> list[Output]:
        return await asyncio.to_thread(self._decoder.decode, records)

    async def load_input(self) -> None:
        """Read the files with `blumfeld produce`, once, so that all runs get the same times. Raises BadInput."""
        if self.plan.drive:
            self.records = [
                ConsumerRecord(DRIVE, 0, 0, 0, TimestampType.CREATE_TIME, None, b"%d" % each, (), -1)
                for each in _DRIVEN_IDS
            ]
            return
        await self.reset()
        placed = []
        for topic, file in self.plan.inputs.items():
            produce = [sys.executable, "-P", "-m", "blumfeld", "produce", topic, "--file", str(file), "-q", "-p", "0"]
            if not any(each.partition("=")[0] == "--format" for each in self.plan.input_options):
                produce += ["--format", _FORMATS.get(file.suffix.lower(), "lines")]
            if (await self.run([*produce, *self.plan.input_options]))[0]:
                raise BadInput(f"{file} cannot be loaded: {' '.join(self.log_tail()[-2:])}")
            ends = await self.end_offsets(topic)
            if not RECORDS_MIN <= (size := sum(ends.values())) <= _RECORDS_MAX:
                raise BadInput(f"an input needs {RECORDS_MIN} to {_RECORDS_MAX:,} records, and {file} has {size:,}")
            records = await self.read([topic])
            for at, each in enumerate(records):
                partition = at % len(ends) if each.key is None else partition_for_key(each.key, len(ends))
                placed.append((at / size, each._replace(partition=partition)))
        self.records = [record for _, record in sorted(placed, key=lambda each: each[0])]

    async def end_offsets(self, topic: str) -> dict[TopicPartition, int]:
        return await end_offsets(self.admin, topic)

    async def evict_all(self, groups: Collection[str]) -> int:
        return await evict_all(self.admin, groups)

    async def reset(self) -> None:
        """Return to empty topics, no groups and no state."""
        self.log.truncate(0)
        await reset(self.admin, None, replace(self.target, timeout_ms=self.plan.timeout_ms), keep_topics=False)
        await self.sink_relay.cut_all()
        for directory in (self._state_directory, self.second_state_directory):
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir(exist_ok=True)
        names = {*self.plan.inputs, *self.plan.outputs, *self.plan.dead_letters}
        for name in names:
            await self.admin.create_topic(NewTopic(name=name))

        async def look_up() -> None:
            for name in names:
                await self.end_offsets(name)

        await wait_until(look_up, self.plan.timeout_ms)
        if self.plan.reset and (code := (await self.run(["sh", "-c", self.plan.reset]))[0]):
            raise Undecided(f"the reset command ended with {code}")

    async def run(self, command: Sequence[str]) -> tuple[int, bytes]:
        """Run a command that bypasses the proxy and the relay. Return its exit code and its standard output."""
        with tempfile.TemporaryFile() as output:
            program = Program(command, self.variables(self.target.bootstrap_servers), output, self.log)

            async def obstacle() -> str | None:
                return f"`{command[-1]}` has not ended -> raise --timeout" if program.exit_code is None else None

            try:
                await wait_until(obstacle, self.plan.timeout_ms)
            finally:
                # A reset command that has ended may have started a database, which stays.
                if program.exit_code is None:
                    program.send(signal.SIGKILL)
            output.seek(0)
            return program.exit_code or 0, output.read()

    async def read(self, topics: Collection[str], *, is_final: bool = False) -> list[ConsumerRecord]:
        """Return the committed records. A final read waits for the markers of all transactions."""
        records: list[ConsumerRecord] = []
        config = self.target.config(
            isolation_level="read_committed",
            auto_offset_reset="earliest",
            fetch_max_wait_ms=20,
            allow_auto_create_topics=False,
        )

        async def attempt() -> None:
            records.clear()
            ends: dict[TopicPartition, int] = {}
            for topic in topics:
                ends |= await self.end_offsets(topic)
            async with Consumer(config) as consumer:
                consumer.assign(list(ends))
                ends = ends if is_final else await consumer.end_offsets(list(ends))
                while ends := {key: end for key, end in ends.items() if await consumer.position(key) < end}:
                    records.extend(await consumer.poll(20))

        if topics:
            await wait_until(attempt, self.plan.timeout_ms)
        return sorted(records, key=lambda each: each[:3])

    def log_tail(self) -> list[str]:
        size = os.fstat(self.log.fileno()).st_size
        return (
            os.pread(self.log.fileno(), _TAIL_BYTES, max(0, size - _TAIL_BYTES))
            .decode(errors="replace")
            .splitlines()[-_TAIL_LINES:]
        )
