"""Runs the tiered storage of one broker: begins it for new partitions, and gives each tiered leader its rounds."""

import logging
from collections.abc import Callable, Coroutine, Iterator
from dataclasses import replace
from typing import Any, Final

from broker.agreement.witnesses import Witnesses
from broker.log.remote.reader import OffsetRange
from broker.maintenance.pacing import Pacer
from broker.maintenance.repair.ranges import DamagedRange
from broker.metadata.commands import Controller
from broker.replication.manager import ReplicaManager
from broker.replication.partition import Partition
from broker.replication.roles import FollowerRole, LeaderRole
from broker.replication.topic_configs import TopicConfigs
from broker.requests.registry import ApiTable
from broker.tiering import policy
from broker.tiering.cache import ObjectCache
from broker.tiering.commits import Commits, alteration, next_sequence
from broker.tiering.deleted_topics import DeletedTopics
from broker.tiering.eviction import committed_manifest, evict
from broker.tiering.history import StoreHistory
from broker.tiering.leader import TieredLeader, TieringServices, new_pages, write_manifest
from broker.tiering.marks import StoreMarks
from broker.tiering.points.member import PointMember
from broker.tiering.points.taker import PointTaker
from broker.tiering.rounds import Rounds
from broker.tiering.state_export import StateExport
from broker.tiering.store_watch import StoreWatch
from broker.tiering.upload import Uploader
from cluster.bucket import names
from cluster.bucket.bucket import Bucket
from cluster.bucket.manifest import RemoteManifest
from cluster.config.properties import BrokerProperties
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition
from cluster.metadata.remote_log import Uploaded
from cluster.metadata.topic_names import INTERNAL_TOPICS
from cluster.seams import Clock, Disk, Net, Rng, Spawner, StoreError

log = logging.getLogger(__name__)

#: The partitions that upload at once, that delete objects, and that are scanned. A scan holds all segments in memory.
WORKERS_MAX: Final = 8
COLLECTORS_MAX: Final = 4
SCANS_MAX: Final = 2
#: The pause between two evictions on a follower whose disk is nearly full, and the pause after a failure.
EVICTION_MS: Final = 1000
EVICTION_RETRY_MS: Final = 8000


