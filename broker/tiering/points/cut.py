"""One broker's part of a restore point: the ends of the logs that it leads, and the uploads up to them."""

import asyncio
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import Final, NamedTuple

from broker.maintenance.step_runner import LogChanged
from broker.replication.partition import Partition
from broker.tiering.leader import TieredLeader, TieringServices, WantedUpload
from broker.tiering.points.copies import LogCopy
from cluster.bucket.points import PointLog, key_text
from cluster.errors import KafkaError
from cluster.seams import StoreError

#: A cut is given up if nobody has asked about it for this long.
LEASE_MS: Final = 15_000
#: How long the records below the end of a topic snapshot may take to be replicated.
REPLICATION_MS: Final = 10_000
_COPIES_AT_ONCE: Final = 2
_POLL_MS: Final = 100


class PointFailed(Exception):
    """The error that ends an attempt at a restore point. The message gives the reason."""


class _Led(NamedTuple):
    """A partition that this broker leads, as it was when its end offset was read."""

    partition: Partition
    role: object
    generation: int
    #: None for a topic snapshot.
    leader: TieredLeader | None
    cut: PointLog


class Cut:
    """The end offsets of the partitions that this broker leads in one attempt, and the uploads up to them."""

    def __init__(self, attempt: str, services: TieringServices) -> None:
        self.attempt = attempt
        self._services = services
        self._clock = services.clock
        self._began_ms = self.asked_ms = services.clock.now_ms()
        self._pending: dict[str, _Led] = {}
        self.is_started = False
        self.done = asyncio.Event()
        #: The logs that the store has, and why it lacks the others.
        self.saved: dict[str, PointLog] = {}
        self.failure = ""

    def add(self, partition: Partition, leader: TieredLeader | None) -> None:
        """Note the end of a log. Raises PointFailed."""
        log = partition.log
        key = key_text(partition.key)
        start_offset = partition.tiers.start_offset
        if leader is not None and log.config.remote_copy_disable:
            end_offset = max(start_offset, leader.led.remote.end_offset)
            self.saved[key] = PointLog(start_offset, end_offset, end_offset)
            return
        if not log.knows_producers:
            raise PointFailed(f"{log.partition} is being repaired")
        cut = PointLog(start_offset, log.last_stable_offset(log.log_end_offset), log.log_end_offset, leader is None)
        self._pending[key] = _Led(partition, partition.role, log.generation, leader, cut)
        partition.tiers.is_in_snapshot = cut.is_copy

    def close(self) -> None:
        for key in list(self._pending):
            self._release(key)

    def _release(self, key: str) -> None:
        if (led := self._pending.pop(key, None)) is not None:
            led.partition.tiers.is_in_snapshot = False
            if led.leader is not None:
                led.leader.wanted = None

    async def save(self, directory: str, number: int, earlier: Mapping[str, PointLog]) -> None:
        """`directory` is that of the cluster's topic snapshots, and `number` that of the point."""
        cut_ms = self._clock.wall_ms() - (self._clock.now_ms() - self._began_ms)
        for led in self._pending.values():
            if led.leader is not None:
                led.leader.wanted = WantedUpload(led.cut.stable_offset, led.cut.end_offset, cut_ms)
        remaining = iter(sorted(self._pending.items(), key=lambda item: not item[1].cut.is_copy))
        await asyncio.gather(*(self._work(remaining, directory, number, earlier) for _ in range(_COPIES_AT_ONCE)))
        self.done.set()

    async def _work(
        self, remaining: Iterator[tuple[str, _Led]], directory: str, number: int, earlier: Mapping[str, PointLog]
    ) -> None:
        for key, led in remaining:
            log = led.partition.log
            check = partial(self._check, key, led)
            failure = ""
            try:
                await self._wait(led, check)
                copy = LogCopy(log, f"{directory}{key}/", number, check, self._services)
                self.saved[key] = await copy.update(earlier.get(key), led.cut) if led.cut.is_copy else led.cut
            except LogChanged:
                failure = "its leader, its log or its config has changed"
            except StoreError as error:
                failure = str(error)
                self.close()
            except (PointFailed, KafkaError) as error:
                failure = str(error)
            except OSError as error:
                failure = f"the local log cannot be read: {error}"
                if not log.closed:
                    self._services.on_storage_error(error)
            if failure and not self.failure:
                self.failure = f"{log.partition}: {failure}"
            self._release(key)

    def _check(self, key: str, led: _Led) -> None:
        partition = led.partition
        is_same_log = partition.role is led.role and partition.log.generation == led.generation
        if not (key in self._pending and is_same_log and led.cut.is_copy == (partition.tiers.remote is None)):
            raise LogChanged

    async def _wait(self, led: _Led, check: Callable[[], None]) -> None:
        """Wait until the records below the end are uploaded, or for a topic snapshot, until they are replicated."""
        partition = led.partition
        end_offset = led.cut.end_offset
        while True:
            check()
            if led.leader is None:
                if partition.high_watermark >= end_offset:
                    return
                if self._clock.now_ms() > self._began_ms + REPLICATION_MS:
                    raise PointFailed("its newest records are not replicated")
            elif max(_uploaded_end_offset(led.leader), led.cut.start_offset) >= end_offset:
                return
            elif partition.log.config.remote_copy_disable or partition.tiers.start_offset >= end_offset or self.failure:
                raise LogChanged
            await self._clock.sleep_ms(_POLL_MS)


def _uploaded_end_offset(leader: TieredLeader) -> int:
    return leader.led.committed.manifest.end_offset
