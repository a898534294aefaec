"""The simulated consumers, and the startup and shutdown of all clients of a run."""

import asyncio
import random
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

from client.consumer.fetch_session import FetchSession
from client.errors import ClientError
from client.network.connection import Connection
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.records.batch import iterate_batches
from cluster.records.record import decode_records
from cluster.wire.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData
from cluster.wire.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic
from tests.sim.checks.history import FINAL, History
from tests.sim.checks.invariants import Observer
from tests.sim.controller.administrator import Administrator
from tests.sim.controller.voter_changes import change_voters
from tests.sim.coordinators.committers import Committer
from tests.sim.coordinators.copiers import TARGET_PLAN, Copying
from tests.sim.coordinators.groups import Groups
from tests.sim.injection.faults import Injector
from tests.sim.queues.share_workers import ShareGroupLife
from tests.sim.replication.pipeliners import Pipeliner
from tests.sim.replication.producers import IdempotentProducer, LeaderOnlyProducer, Producer
from tests.sim.scenario import CLIENT_MACHINES, Scenario
from tests.sim.simulator.clients import NAMES_ONLY, Client, create_topics
from tests.sim.simulator.loop import Process, Violation
from tests.sim.simulator.world import World

FETCH_WAIT_MS: Final = 500
_LATEST: Final = -1


class Consumer:
    """Reads every partition from the beginning, in turn, until cancelled."""

    def __init__(self, client: Client, history: History, partitions: list[TopicPartition]) -> None:
        self._client = client
        self._history = history
        self._partitions = partitions
        self._observer: Observer = client.world.observer
        #: The next offset to read. Partitions that are added later also start at 0.
        self.positions: dict[TopicPartition, int] = defaultdict(int)
        self.latest: dict[TopicPartition, int] = {}
        #: The offsets of the records that were read.
        self.offsets: dict[TopicPartition, list[int]] = defaultdict(list)
        self._sessions: dict[int, FetchSession] = defaultdict(lambda: FetchSession(partitions_min=1))

    async def run(self) -> None:
        while True:
            partition = self._client.random.choice(self._partitions)
            try:
                rng = self._client.random.random()
                if rng < 0.1:
                    await self.ask_latest(partition)
                elif rng < 0.15:
                    await self.fetch_elsewhere(partition)
                elif rng < 0.35:
                    await self.fetch_in_session(partition)
                else:
                    await self.fetch(partition)
            except ClientError:
                self._client.forget_leader(partition)
                await self._client.pause()

    async def read_all(self, timeout_s: float) -> bool:
        """Read every partition to its end, and return whether that finished in time."""
        deadline_s = self._client.now_s() + timeout_s
        for partition in self._partitions:
            self.latest.pop(partition, None)
            while partition not in self.latest or self.positions[partition] < self.latest[partition]:
                if self._client.now_s() > deadline_s:
                    return False
                try:
                    if partition not in self.latest:
                        await self.ask_latest(partition)
                    else:
                        await self.fetch(partition)
                except ClientError:
                    self._client.forget_leader(partition)
                    await self._client.pause()
        return True

    async def ask_latest(self, partition: TopicPartition) -> None:
        """S11: the end offset that one client sees never decreases."""
        connection, leader = await self._client.leader(partition)
        requested = ListOffsetsPartition(
            partition_index=partition.partition, current_leader_epoch=leader.epoch, timestamp=_LATEST
        )
        request = ListOffsetsRequest(
            replica_id=-1, topics=(ListOffsetsTopic(name=partition.topic, partitions=(requested,)),)
        )
        response = (await connection.call(request)).topics[0].partitions[0]
        if response.error_code != ErrorCode.NONE:
            await self._on_error(partition, response.error_code)
            return
        self._history.on_latest(self._client.name, partition, response.offset)
        self.latest[partition] = response.offset

    async def fetch(self, partition: TopicPartition) -> None:
        connection, leader = await self._client.leader(partition)
        found = await self._ask(connection, partition, leader.epoch)
        if found.error_code != ErrorCode.NONE:
            await self._on_error(partition, found.error_code)
        else:
            self._take(partition, _records(found))

    async def fetch_in_session(self, partition: TopicPartition) -> None:
        """Read all partitions of one leader."""
        connection, leader = await self._client.leader(partition)
        topics = {}
        for each in self._partitions:
            if each == partition or self._client.known_leader(each) == leader.broker_id:
                requested = FetchPartition(
                    partition=each.partition,
                    current_leader_epoch=self._client.epoch(each),
                    fetch_offset=self.positions[each],
                    partition_max_bytes=1 << 20,
                )
                topics.setdefault(each.topic, FetchTopic(topic=each.topic, partitions=[])).partitions.append(requested)
        request = FetchRequest(max_wait_ms=FETCH_WAIT_MS, min_bytes=1, topics=list(topics.values()))
        session = self._sessions[leader.broker_id]
        response = await connection.call(session.shorten(request), version_max=NAMES_ONLY)
        session.complete(request, response)
        self._observer.count(f"fetch in session {ErrorCode(response.error_code).name}")
        for topic in response.responses:
            for found in topic.partitions:
                each = TopicPartition(topic.topic, found.partition_index)
                if found.error_code != ErrorCode.NONE:
                    await self._on_error(each, found.error_code)
                else:
                    self._take(each, _records(found))

    async def fetch_elsewhere(self, partition: TopicPartition) -> None:
        """S25: a broker other than the leader never serves uncommitted records."""
        connection = await self._client.any_connection()
        found = await self._ask(connection, partition, self._client.epoch(partition))
        if found.error_code == ErrorCode.NONE:
            self._take(partition, _records(found))
        else:
            self._observer.count(f"fetch elsewhere {ErrorCode(found.error_code).name}")

    async def _ask(self, connection: Connection, partition: TopicPartition, epoch: int) -> PartitionData:
        requested = FetchPartition(
            partition=partition.partition,
            current_leader_epoch=epoch,
            fetch_offset=self.positions[partition],
            partition_max_bytes=self._client.random.choice((1, 1000, 1 << 20)),
        )
        request = FetchRequest(
            max_wait_ms=FETCH_WAIT_MS, min_bytes=1, topics=(FetchTopic(topic=partition.topic, partitions=(requested,)),)
        )
        response: FetchResponse = await connection.call(request, version_max=NAMES_ONLY)
        found: PartitionData = response.responses[0].partitions[0]
        return found

    async def _on_error(self, partition: TopicPartition, error_code: int) -> None:
        code = ErrorCode(error_code)
        self._observer.count(f"fetch {code.name}")
        if code is ErrorCode.OFFSET_OUT_OF_RANGE:
            raise Violation(
                f"lost-write: {self._client.name} has read {partition} up to {self.positions[partition]}, "
                "which is out of range now"
            )
        self._client.forget_leader(partition)
        await self._client.pause()

    def _take(self, partition: TopicPartition, data: bytes) -> None:
        self._observer.on_served(partition, data)
        position = self.positions[partition]
        records = []
        for at, header in iterate_batches(data):
            self._check_committed(partition, header.next_offset)
            for record in decode_records(data, header, at):
                # The first batch is returned whole, so it may start before the requested offset.
                if record.offset >= self.positions[partition]:
                    assert record.key is not None
                    records.append((record.offset, int(record.key)))
                    position = record.offset + 1
        self.positions[partition] = position
        self.offsets[partition] += [offset for offset, _ in records]
        if records:
            self._history.on_poll(self._client.name, partition, records)

    def _check_committed(self, partition: TopicPartition, end: int) -> None:
        committed_end = self._observer.committed_end(partition)
        if end > committed_end:
            raise Violation(f"dirty-read: {partition} was read up to {end}, committed is {committed_end}")


