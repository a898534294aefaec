"""Measures group scalability: members per group, number of groups, committed offsets, and coordinator failover.

    python bench/groups.py
    python bench/groups.py --members 2000 --groups 5000

Starts three nodes of this checkout. Every member has its own connection and sends heartbeats like a client. After the
coordinator is killed, all offsets are read back, and any difference is an error.
"""

import argparse
import asyncio
import subprocess
import time
from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import asynccontextmanager
from typing import Any, Final

import usage
from local import BLUMFELD, LocalCluster, local_cluster

from client.errors import ClientError
from client.network.connection import Connection, ConnectionSettings
from cluster.errors import ErrorCode
from cluster.host.clock import SystemClock
from cluster.ids import Endpoint
from cluster.wire.messages.groups import (
    FindCoordinatorRequest,
    HeartbeatRequest,
    JoinGroupRequest,
    JoinGroupRequestProtocol,
    JoinGroupResponse,
    SyncGroupRequest,
    SyncGroupRequestAssignment,
)
from cluster.wire.messages.offsets import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
)
from cluster.wire.schema import Request

PORT: Final = 21292
GROUP: Final = "large"
TOPIC: Final = "read"
#: The number of offset commits or fetches in flight.
PARALLEL: Final = 50
WAIT_TIMEOUT_S: Final = 60.0
_SETTINGS: Final = ConnectionSettings(
    client_id="bench", connect_timeout_ms=10_000, request_timeout_ms=120_000, frame_size_max=100 * 2**20
)


class Nodes:
    """A three-node cluster and the connections to it."""

    def __init__(self, cluster: LocalCluster) -> None:
        self._folder = cluster.folder
        self._pids = {node.node_id: node.pid for node in cluster.nodes}
        self._ports = {node.node_id: node.port for node in cluster.nodes}
        self._connections: dict[Endpoint, Connection] = {}

    async def coordinator(self, group_id: str) -> tuple[int, Endpoint]:
        """Wait for the group's coordinator, and return its broker id and address."""
        while True:
            for port in tuple(self._ports.values()):
                try:
                    shared = await self.shared(Endpoint("127.0.0.1", port))
                    response = await shared.call(FindCoordinatorRequest(coordinator_keys=[group_id]), timeout_ms=5000)
                except ClientError:
                    continue
                found = response.coordinators[0]
                if found.error_code == ErrorCode.NONE and found.node_id in self._ports:
                    return found.node_id, Endpoint(found.host, found.port)
            await asyncio.sleep(0.02)

    async def shared(self, endpoint: Endpoint) -> Connection:
        """Return a shared connection to `endpoint`."""
        known = self._connections.get(endpoint)
        if known is None or not known.is_open:
            known = self._connections[endpoint] = await self.connect(endpoint)
        return known

    async def connect(self, endpoint: Endpoint) -> Connection:
        return await Connection.open(endpoint, _SETTINGS, SystemClock())

    async def ask(self, group_id: str, request: Request[Any], retriable: Iterable[ErrorCode]) -> Any:
        """Send a request to the group's coordinator and return the response. Retry retriable errors until the
        timeout.
        """
        codes = frozenset(retriable)
        async with asyncio.timeout(WAIT_TIMEOUT_S):
            while True:
                try:
                    _, endpoint = await self.coordinator(group_id)
                    response = await (await self.shared(endpoint)).call(request)
                    if _code(response) not in codes:
                        return response
                except ClientError:
                    pass
                await asyncio.sleep(0.02)

    def kill(self, node_id: int) -> None:
        subprocess.run(
            [*BLUMFELD, "node", "kill", str(node_id), "--dir", self._folder], check=True, stdout=subprocess.DEVNULL
        )
        del self._ports[node_id], self._pids[node_id]

    def memory(self) -> str:
        sizes = (usage.memory_mb(usage.processes_of([pid])) for pid in self._pids.values())
        return ", ".join(f"{size:.0f}" for size in sizes) + " MB"

    def close(self) -> None:
        for connection in self._connections.values():
            connection.abort()