class Tiering:
    """`damaged_ranges` returns the unavailable offsets of the local logs."""

    def __init__(
        self,
        *,
        broker_id: int,
        bucket: Bucket,
        cache: ObjectCache,
        replicas: ReplicaManager,
        controller: Controller,
        damaged_ranges: Callable[[], list[DamagedRange]],
        witnesses: Witnesses,
        clock: Clock,
        rng: Rng,
        spawner: Spawner,
        properties: BrokerProperties,
        configs: TopicConfigs,
        net: Net,
        apis: Callable[[], ApiTable],
        coordinator_apis: ApiTable,
    ) -> None:
        self._replicas = replicas
        self._damaged_ranges = damaged_ranges
        self._clock = clock
        self.bucket = bucket
        self.cache = cache
        self.uploader = Uploader(bucket, clock, properties)
        self._marks = marks = StoreMarks(bucket, controller, rng)
        self.watch = StoreWatch(broker_id=broker_id, bucket=bucket, marks=marks, controller=controller, clock=clock)
        self._history = history = StoreHistory(broker_id, bucket, marks, controller, clock, rng)
        self._services = TieringServices(
            bucket=bucket,
            cache=cache,
            uploader=self.uploader,
            marks=marks,
            watch=self.watch,
            history=history,
            commits=Commits(broker_id, controller),
            witnesses=witnesses,
            clock=clock,
            rng=rng,
            properties=properties,
            lost_ends=self._lost_ends,
            pending_bytes_max=lambda: self._pending_bytes_max,
            on_storage_error=replicas.on_storage_error,
        )
        self._export = StateExport(
            bucket=bucket,
            marks=marks,
            watch=self.watch,
            history=history,
            replicas=replicas,
            configs=configs,
            coordinator_apis=coordinator_apis,
            clock=clock,
            properties=properties,
        )
        self._member = PointMember(
            net=net,
            replicas=replicas,
            leader_of=self.leader_of,
            apis=apis,
            coordinator_apis=coordinator_apis,
            spawner=spawner,
            services=self._services,
        )
        self._points = PointTaker(
            broker_id=broker_id,
            net=net,
            member=self._member,
            images=replicas,
            save_metadata=self._export.save_metadata,
            services=self._services,
        )
        self._leaders: dict[TopicIdPartition, TieredLeader] = {}
        self._deleted_topics = DeletedTopics(bucket, self.watch, replicas, clock)
        self._uploads = Rounds("tiering-round", WORKERS_MAX, clock, spawner)
        self._collections = Rounds("tiering-collection", COLLECTORS_MAX, clock, spawner)
        self._scans = Rounds("tiering-scan", SCANS_MAX, clock, spawner)
        self._interval_ms = properties.integer("remote.log.manager.task.interval.ms")
        self._pending_bytes_max: int | None = None

    def tasks(self) -> Iterator[tuple[str, Coroutine[Any, Any, None]]]:
        """Yield each task with its name."""
        yield "tiering", self._run()
        yield "follower-eviction", self._evict_followers()
        yield "store-watch", self.watch.run()
        yield "store-history", self._history.run(self.watch)
        yield "state-export", self._export.run()
        yield "restore-points", self._points.run(self._interval_ms)
        yield "deleted-topics", self._deleted_topics.run(self._interval_ms)

    @property
    def problem(self) -> str:
        """Why this broker cannot use the store, or empty."""
        return self.watch.problem

    @property
    def export_problem(self) -> str:
        """What this broker fails to save or delete in a store that it can reach, apart from its partitions' records."""
        problems = self._history.problem, self._export.problem, self._points.problem, self._deleted_topics.problem
        return "" if self.problem else "; ".join(filter(None, problems))

    def leader_of(self, partition: Partition) -> TieredLeader | None:
        """Return None unless this broker leads the partition, which must be tiered or have been."""
        if not isinstance(partition.role, LeaderRole):
            return None
        leader = self._leaders.get(partition.key)
        if leader is None or not leader.led.is_current:
            leader = TieredLeader(partition, self._directory_of(partition), self._services)
            self._leaders[partition.key] = leader
        return leader

    async def restore(self, partition: Partition, manifest: RemoteManifest, timeout_ms: int) -> None:
        """Make an empty partition continue another cluster's. Its objects stay where they are, and are never deleted.

        Raises KafkaError and StoreError.
        """
        remote = partition.tiers.remote
        if remote is not None and remote.uploaded.manifest and remote.end_offset == manifest.end_offset:
            return
        directory, sequence = self._directory_of(partition), next_sequence(partition)
        _check_is_empty(partition)
        writer = new_pages(self._services, directory, sequence)
        _, name, _ = await write_manifest(self._services, directory, sequence, manifest, writer)
        await self.bucket.write_manifest(directory + names.RESTORED, manifest)
        item = alteration(partition, manifest.start_offset, manifest.summary(name), sequence)
        _check_is_empty(partition)
        await self._services.commits.commit(replace(item, is_restored=True), timeout_ms)

    async def _run(self) -> None:
        while True:
            await self._clock.sleep_ms(self._interval_ms)
            self._leaders = {key: leader for key, leader in self._leaders.items() if leader.led.is_current}
            new, tiered, pacer = [], [], Pacer(self._clock)
            for partition in self._replicas.partitions():
                if partition.image is not None and partition.image.remote is not None:
                    tiered.append(partition)
                    self._look_at(partition)
                    await pacer.step()
                if partition.log.config.remote_storage_enable and partition.tiers.remote is None:
                    new.append(partition)
            if tiered:
                self._measure_space(tiered[0].log.files.disk, len(tiered))
            self._member.tidy()
            self.cache.tidy(self._is_needed)
            await self._begin(new)

    async def _evict_followers(self) -> None:
        """A leader evicts by the space on its own disk, so a follower whose disk is nearly full does not wait."""
        failure = ""
        while True:
            await self._clock.sleep_ms(EVICTION_RETRY_MS if failure else EVICTION_MS)
            has_failed, failure = bool(failure), ""
            if self._pending_bytes_max is not None:
                for partition in self._replicas.partitions():
                    try:
                        await self._evict_follower(partition)
                    except StoreError as error:
                        failure = f"{partition.log.partition}: {error}"
                    except OSError as error:
                        self._replicas.on_storage_error(error)
            if failure and not has_failed:
                log.warning("the disk is nearly full, but uploaded records stay until they are verified: %s", failure)

    async def _evict_follower(self, partition: Partition) -> None:
        remote = partition.tiers.remote
        if remote is None or not isinstance(partition.role, FollowerRole):
            return
        is_due = partition.log.log_start_offset < min(remote.end_offset, partition.high_watermark)
        if is_due and (manifest := await committed_manifest(partition, self.bucket)) and not partition.log.closed:
            eviction = await evict(partition, manifest, manifest.end_offset, self.uploader, self._marks)
            if eviction.corrupt is not None:
                raise StoreError(f"an object in {eviction.corrupt.directory} is missing or corrupt")

    def _measure_space(self, disk: Disk, replicas: int) -> None:
        try:
            free_bytes = 0 if self._replicas.is_disk_full else disk.free_bytes()
            self._pending_bytes_max = policy.pending_bytes_max(free_bytes, disk.size_bytes(), replicas)
        except OSError as error:
            self._replicas.on_storage_error(error)

    def _look_at(self, partition: Partition) -> None:
        if partition.log.closed:
            return
        try:
            partition.log.delete_all_below_start()
        except OSError as error:
            self._replicas.on_storage_error(error)
        if (leader := self.leader_of(partition)) is not None:
            self._uploads.offer(leader)
            self._collections.offer(leader.collector)
            self._scans.offer(leader.scan)

    def _directory_of(self, partition: Partition) -> str:
        return names.partition_directory(names.cluster_directory(self._replicas.image), partition.key)

    async def _begin(self, partitions: list[Partition]) -> None:
        """Have the controller record these partitions as tiered. One that is refused is tried again."""
        uploaded = Uploaded(complete_ms=self._clock.wall_ms())
        items = [
            alteration(each, each.log.log_start_offset, uploaded, next_sequence(each))
            for each in partitions
            if isinstance(each.role, LeaderRole) and each.tiers.remote is None
            if not (each.log.config.compacted or each.topic in INTERNAL_TOPICS)
        ]
        if items:
            errors = await self._services.commits.commit_all(items)
            if None in errors:
                log.info("tiered storage begins for %d partitions", errors.count(None))

    def _lost_ends(self, partition: Partition) -> list[int]:
        name = partition.log.partition
        return [each.next_offset for each in self._damaged_ranges() if each.partition == name and each.is_lost]

    def _is_needed(self, offsets: OffsetRange, name: str) -> bool:
        """Return whether a reader of this broker may still need the object `name`."""
        partition = self._replicas.update_and_get(offsets.key)
        remote = None if partition is None else partition.tiers.remote
        if remote is None or offsets.next_offset <= remote.start_offset:
            return False
        # The scan reports a lost page, and the leader then replaces it.
        return names.SEGMENTS in name or name == remote.uploaded.manifest


def _check_is_empty(partition: Partition) -> None:
    if partition.log.log_end_offset:
        raise KafkaError(ErrorCode.POLICY_VIOLATION, f"{partition.topic}/{partition.partition} is not empty")
