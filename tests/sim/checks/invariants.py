"""The replication invariants, checked after every step of every server.

An omniscient observer tracks the committed log of each partition, a copy of every replica, the leader of each epoch,
and the commands that each voter applied. It reads the servers' state but never changes it. Each violation message
begins with the name of its invariant:

- S1 committed data is on the ISR; S2 it never changes; S3 a new leader has it; S12 it is never truncated
- S4 one leader per epoch; S5 epochs never decrease; S6 the epoch cache matches the log
- S7 the ISR is well-formed; S8 the leader uses the true ISR; S9 the high watermark waits for the ISR
- S10 only eligible replicas join the ISR; S11 a subscribed follower is not considered gone
- S13 an acknowledged offset is committed; S14 and durable
- S15 and S16 producer state; S20 voters agree; S22 broker registrations; S23 recovery
- V1 there are never two majorities of voters
"""

import zlib
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any, Final

from broker.log.partition_log import PartitionLog
from broker.replication.isr import CommittedIsr, IsrState, PendingExpand, PendingShrink
from broker.replication.leader_session import Subscription
from broker.replication.partition import Partition
from broker.replication.roles import FollowerRole, LeaderRole
from broker.server import BrokerServer
from cluster.ids import ZERO_UUID, TopicIdPartition, TopicPartition, Uuid
from cluster.metadata.commands import CommandEnvelope
from cluster.metadata.image import MetadataImage, PartitionImage
from cluster.metadata.serde import codec
from cluster.metadata.topic_names import INTERNAL_TOPICS, TRANSACTION_STATE
from cluster.records.batch import HEADER_SIZE, NO_PRODUCER_ID
from cluster.seams import StateMachine
from controller.server import ControllerServer
from tests.sim.checks.replicas import Committed, Mirror, StoredBatch
from tests.sim.scenario import EXPIRING_PRODUCERS_MS
from tests.sim.simulator.disk import Medium
from tests.sim.simulator.host import WALL_START_MS
from tests.sim.simulator.loop import Process, Violation
from tests.unit.controller.invariants import check_image, check_step
from tests.unit.controller.raft.majorities import Elector, elector_of, two_majorities

_ENVELOPE: Final = codec(CommandEnvelope)
#: The number of past images kept for comparison with lagging voters.
_IMAGES_KEPT: Final = 2000
#: The number of past ISRs kept per partition, since a resumed leader may learn of many at once.
_ISRS_KEPT: Final = 50


@dataclass(slots=True)
class Watched:
    """The last observed state of one replica on a live broker."""

    partition: Partition
    mirror: Mirror
    role: Any = None
    isr: Any = None
    high_watermark: int = -1
    end: int = -1
    generation: int = -1


@dataclass(slots=True)
class WatchedBroker:
    node: int
    process: Process
    server: BrokerServer
    medium: Medium
    replicas: dict[TopicIdPartition, Watched] = field(default_factory=dict)
    #: The last observed start offset of each log of a lossy topic.
    lossy_starts: dict[PartitionLog, int] = field(default_factory=dict)


@dataclass(slots=True)
class Left:
    """The copy of a replica whose broker is down."""

    mirror: Mirror
    #: The replica must recover at least up to this offset.
    keep: int
    #: Whether the machine has lost power since the broker went down.
    power: bool
    #: Whether the disk has a partial batch after the last complete one.
    torn: bool = False

    def excuse(self, is_lost: Callable[[Mirror, int], bool]) -> bool:
        """Stop requiring recovery from the first lost batch on. Return whether there is such a batch."""
        mirror = self.mirror
        for place in range(mirror.index_of(self.keep - 1) + 1 if self.keep else 0):
            if is_lost(mirror, place):
                self.keep = mirror.batches[place].header.base_offset
                return True
        return False