#: Errors from a coordinator that is unavailable, still loading, or no longer responsible.
_COORDINATOR_ERRORS = (
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.NOT_COORDINATOR,
)


def _code(response: Any) -> ErrorCode:
    """Return the error code of the response, or of its first part."""
    for name in ("groups", "topics"):
        parts = getattr(response, name, None)
        if parts:
            return _code(parts[0])
    if hasattr(response, "error_code"):
        return ErrorCode(response.error_code)
    return _code(response.partitions[0]) if getattr(response, "partitions", None) else ErrorCode.NONE


class Member:
    """A member of GROUP with its own connection."""

    def __init__(self, nodes: Nodes, number: int) -> None:
        self._nodes = nodes
        self._number = number
        self._connection: Connection | None = None
        self.member_id = ""
        self.generation = -1

    async def call(self, request: Request[Any]) -> Any:
        connection = self._connection
        if connection is None or not connection.is_open:
            _, endpoint = await self._nodes.coordinator(GROUP)
            connection = self._connection = await self._nodes.connect(endpoint)
        return await connection.call(request)

    async def join(self) -> JoinGroupResponse:
        """Return when the group's next generation has begun."""
        while True:
            response = await self.call(
                JoinGroupRequest(
                    group_id=GROUP,
                    session_timeout_ms=30_000,
                    rebalance_timeout_ms=60_000,
                    member_id=self.member_id,
                    protocol_type="consumer",
                    protocols=[JoinGroupRequestProtocol(name="range", metadata=bytes(60))],
                )
            )
            assert isinstance(response, JoinGroupResponse)
            self.member_id = response.member_id or self.member_id
            if response.error_code == ErrorCode.NONE:
                self.generation = response.generation_id
                return response
            if response.error_code not in (ErrorCode.MEMBER_ID_REQUIRED, *_COORDINATOR_ERRORS):
                raise RuntimeError(f"member {self._number} cannot join: {ErrorCode(response.error_code).name}")

    async def settle(self) -> None:
        """Join and sync until the generation is stable."""
        while True:
            joined = await self.join()
            assignments = [
                SyncGroupRequestAssignment(member_id=member.member_id, assignment=bytes(100))
                for member in joined.members
            ]
            response = await self.call(
                SyncGroupRequest(
                    group_id=GROUP,
                    generation_id=self.generation,
                    member_id=self.member_id,
                    protocol_type="consumer",
                    protocol_name="range",
                    assignments=assignments,
                )
            )
            if response.error_code == ErrorCode.NONE:
                return
            if response.error_code != ErrorCode.REBALANCE_IN_PROGRESS:
                raise RuntimeError(f"member {self._number} cannot sync: {ErrorCode(response.error_code).name}")

    async def heartbeat(self) -> ErrorCode:
        response = await self.call(
            HeartbeatRequest(group_id=GROUP, generation_id=self.generation, member_id=self.member_id)
        )
        return ErrorCode(response.error_code)

    async def heartbeat_after_failover(self) -> ErrorCode:
        """Return the result of the first heartbeat that reaches a working coordinator."""
        async with asyncio.timeout(WAIT_TIMEOUT_S):
            while True:
                try:
                    if (code := await self.heartbeat()) not in _COORDINATOR_ERRORS:
                        return code
                except ClientError:
                    pass
                await asyncio.sleep(0.05)

    def close(self) -> None:
        if self._connection is not None:
            self._connection.abort()


def committed(group: int, partition: int) -> int:
    return group * 1000 + partition


async def commit_all(nodes: Nodes, groups: int, partitions: int) -> None:
    gate = asyncio.Semaphore(PARALLEL)

    async def commit(group: int) -> None:
        request = OffsetCommitRequest(
            group_id=f"group-{group}",
            topics=[
                OffsetCommitRequestTopic(
                    name=TOPIC,
                    partitions=[
                        OffsetCommitRequestPartition(
                            partition_index=number, committed_offset=committed(group, number), committed_metadata=""
                        )
                        for number in range(partitions)
                    ],
                )
            ],
        )
        async with gate:
            response = await nodes.ask(request.group_id, request, _COORDINATOR_ERRORS)
        if (code := _code(response)) is not ErrorCode.NONE:
            raise RuntimeError(f"a commit failed: {code.name}")

    await asyncio.gather(*(commit(group) for group in range(groups)))


