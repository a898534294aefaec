"""Clients that commit offsets without joining their groups, and read them back. Each has its own group.

A fetch must return the last acknowledged offset, or one whose commit got no response and may still be applied. Only a
deposed coordinator may return an older offset.
"""

import asyncio
from typing import Final, NamedTuple

from client.errors import ClientError
from client.network.connection import Connection
from cluster.errors import ErrorCode
from cluster.ids import Endpoint
from cluster.wire.messages.groups import FindCoordinatorRequest
from cluster.wire.messages.offsets import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
    OffsetFetchRequest,
    OffsetFetchRequestTopic,
)
from tests.sim.coordinators.coordinators import STALE_ANSWERS, coordinates
from tests.sim.simulator.clients import Client
from tests.sim.simulator.loop import Violation

COMMIT_VERSION_MAX: Final = 7
FETCH_VERSION_MAX: Final = 7
COORDINATOR_VERSION_MAX: Final = 3
PAUSE_S: Final = (0.02, 0.4)
FETCH_SHARE: Final = 0.3


class CoordinatorAddress(NamedTuple):
    """The result of FindCoordinator."""

    broker_id: int
    endpoint: Endpoint


class Committer:
    """Commits increasing offsets for the first partition of `topic`."""

    def __init__(self, client: Client, topic: str, pause_s: tuple[float, float] = PAUSE_S) -> None:
        self._client = client
        self._topic = topic
        self._pause_s = pause_s
        self.group_id = f"group-of-{client.name}"
        #: The cached coordinator, or None if it must be looked up.
        self.coordinator: CoordinatorAddress | None = None
        self._next = 0
        #: The last acknowledged offset, or -1.
        self.acknowledged = -1
        #: Commits with an unknown outcome.
        self._unknown: set[int] = set()
        self.commits = 0
        self.fetches = 0
        self.last_success_s = -1.0

    async def run(self) -> None:
        while True:
            await asyncio.sleep(self._client.random.uniform(*self._pause_s))
            try:
                # Always fetch from a new coordinator first.
                if self.coordinator is None or self._client.random.random() < FETCH_SHARE:
                    await self.fetch()
                else:
                    await self.commit()
            except ClientError:
                self.coordinator = None
                await self._client.pause()

    async def commit(self) -> None:
        connection = await self._connect()
        offset, self._next = self._next, self._next + 1
        partition = OffsetCommitRequestPartition(partition_index=0, committed_offset=offset)
        topics = (OffsetCommitRequestTopic(name=self._topic, partitions=(partition,)),)
        self._unknown.add(offset)
        response = await connection.call(
            OffsetCommitRequest(group_id=self.group_id, topics=topics), version_max=COMMIT_VERSION_MAX
        )
        code = ErrorCode(response.topics[0].partitions[0].error_code)
        self._client.world.observer.count(f"commit {code.name}")
        if code is ErrorCode.NONE:
            self._unknown.discard(offset)
            self.acknowledged = offset
            self.commits += 1
            self.last_success_s = self._client.now_s()
            return
        # Even after an error the outcome is unknown: the coordinator may have moved after writing the commit.
        self.coordinator = None

    async def fetch(self) -> None:
        """Fetch the committed offset. Raises Violation if a commit is lost (S19)."""
        connection = await self._connect()
        topics = (OffsetFetchRequestTopic(name=self._topic, partition_indexes=(0,)),)
        observer = self._client.world.observer
        requested = self.coordinator
        is_current_coordinator = requested is not None and coordinates(observer, requested.broker_id, self.group_id)
        response = await connection.call(
            OffsetFetchRequest(group_id=self.group_id, topics=topics), version_max=FETCH_VERSION_MAX
        )
        if response.error_code != ErrorCode.NONE:
            observer.count(f"offset fetch {ErrorCode(response.error_code).name}")
            self.coordinator = None
            return
        self.fetches += 1
        found = response.topics[0].partitions[0].committed_offset
        if found != self.acknowledged and found not in self._unknown:
            if found < self.acknowledged and not is_current_coordinator:
                observer.count(STALE_ANSWERS)
                return
            raise Violation(
                f"S19: {self.group_id} fetched offset {found}, but {self.acknowledged} was acknowledged; "
                f"commits with an unknown outcome: {sorted(self._unknown)[-5:]}"
            )

    async def _connect(self) -> Connection:
        if self.coordinator is None:
            connection = await self._client.any_connection()
            found = await connection.call(
                FindCoordinatorRequest(key=self.group_id), version_max=COORDINATOR_VERSION_MAX
            )
            if found.error_code != ErrorCode.NONE:
                raise ClientError(ErrorCode(found.error_code), "no coordinator", subject=self.group_id)
            self.coordinator = CoordinatorAddress(found.node_id, Endpoint(found.host, found.port))
        return await self._client.connection(self.coordinator.endpoint)