class ObservedMachine:
    """Reports the commands that a voter applies to the observer."""

    def __init__(self, inner: StateMachine, node: int, observer: "Observer") -> None:
        self._inner = inner
        self._node = node
        self._observer = observer
        #: Returns the voter's current image, once its server exists.
        self.image: Callable[[], MetadataImage] = MetadataImage

    def apply(self, index: int, term: int, command: bytes) -> bytes:
        before = self.image().offset
        result = self._inner.apply(index, term, command)
        image = self.image()
        self._observer.on_command(index, command, changed=image.offset != before)
        self._observer.on_applied(self._node, index, (term, zlib.crc32(command), zlib.crc32(result)), image)
        return result

    def capture(self) -> Callable[[], bytes]:
        return self._inner.capture()

    @property
    def founding_id(self) -> bytes:
        return self._inner.founding_id

    def restore(self, snapshot: bytes) -> None:
        self._inner.restore(snapshot)
        self._observer.count("snapshots restored")


class Observer:
    """Checks the invariants. `coverage` counts the situations that the run reached."""

    def __init__(self) -> None:
        self.committed: dict[TopicIdPartition, Committed] = {}
        self.image = MetadataImage()
        self.checks_partitions = True
        self.coverage: dict[str, int] = {}
        #: The replicas whose files were harmed, by node. Only they may be found damaged.
        self.rotted: set[tuple[int, TopicPartition]] = set()
        #: For each replica of a topic that removes records, the highest log start offset that it has had.
        self._highest_starts: dict[tuple[int, Uuid, TopicPartition], int] = {}
        #: Topics that lose committed records by design. Their replicas are not observed.
        self.lossy_topics: set[str] = set()
        #: Called with the previous and the new image.
        self.image_listeners: list[Callable[[MetadataImage, MetadataImage], None]] = []
        #: The synced state of each controller's log.
        self._electors: dict[int, Elector] = {}
        self._by_name: dict[TopicPartition, Committed] = {}
        self.brokers: dict[int, WatchedBroker] = {}
        self._left: dict[tuple[int, TopicIdPartition], Left] = {}
        self._leaders: dict[tuple[TopicIdPartition, int], Process] = {}
        #: (partition, leader epoch) -> the broker that was elected.
        self._elected: dict[tuple[TopicIdPartition, int], int] = {}
        #: (partition epoch, ISR) of the latest changes.
        self._isrs: dict[TopicIdPartition, deque[tuple[int, tuple[int, ...]]]] = {}
        self._terms: dict[int, int] = {}
        self._applied: dict[int, object] = {}
        self._images: dict[int, MetadataImage] = {}
        self._news: dict[int, list[tuple[int, object, MetadataImage]]] = {}
        #: (client, sequence) -> the index of the entry that applied that command.
        self._carried_out: dict[tuple[Uuid, int], int] = {}
        self._commands_seen = 0
        #: The (broker id, epoch) pairs that were ever unfenced.
        self._served: set[tuple[int, int]] = set()

    def committed_end(self, partition: TopicPartition) -> int:
        """Return the end of the committed log of the topic that now has this name, or 0 if unknown."""
        known = self._by_name.get(partition)
        return 0 if known is None else known.end

    def on_served(self, partition: TopicPartition, data: bytes) -> None:
        """H1: consumed records match the committed log, byte for byte."""
        known = self._by_name.get(partition)
        if known is not None and data:
            first = known.index_of(int.from_bytes(data[:8], "big"))
            if not b"".join(known.batches[first : first + len(data) // HEADER_SIZE]).startswith(data):
                raise Violation(f"H1: a consumer of {partition} got bytes that were not written")

    def leader_of(self, key: TopicIdPartition) -> int | None:
        """Return the broker that acts as leader of `key` in the current epoch, if any."""
        state = self.image.partition(key.topic_id, key.partition)
        return None if state is None or self._current_leader(key, state) is None else state.leader

    def leadership(self, partition: TopicPartition) -> tuple[int, int] | None:
        """Return `leader_of` for the partition with this name, and the leader epoch."""
        topic = self.image.topic(partition.topic)
        if topic is None or partition.partition >= len(topic.partitions):
            return None
        leader = self.leader_of(TopicIdPartition(topic.topic_id, partition.partition))
        return None if leader is None else (leader, topic.partitions[partition.partition].leader_epoch)

    def count(self, what: str) -> None:
        self.coverage[what] = self.coverage.get(what, 0) + 1

    # Controllers

    def on_applied(self, node: int, index: int, what: object, image: MetadataImage) -> None:
        """Record that a voter applied a command, identified with its result by `what`. It is checked after the step."""
        self._news.setdefault(node, []).append((index, what, image))

    def on_command(self, index: int, command: bytes, *, changed: bool) -> None:
        """S21: a command that a client retries after an unknown outcome is applied only once."""
        if index <= self._commands_seen:
            return
        self._commands_seen = index
        envelope = _ENVELOPE.decode(command)
        if envelope.client == ZERO_UUID:
            return
        first = self._carried_out.setdefault((envelope.client, envelope.sequence), index)
        if first != index:
            self.count("commands repeated after an unknown outcome")
            if changed:
                raise Violation(f"S21: entry {index} carries out again what entry {first} did: {envelope.command}")

    def _judge(self, node: int, index: int, what: object, image: MetadataImage) -> None:
        known = self._applied.setdefault(index, what)
        if known != what:
            raise Violation(f"S20: controller {node} applied {what} as entry {index}, others {known}")
        known_image = self._images.get(image.offset)
        if known_image is not None and known_image != image:
            raise Violation(f"S20: controller {node} has another image as of offset {image.offset}")
        if image.offset > self.image.offset:
            self._on_image(image)

    def on_controller_step(self, node: int, server: ControllerServer) -> None:
        quorum: Any = server._quorum
        if quorum.is_leader:
            if quorum.term not in self._terms:
                self._terms[quorum.term] = node
                self.count("elections of controllers")
            if self._terms[quorum.term] != node:
                raise Violation(f"S20: term {quorum.term} is led by {self._terms[quorum.term]} and {node}")
        voter = quorum._voter
        if voter.applied_index and not voter._is_busy and (elector := elector_of(voter)) != self._electors.get(node):
            self._electors[node] = elector
            if (found := two_majorities(self._electors)) is not None:
                raise Violation(f"V1: {found}")
        for index, what, image in self._news.pop(node, ()):
            self._judge(node, index, what, image)

    def _on_image(self, image: MetadataImage) -> None:
        old, self.image = self.image, image
        self._images[image.offset] = image
        while len(self._images) > _IMAGES_KEPT:
            del self._images[next(iter(self._images))]
        try:
            check_image(image)
            # The first image of a world with another one's disks may come from a snapshot, which is many steps.
            if old.cluster_id:
                check_step(old, image)
        except AssertionError as error:
            raise Violation(f"S7/S22: {error}") from error
        self._count_brokers(old, image)
        for topic, number, state in image.partitions() if self.checks_partitions else ():
            before = old.partition(topic.topic_id, number)
            if state != before and (before is None or replace(before, remote=state.remote) != state):
                self._on_partition_change(TopicIdPartition(topic.topic_id, number), before, state)
        for listener in self.image_listeners:
            listener(old, image)

    def _on_partition_change(self, key: TopicIdPartition, before: PartitionImage | None, state: PartitionImage) -> None:
        self._isrs.setdefault(key, deque(maxlen=_ISRS_KEPT)).append((state.partition_epoch, state.isr))
        self._elected[key, state.leader_epoch] = state.leader
        if before is not None:
            if state.leader_epoch < before.leader_epoch or state.partition_epoch <= before.partition_epoch:
                raise Violation(f"S5: epochs of {key.partition} fell from {before} to {state}")
            self._count_change(key, before, state)
            for broker_id in set(before.replicas) ^ set(state.replicas):
                # A replica that was moved away is deleted, and need not be recovered.
                self._left.pop((broker_id, key), None)
        for broker_id in state.isr:
            self._check_member(key, broker_id)
            joined = before is not None and broker_id not in before.isr
            broker = self.image.brokers[broker_id]
            # An election by logs may choose a broker that is shutting down, and any election one with a full disk.
            succeeds = broker.is_disk_full and before is not None and broker_id in before.elr
            is_elected = state.isr == (broker_id,) and not broker.fenced and (succeeds or not (before and before.isr))
            if joined and not broker.active and not is_elected:
                raise Violation(f"S10: broker {broker_id} joined the ISR while {broker}")
        leading = self._current_leader(key, state)
        if leading is not None:
            self._check_maximal(leading, state)

    def _count_brokers(self, old: MetadataImage, image: MetadataImage) -> None:
        for broker_id, broker in image.brokers.items():
            before = old.brokers.get(broker_id)
            if (
                before is not None
                and before.fenced
                and not broker.fenced
                and before.broker_epoch == broker.broker_epoch
            ):
                self.count("fenced brokers that come back")

    def _count_change(self, key: TopicIdPartition, before: PartitionImage, state: PartitionImage) -> None:
        if state.leader != before.leader:
            self.count("elections" if state.leader >= 0 else "leaderless")
            watched = self._replica(before.leader, key)
            role = None if watched is None else watched.partition.role
            if isinstance(role, LeaderRole) and not isinstance(role.isr, CommittedIsr):
                self.count("elections while a change of the ISR is in flight")
        if len(state.isr) < len(before.isr):
            self.count("shrinks")
        if len(state.isr) > len(before.isr):
            self.count("expands")
        if state.elr != before.elr:
            self.count("elr changes")

    def _check_member(self, key: TopicIdPartition, broker_id: int) -> None:
        """S1: an ISR member whose admitted incarnation is still alive has all committed records."""
        watched = self._replica(broker_id, key)
        committed = self.committed.get(key)
        if watched is None or committed is None:
            return
        watched.mirror.suspect = False
        end = committed.common_end(watched.mirror, watched.mirror.verified)
        if end < committed.end:
            raise Violation(
                f"S1: {watched.mirror.where} is in the ISR, has {end} of {committed.end} committed offsets "
                f"and ends at {watched.mirror.end}"
            )

    def _replica(self, broker_id: int, key: TopicIdPartition) -> Watched | None:
        """Return the replica on a live broker that is registered with its current epoch."""
        broker = self.brokers.get(broker_id)
        return broker.replicas.get(key) if broker is not None and self.is_registered(broker) else None

    def is_registered(self, broker: WatchedBroker) -> bool:
        """Return whether the broker is alive and is the registered incarnation."""
        link, registered = broker.server._link, self.image.brokers.get(broker.node)
        if link is None or registered is None or not broker.process.alive:
            return False
        return link.broker_epoch == registered.broker_epoch

    def _current_leader(self, key: TopicIdPartition, state: PartitionImage) -> LeaderRole | None:
        # Not through `_replica`, which leaves out the topics whose logs are not observed.
        broker = self.brokers.get(state.leader)
        replicas = broker.server._replicas if broker is not None and self.is_registered(broker) else None
        partition = None if replicas is None else replicas._partitions.get(key)
        role = None if partition is None else partition.role
        return role if isinstance(role, LeaderRole) and role.leader_epoch == state.leader_epoch else None

    def _check_maximal(self, role: LeaderRole, state: PartitionImage) -> None:
        if not set(state.isr) <= set(role.isr.maximal):
            raise Violation(f"S8: the ISR is {state.isr}, but its leader uses {role.isr}")

    # Brokers

    def on_broker_start(self, node: int, process: Process, server: BrokerServer, medium: Medium) -> None:
        self.brokers[node] = WatchedBroker(node, process, server, medium)

    def on_broker_death(self, node: int, *, power: bool) -> None:
        """Record the content of a dying broker's logs.

        After a power cut only durable data must be recovered, and after a failed sync its data need not be.
        """
        broker = self.brokers.pop(node, None)
        if broker is None:
            return
        for key, watched in broker.replicas.items():
            mirror = watched.mirror
            # A process that dies in the middle of a step may have truncated its log in that step.
            keep = self._kept(mirror, mirror.end)
            if power:
                places = range(len(mirror.batches))
                lost = next((place for place in places if not mirror.is_durable(place)), None)
                if lost is not None:
                    keep = mirror.batches[lost].header.base_offset
                    self.count("unsynced tails lost to power")
            self._left[node, key] = Left(mirror, keep, power)
        if not power:
            self._excuse_failed_syncs(node)

    def _excuse_failed_syncs(self, node: int) -> None:
        """Include logs left by earlier processes, because a sync may fail at startup before any replica is observed."""
        for (left_node, _), left in self._left.items():
            if left_node == node and left.excuse(Mirror.is_given_up):
                self.count("tails lost to a failed sync")

    def on_power_loss_of_the_dead(self, node: int) -> None:
        """Record a power cut on a machine whose broker was already down."""
        for (left_node, _), left in self._left.items():
            if left_node == node:
                left.power = True
                left.excuse(lambda mirror, place: not mirror.is_durable(place))

    def on_medium_back(self, node: int) -> None:
        """Inspect the data that a power cut has left on the disk."""
        for (left_node, _), left in self._left.items():
            if left_node == node and left.power:
                mirror = left.mirror
                damaged = next((each for each in mirror.batches if not _is_whole(mirror.medium, each)), None)
                left.torn = damaged is not None and any(mirror.medium.content(damaged.path, damaged.position))

    def on_broker_step(self, broker: WatchedBroker) -> None:
        replicas = broker.server._replicas
        if replicas is None or not self.checks_partitions:
            return
        dies_in_step, watched_count = broker.process.dies_in_step, 0
        for key, partition in replicas._partitions.items():
            log, role = partition.log, partition.role
            if partition.topic in self.lossy_topics:
                if broker.lossy_starts.get(log) != log.log_start_offset:
                    self._on_lossy_start(broker, log)
                if isinstance(role, LeaderRole):
                    if role.hands_over:
                        self.coverage["runs in which a damaged leader hands over"] = 1
                elif log.log_start_offset == log.log_end_offset < log.purge.offset:
                    self.coverage["runs in which a follower fetches anew after a purge"] = 1
                continue
            watched = broker.replicas.get(key)
            if dies_in_step and (watched is None or watched.generation != log.generation):
                # The log was opened or truncated in this step, possibly incompletely.
                continue
            if watched is None or watched.partition is not partition:
                self._check_undamaged(broker, log)
                watched = broker.replicas[key] = self._on_opened(broker, key, partition)
            watched_count += 1
            if (
                watched.end != log.log_end_offset
                or watched.high_watermark != log.high_watermark
                or watched.role is not role
                or watched.generation != log.generation
            ):
                self._on_change(broker, key, watched)
            if isinstance(role, LeaderRole):
                if watched.isr is not role.isr:
                    self._on_change(broker, key, watched)
                for follower, progress in role.followers.items():
                    if progress.disconnected_since_ms is not None:
                        self._check_gone(broker, partition, follower, progress.broker_epoch)
        if watched_count != len(broker.replicas):
            for key in broker.replicas.keys() - replicas._partitions.keys():
                del broker.replicas[key]

    def _on_lossy_start(self, broker: WatchedBroker, log: PartitionLog) -> None:
        if log not in broker.lossy_starts:
            self._check_undamaged(broker, log)
        broker.lossy_starts[log] = log.log_start_offset
        replica = (broker.node, log.topic_id, log.partition)
        self._highest_starts[replica] = max(self._highest_starts.get(replica, 0), log.log_start_offset)

    def _check_undamaged(self, broker: WatchedBroker, log: PartitionLog) -> None:
        """S23: no crash looks like damage."""
        # A replica that has started above its leader copies the records that it has deleted.
        deleted_offset = self._highest_starts.get((broker.node, log.topic_id, log.partition), 0)
        damage = [each for _, each in log.damage() if each.next_offset > deleted_offset]
        if damage and (broker.node, log.partition) not in self.rotted:
            raise Violation(f"S23: broker {broker.node} found {log.partition} damaged: {log.damage()}")

    @staticmethod
    def _check_gone(broker: WatchedBroker, partition: Partition, follower: int, broker_epoch: int) -> None:
        """S11: a follower whose current incarnation has a subscription is not considered gone."""
        for watcher in partition.watchers:
            if isinstance(watcher, Subscription):
                session = watcher.session
                if session.broker_id == follower and session.broker_epoch == broker_epoch:
                    raise Violation(
                        f"S11: broker {broker.node} takes broker {follower} for gone, which follows {partition}"
                    )

    def _on_opened(self, broker: WatchedBroker, key: TopicIdPartition, partition: Partition) -> Watched:
        name = f"{partition.topic}-{partition.partition}"
        mirror = Mirror(f"{name} on broker {broker.node}", broker.medium)
        mirror.follow(partition.log)
        if key not in self.committed:
            self.committed[key] = Committed(key, name)
            self._by_name[TopicPartition(partition.topic, partition.partition)] = self.committed[key]
        left = self._left.pop((broker.node, key), None)
        if left is not None:
            before, keep = left.mirror, left.keep
            # A truncation may have been lost while a later checkpoint survived. The data above the common prefix is
            # truncated once the leader is contacted, and is not served before that.
            mirror.suspect = left.power
            self.count("recoveries")
            if left.torn:
                self.count("recoveries with a torn tail")
            self._check_producers(mirror, partition)
            places = before.index_of(keep - 1) + 1 if keep else 0
            for place in range(places):
                if place >= len(mirror.batches) or mirror.batches[place].data != before.batches[place].data:
                    raise Violation(
                        f"S23: {mirror.where} ended at {before.end}, must have kept {keep}, "
                        f"differs at {before.batches[place].header.base_offset} and ends at {mirror.end}"
                    )
        return Watched(partition, mirror, generation=partition.log.generation)

    def _on_change(self, broker: WatchedBroker, key: TopicIdPartition, watched: Watched) -> None:
        partition, mirror, log = watched.partition, watched.mirror, watched.partition.log
        committed = self.committed[key]
        if watched.generation != log.generation:
            self._on_cut(watched, committed)
        mirror.follow(log)
        if not 0 <= partition.high_watermark <= log.log_end_offset:
            raise Violation(f"S9: {mirror.where} ends at {log.log_end_offset}, committed to {partition.high_watermark}")
        self._check_epochs(mirror, log.epochs.entries)
        role = partition.role
        if role is not watched.role:
            self._on_role(broker, key, watched, committed)
        if isinstance(role, LeaderRole):
            if role is watched.role and partition.high_watermark < watched.high_watermark:
                raise Violation(f"S9: the high watermark of {mirror.where} fell while it led")
            self._check_leader(key, watched, role, committed)
        self._commit(watched, committed, is_leader=self._has_led(broker.node, key, watched.role, role))
        watched.role = role
        watched.isr = role.isr if isinstance(role, LeaderRole) else None
        watched.high_watermark = partition.high_watermark
        watched.end, watched.generation = log.log_end_offset, log.generation

    def _has_led(self, broker_id: int, key: TopicIdPartition, before: object, role: object) -> bool:
        """Return whether a broker led at any time in the last step, which may have applied several images.

        It may have committed as leader under one image and become a follower in the next, or have led only in between.
        """
        if isinstance(role, LeaderRole) or isinstance(before, LeaderRole):
            return True
        if not isinstance(role, FollowerRole) or not isinstance(before, FollowerRole):
            return False
        between = range(before.leader_epoch + 1, role.leader_epoch)
        return any(self._elected.get((key, epoch)) == broker_id for epoch in between)

    def _on_cut(self, watched: Watched, committed: Committed) -> None:
        mirror, log = watched.mirror, watched.partition.log
        common = committed.common_end(mirror, mirror.verified)
        keep = self._kept(mirror, log.log_end_offset)
        if keep < mirror.end:
            self.count("truncations")
            place = mirror.index_of(keep - 1) if keep else 0
            if mirror.batches[place].path != mirror.batches[-1].path:
                self.count("truncations across segments")
        if keep < common:
            raise Violation(f"S12: {mirror.where} was cut to {keep}, although it was valid up to {common}")
        mirror.cut(keep)
        mirror.follow(log)
        self._check_producers(mirror, watched.partition)

    @staticmethod
    def _check_producers(mirror: Mirror, partition: Partition) -> None:
        """S23: a log's producer state matches its batches."""
        log, switch = partition.log, partition.config.mirror_switch
        stored: dict[int, tuple[int, int | None]] = {}
        for header in (batch.header for batch in mirror.batches if batch.header.producer_id != NO_PRODUCER_ID):
            epoch, sequence = stored.get(header.producer_id, (-1, None))
            if not header.is_control:
                sequence = header.last_sequence
            elif header.producer_epoch != epoch:
                sequence = None
            stored[header.producer_id] = (header.producer_epoch, sequence)
            # As in Kafka, an epoch that has only markers expires by their timestamps, even those of a wrong clock.
            is_old = header.max_timestamp <= WALL_START_MS - log.config.producer_id_expiration_ms
            if sequence is None and is_old and header.producer_id not in log.producers.entries:
                del stored[header.producer_id]
        known = {
            producer_id: (entry.epoch, entry.batches[-1].last_sequence if entry.batches else None)
            for producer_id, entry in log.producers.entries.items()
        }
        if switch is not None:
            # A replica forgets the producers of a mirror's source once it leads.
            stored = {each: stored[each] for each in stored if each in known or each >= switch.next_producer_id}
        if log.config.producer_id_expiration_ms <= EXPIRING_PRODUCERS_MS:
            stored = {each: stored[each] for each in stored if each in known}
        if known != stored and (log.knows_producers or not log.damage()):
            raise Violation(f"S23: {mirror.where} knows producers {known}, its batches are of {stored}")

    def _kept(self, mirror: Mirror, end: int) -> int:
        """Return how far the copy still matches the log after a truncation and an append in one step."""
        medium = mirror.medium
        place = len(mirror.batches)
        while place and not self._is_there(medium, mirror, place - 1, end):
            place -= 1
        return mirror.ends[place - 1] if place else 0

    @staticmethod
    def _is_there(medium: Medium, mirror: Mirror, place: int, end: int) -> bool:
        return mirror.ends[place] <= end and _is_whole(medium, mirror.batches[place])

    @staticmethod
    def _check_epochs(mirror: Mirror, entries: list[tuple[int, int]]) -> None:
        if entries == mirror.epochs:
            return
        # A new leader has an epoch entry even before it writes.
        if entries[:-1] == mirror.epochs and entries and entries[-1][1] == mirror.end:
            return
        raise Violation(f"S6: {mirror.where} knows epochs {entries}, its batches are of {mirror.epochs}")

    def _on_role(self, broker: WatchedBroker, key: TopicIdPartition, watched: Watched, committed: Committed) -> None:
        role, before = watched.partition.role, watched.role
        if (
            isinstance(role, LeaderRole | FollowerRole)
            and isinstance(before, LeaderRole | FollowerRole)
            and role.leader_epoch < before.leader_epoch
        ):
            raise Violation(f"S5: the leader epoch of {watched.mirror.where} fell: {before} to {role}")
        if not isinstance(role, LeaderRole):
            return
        first = self._leaders.setdefault((key, role.leader_epoch), broker.process)
        if first is not broker.process:
            raise Violation(f"S4: epoch {role.leader_epoch} of {committed.name} is led by {first} and {broker.process}")
        state = self.image.partition(key.topic_id, key.partition)
        if state is not None and state.leader_epoch > role.leader_epoch:
            # The broker was paused for its whole term as leader, and will soon learn that.
            return
        end = committed.common_end(watched.mirror, watched.mirror.verified)
        if end < committed.end:
            raise Violation(
                f"S3: {watched.mirror.where} leads epoch {role.leader_epoch} with {end} of {committed.end} "
                "committed offsets"
            )

    def _check_leader(self, key: TopicIdPartition, watched: Watched, role: LeaderRole, committed: Committed) -> None:
        partition = watched.partition
        state = self.image.partition(key.topic_id, key.partition)
        if state is not None and self._current_leader(key, state) is role:
            self._check_maximal(role, state)
        if partition.high_watermark <= max(watched.high_watermark, committed.end):
            return
        first = ""
        for isr, maximal in self._isrs_of_step(key, watched, role):
            refusal = self._refusal(key, watched, committed, isr, maximal)
            if not refusal:
                return
            first = first or refusal
        raise Violation(first)

    def _isrs_of_step(
        self, key: TopicIdPartition, watched: Watched, role: LeaderRole
    ) -> list[tuple[tuple[int, ...], tuple[int, ...]]]:
        """Return the current ISR and maximal ISR, and all others that the leader may have used in this step."""
        found = [(role.isr.isr, role.isr.maximal)]
        before = watched.isr
        if before is role.isr or not isinstance(before, CommittedIsr | PendingExpand | PendingShrink):
            return found
        found.append((before.isr, before.maximal))
        first, last = _partition_epoch(before), _partition_epoch(role.isr)
        return found + [(isr, isr) for epoch, isr in self._isrs.get(key, ()) if first <= epoch <= last]

    def _refusal(
        self,
        key: TopicIdPartition,
        leader: Watched,
        committed: Committed,
        isr: tuple[int, ...],
        maximal: tuple[int, ...],
    ) -> str:
        """Return the reason why the leader must not have committed with this ISR, or "" if it may."""
        image, min_isr = leader.partition.image, leader.partition.leading().min_isr
        if len(isr) < min_isr and image is not None and self._may_count_eligible(leader.partition, image):
            isr, maximal = (*isr, *image.last_eligible), (*maximal, *image.last_eligible)
        if len(set(isr)) < min_isr:
            return f"S9: the high watermark of {leader.mirror.where} moved with an ISR of {isr}"
        return next((lack for member in maximal if (lack := self._lack(member, key, leader, committed))), "")

    def _may_count_eligible(self, leader: Partition, image: PartitionImage) -> bool:
        """S9: the eligible replicas count only on full disks, and only where transactions must end."""
        is_full = leader._full_disks.brokers.issuperset(image.last_eligible)
        is_compacted = leader.log.config.compacted and leader.topic not in INTERNAL_TOPICS
        return is_full and (image.is_tiered or leader.topic == TRANSACTION_STATE or is_compacted)

    def _lack(self, broker_id: int, key: TopicIdPartition, leader: Watched, committed: Committed) -> str:
        """S9: each member of the maximal ISR has the committed records, and under group commit has them on disk."""
        member = self._replica(broker_id, key)
        if member is None:
            return ""
        end = leader.partition.high_watermark
        for place in range(committed.index_of(committed.end), leader.mirror.index_of(end - 1) + 1):
            batch = leader.mirror.batches[place]
            mirror = member.mirror
            if place >= len(mirror.batches) or mirror.batches[place].data != batch.data:
                lack = f"{mirror.where} lacks {batch.header.base_offset}"
                return f"S9: {leader.mirror.where} commits up to {end}, {lack}"
            is_flushed = leader.partition.config.group_commit or member.partition.log.sync_state.is_flushed
            if is_flushed and not mirror.is_durable(place):
                return (
                    f"S14: {leader.mirror.where} commits up to {end}, of which {mirror.where} would lose "
                    f"{batch.header.base_offset} with its power"
                )
        return ""

    def _commit(self, watched: Watched, committed: Committed, *, is_leader: bool) -> None:
        """S2: below its high watermark, a log equals the committed log. Only a leader extends the committed log."""
        mirror, end = watched.mirror, watched.partition.high_watermark
        if mirror.suspect and not is_leader:
            mirror.verified = min(end, committed.common_end(mirror, mirror.verified))
            return
        place = mirror.index_of(mirror.verified)
        while place < len(mirror.batches) and mirror.ends[place] <= end:
            batch = mirror.batches[place]
            if place < len(committed.batches):
                if committed.batches[place] != batch.data:
                    raise Violation(f"S2: {mirror.where} has other committed data at {batch.header.base_offset}")
            elif is_leader:
                committed.extend(batch)
            else:
                raise Violation(f"S9: {mirror.where} follows and knows {end} as committed before any leader")
            mirror.verified = mirror.ends[place]
            place += 1
        if mirror.verified < min(end, mirror.end):
            raise Violation(f"S9: the high watermark {end} of {mirror.where} is inside of a batch")


def _partition_epoch(isr: IsrState) -> int:
    return isr.partition_epoch if isinstance(isr, CommittedIsr) else isr.committed.partition_epoch


def _is_whole(medium: Medium, batch: StoredBatch) -> bool:
    return medium.content(batch.path, batch.position)[: len(batch.data)] == batch.data
