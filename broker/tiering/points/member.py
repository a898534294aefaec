"""Serves the steps of a restore point to the broker that takes it. Requests and responses are JSON."""

import asyncio
import json
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, Final

from broker.maintenance.pacing import Pacer
from broker.replication.manager import ReplicaManager
from broker.replication.partition import Partition
from broker.requests.registry import ApiTable
from broker.requests.responses import RequestContext, await_response
from broker.tiering.group_offsets import read_groups
from broker.tiering.leader import TieredLeader, TieringServices
from broker.tiering.points.cut import LEASE_MS, Cut, PointFailed
from cluster.bucket import names
from cluster.bucket.points import key_of, logs_from
from cluster.errors import KafkaError
from cluster.ids import Uuid
from cluster.seams import Net, Spawner, Unavailable
from cluster.security.principals import node
from cluster.wire.messages.backup import HOLD_COMMITS, HoldCommitsRequest

METHOD: Final = "blumfeld.broker.Broker/RestorePoint"
#: The longest that the step `result` waits.
WAIT_MS: Final = 2000


class PointMember:
    """The service with which each broker answers the steps of an `Attempt`.

    `apis` returns all APIs of this broker, and `coordinator_apis` are the coordinators' APIs without their guards.
    """

    def __init__(
        self,
        *,
        net: Net,
        replicas: ReplicaManager,
        leader_of: Callable[[Partition], TieredLeader | None],
        apis: Callable[[], ApiTable],
        coordinator_apis: ApiTable,
        spawner: Spawner,
        services: TieringServices,
    ) -> None:
        self._replicas = replicas
        self._leader_of = leader_of
        self._apis = apis
        self._coordinator_apis = coordinator_apis
        self._spawner = spawner
        self._services = services
        self._cut: Cut | None = None
        self._steps: dict[str, Callable[..., Awaitable[Any]]] = {
            "hold": self._hold,
            "groups": self._groups,
            "cut": self._take_cut,
            "save": self._save,
            "result": self._result,
            "cancel": self._cancel,
        }
        net.serve_call(METHOD, self.serve)

    async def serve(self, caller: str, request: bytes) -> bytes:
        if not caller.startswith("broker-"):
            raise Unavailable(f"{caller} is not a broker")
        step, *arguments = json.loads(request)
        try:
            return json.dumps({"result": await self._steps[step](*arguments)}).encode()
        except (PointFailed, KafkaError) as error:
            return json.dumps({"failure": str(error)}).encode()

    def tidy(self) -> None:
        if self._cut is not None and self._services.clock.now_ms() > self._cut.asked_ms + LEASE_MS:
            self._close()

    def _close(self) -> None:
        if self._cut is not None:
            self._cut.close()
        self._cut = None

    async def _hold(self, attempt: str, duration_ms: int) -> int:
        """See HoldCommits. Return the offset of this broker's metadata."""
        request = HoldCommitsRequest(hold_id=Uuid(bytes.fromhex(attempt)), duration_ms=duration_ms)
        context = RequestContext(0, "tiering", listener="", client_address="tiering", principal=node("tiering"))
        response = await await_response(self._apis()[HOLD_COMMITS.key].handle(request, context))
        if response.error_code:
            raise PointFailed(response.error_message)
        return self._replicas.image.offset

    async def _groups(self, attempt: str, topics: list[str], coordinators: dict[str, int]) -> object:
        """The broker must know all topics, and lead the coordinators' partitions in these epochs."""
        image = self._replicas.image
        for key, epoch in coordinators.items():
            self._led(key, epoch)
        if not image.topic_ids.keys() >= set(topics):
            raise PointFailed("its metadata lacks a new topic")
        return await read_groups(self._coordinator_apis, image, set(topics), Pacer(self._services.clock))

    async def _take_cut(self, attempt: str, epochs: dict[str, int]) -> None:
        self._close()
        self._cut = cut = Cut(attempt, self._services)
        for key, epoch in epochs.items():
            partition = self._led(key, epoch)
            cut.add(partition, None if partition.tiers.remote is None else self._leader_of(partition))

    async def _save(self, attempt: str, number: int, earlier: dict[str, Any]) -> None:
        cut = self._cut_of(attempt)
        directory = names.cluster_directory(self._replicas.image) + names.COPIES
        if not cut.is_started:
            cut.is_started = True
            self._spawner.spawn(cut.save(directory, number, logs_from(earlier)), "restore-point-copies")

    async def _result(self, attempt: str) -> object:
        """Return the saved logs and the first failure, or None while the uploads go on."""
        cut = self._cut_of(attempt)
        with suppress(TimeoutError):
            async with asyncio.timeout(WAIT_MS / 1000):
                await cut.done.wait()
        return (cut.saved, cut.failure) if cut.done.is_set() else None

    async def _cancel(self, attempt: str) -> None:
        if self._cut is not None and self._cut.attempt == attempt:
            self._close()
        await self._hold(attempt, 0)

    def _cut_of(self, attempt: str) -> Cut:
        if self._cut is None or self._cut.attempt != attempt:
            raise PointFailed("it has given up the attempt")
        self._cut.asked_ms = self._services.clock.now_ms()
        return self._cut

    def _led(self, key: str, epoch: int) -> Partition:
        partition = self._replicas.partition_by_id(*key_of(key))
        partition.leading(epoch)
        return partition