def _records(found: PartitionData) -> bytes:
    records = found.records or b""
    assert isinstance(records, bytes | bytearray | memoryview)
    return bytes(records)


class Workload:
    """All clients of a run."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._random = random.Random(world.scenario.seed * 104_729 + 2)
        self.history = History()
        self.partitions = partitions_of(world.scenario)
        self.producers: list[Producer] = []
        self.consumers: list[Consumer] = []
        self.committers: list[Committer] = []
        self.groups = Groups(world, self._run)
        self.copying = Copying(world, self.client, self._run)
        self.share_group: ShareGroupLife | None = None
        self._writing: list[asyncio.Task[Any]] = []
        self._changing_voters: asyncio.Task[None] | None = None
        self._administering: asyncio.Task[Any] | None = None
        self._number = 0
        self._processes: list[Process] = []

    def client(self) -> tuple[Client, Process]:
        self._number += 1
        machine = CLIENT_MACHINES[self._number % len(CLIENT_MACHINES)]
        process = self._world.loop.new_process(f"client-{self._number}", machine)
        self._processes.append(process)
        return Client(self._world, process, self._random.randrange(1 << 30)), process

    def start(self) -> None:
        scenario = self._world.scenario
        for number in range(scenario.producers + scenario.idempotent_producers):
            client, process = self.client()
            kind = IdempotentProducer if number < scenario.idempotent_producers else Producer
            producer = kind(client, self.history, self.partitions)
            self.producers.append(producer)
            self._writing.append(self._run(process, producer.run()))
        for _ in range(scenario.consumers):
            client, process = self.client()
            consumer = Consumer(client, self.history, self.partitions)
            self.consumers.append(consumer)
            self._run(process, consumer.run())
        for _ in range(scenario.committers):
            client, process = self.client()
            committer = Committer(client, scenario.topics[0].name, scenario.pause_s)
            self.committers.append(committer)
            self._run(process, committer.run())
        if scenario.consumers:
            client, process = self.client()
            self._run(process, Pipeliner(client, self.partitions, commits=scenario.committers > 0).run())
        if scenario.chores_s is not None:
            client, process = self.client()
            self._administering = self._run(process, Administrator(client, self.partitions).run())
        if scenario.voter_changes_s is not None:
            client, process = self.client()
            self._changing_voters = self._run(process, change_voters(client, scenario.voter_changes_s))
        for _ in range(scenario.leader_only_producers):
            client, process = self.client()
            self.producers.append(LeaderOnlyProducer(client, self.history, self.partitions))
            self._writing.append(self._run(process, self.producers[-1].run()))

    async def start_share_group(self, injector: Injector, timeout_s: float) -> None:
        if self._world.scenario.sharing is not None:
            seed = self._world.scenario.seed * 86_028_121
            self.share_group = ShareGroupLife(self._world, seed, injector.strike, self._run, lambda: self.client()[1])
            await self.share_group.prepare(timeout_s)
            self.share_group.start()

    def leave(self) -> None:
        """All clients end at once."""
        if self.share_group is not None:
            self.share_group.leave()
        self.groups.leave()
        for process in self._processes:
            self._world.loop.kill(process)

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Keep the clients from running, except the members of groups."""
        for process in self._processes:
            self._world.loop.pause(process)
        yield
        for process in self._processes:
            self._world.loop.resume(process)

    def end_chores(self) -> None:
        """Stop the admin operations. A request in flight may still be applied."""
        for task in (self._administering, self._changing_voters):
            if task is not None:
                task.cancel()

    async def stop_writing(self) -> None:
        """Stop the producers and wait until every write has completed."""
        for producer in self.producers:
            producer.stopping = True
        await asyncio.gather(*self._writing)

    async def finish_share_group(self, timeout_s: float) -> None:
        """Raises Violation. The final reader must have read everything."""
        if self.share_group is not None:
            await self.share_group.finish(lambda partition: self._final_reader.offsets[partition], timeout_s)

    def written_since(self, since_s: float) -> bool:
        """Return whether every partition has acknowledged a write since `since_s`."""
        return all(
            any(producer.acknowledged_s.get(partition, -1.0) > since_s for producer in self.producers)
            for partition in self.partitions
        )

    def unwritten_only_by_chance(self, since_s: float) -> bool:
        """Return whether no producer has chosen any partition that has acknowledged no write since `since_s`."""
        written = {key for each in self.producers for key, at_s in each.acknowledged_s.items() if at_s > since_s}
        counted = (each for each in self.producers if not isinstance(each, LeaderOnlyProducer))
        return all(key in written for each in counted for key, at_s in each.chosen_s.items() if at_s > since_s)

    def committed_since(self, since_s: float) -> bool:
        """Return whether every committer has committed since `since_s`."""
        return all(committer.last_success_s > since_s for committer in self.committers)

    async def create_topics(self, timeout_s: float) -> bool:
        """Create the scenario's topics, and return whether that succeeded in time."""
        client, process = self.client()
        scenario = self._world.scenario
        topics = scenario.topics if scenario.copying is None else (*scenario.topics, TARGET_PLAN)
        return await self._run(process, create_topics(client, topics, client.now_s() + timeout_s))

    async def read_all(self, timeout_s: float) -> bool:
        """Read every partition from the beginning with a new client, and return whether that finished in time."""
        client, process = self.client()
        client.name = FINAL
        consumer = self._final_reader = Consumer(client, self.history, self.partitions)
        complete = False

        async def read() -> None:
            nonlocal complete
            complete = await consumer.read_all(timeout_s)

        await self._run(process, read())
        return complete

    def _run(self, process: Process, work: Any) -> "asyncio.Task[Any]":
        return self._world.act(work, process.name, process)


def partitions_of(scenario: Scenario) -> list[TopicPartition]:
    return [TopicPartition(topic.name, number) for topic in scenario.topics for number in range(topic.partitions)]