async def read_all(nodes: Nodes, groups: int, partitions: int) -> None:
    """Read all offsets back. Raises RuntimeError if one differs from the committed value."""
    gate = asyncio.Semaphore(PARALLEL)

    async def read(group: int) -> None:
        group_id = f"group-{group}"
        request = OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id=group_id, topics=None)])
        async with gate:
            response = await nodes.ask(group_id, request, _COORDINATOR_ERRORS)
        found = {
            item.partition_index: item.committed_offset
            for topic in response.groups[0].topics
            for item in topic.partitions
        }
        expected = {number: committed(group, number) for number in range(partitions)}
        if found != expected:
            raise RuntimeError(f"{group_id} has the offsets {found}, expected {expected}")

    await asyncio.gather(*(read(group) for group in range(groups)))


@asynccontextmanager
async def heartbeating(members: Sequence[Member]) -> AsyncIterator[None]:
    """Send a heartbeat for every member every three seconds, staggered."""

    async def beat(member: Member, delay_s: float) -> None:
        await asyncio.sleep(delay_s)
        while True:
            await member.heartbeat()
            await asyncio.sleep(3)

    tasks = [asyncio.ensure_future(beat(member, 3 * i / len(members))) for i, member in enumerate(members)]
    try:
        yield
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def measure(nodes: Nodes, member_count: int, groups: int, partitions: int) -> None:
    print(f"memory of each node idle: {nodes.memory()}")
    members = [Member(nodes, number) for number in range(member_count)]
    started = time.monotonic()
    await asyncio.gather(*(member.settle() for member in members))
    print(f"{member_count} members of one group have their assignments after {time.monotonic() - started:.2f} s")
    async with heartbeating(members):
        started = time.monotonic()
        await commit_all(nodes, groups, partitions)
        seconds = time.monotonic() - started
        print(f"{groups} groups commit {groups * partitions} offsets in {seconds:.2f} s while the members heartbeat")
        await asyncio.sleep(3)
        print(f"memory of each node: {nodes.memory()}")
    node_id, _ = await nodes.coordinator(GROUP)
    nodes.kill(node_id)
    started = time.monotonic()
    codes = await asyncio.gather(*(member.heartbeat_after_failover() for member in members))
    kept = sum(code is ErrorCode.NONE for code in codes)
    print(
        f"coordinator killed: {kept} of {member_count} members are still members, "
        f"all have a heartbeat response after {time.monotonic() - started:.2f} s"
    )
    await read_all(nodes, groups, partitions)
    print(f"all {groups * partitions} offsets are read back, {time.monotonic() - started:.2f} s after the kill")
    print(f"memory of each node that is left: {nodes.memory()}")
    for member in members:
        member.close()


async def run(cluster: LocalCluster, options: argparse.Namespace) -> None:
    nodes = Nodes(cluster)
    try:
        await measure(nodes, options.members, options.groups, options.partitions)
    finally:
        nodes.close()


def main(arguments: Sequence[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--members", type=int, default=1000)
    parser.add_argument("--groups", type=int, default=1000)
    parser.add_argument("--partitions", type=int, default=10, help="offsets of each group")
    options = parser.parse_args(arguments)
    with local_cluster(PORT, "--set", "group.initial.rebalance.delay.ms=1000") as cluster:
        create = ["topic", "create", TOPIC, "-p", str(options.partitions), "-b", cluster.bootstrap]
        subprocess.run([*BLUMFELD, *create], check=True, stdout=subprocess.DEVNULL)
        asyncio.run(run(cluster, options))


if __name__ == "__main__":
    main()
