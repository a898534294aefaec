"""Generates the scenario of a seed: the cluster, its configuration, the network conditions and the fault schedule.

Everything is generated before the run, so the scenario determines the run and can be shrunk to the relevant faults.
Each seed has its own mix of fault kinds, so that seeds differ in more than the order of their faults.
"""

import random
from dataclasses import dataclass, replace
from typing import Final

from controller.raft.settings import RaftSettings
from tests.sim.injection.schedule import FILE_FAULTS, Fault, FaultKind, LastingFault, Target, format_schedule
from tests.sim.simulator.wire import Weather

NODES: Final = (1, 2, 3)
#: The machines of a second cluster have this in their names, in place of "node".
SECOND_PREFIX: Final = "second"
CLIENT_MACHINES: Final = ("client-1", "client-2")
#: Few partitions, so that every coordinator is used, and the min.insync.replicas of `blumfeld up`. Compaction is
#: off because the observer compares log bytes, except in seeds with stored topics.
OFFSETS_PROPERTIES: Final = {
    "offsets.topic.num.partitions": "2",
    "min.insync.replicas": "2",
    # The share workers set the delay and the dead-letter topic that their plan has.
    "blumfeld.share.kafka.defaults.enable": "true",
    "log.cleaner.enable": "false",
}
#: Few partitions and short sessions. Waiting members and groups do not expire.
GROUP_PROPERTIES: Final = {
    **OFFSETS_PROPERTIES,
    "group.min.session.timeout.ms": "1000",
    "group.consumer.session.timeout.ms": "4000",
    "group.consumer.heartbeat.interval.ms": "600",
    "offsets.retention.minutes": str(2**31 - 1),
}
TRANSACTION_PROPERTIES: Final = {**OFFSETS_PROPERTIES, "transaction.state.log.num.partitions": "2"}
SHARE_LOCK_MS: Final = 1500
SHARE_DELIVERY_LIMIT: Final = 4
SHARE_PROPERTIES: Final = {
    **OFFSETS_PROPERTIES,
    "share.coordinator.state.topic.num.partitions": "2",
    "group.share.session.timeout.ms": "4000",
    "group.share.heartbeat.interval.ms": "600",
    "group.share.record.lock.duration.ms": str(SHARE_LOCK_MS),
    "group.share.delivery.count.limit": str(SHARE_DELIVERY_LIMIT),
    "group.share.partition.max.record.locks": "100",
}
STREAMS_SESSION_MS: Final = 2500
_STREAMS_PROPERTIES: Final = {
    **GROUP_PROPERTIES,
    "group.streams.session.timeout.ms": str(STREAMS_SESSION_MS),
    "group.streams.heartbeat.interval.ms": "600",
    "group.streams.initial.rebalance.delay.ms": "300",
    "group.streams.num.standby.replicas": "1",
}
#: The expiration of producers in the seeds that reach it.
EXPIRING_PRODUCERS_MS: Final = 20_000
PASSWORD: Final = "secret"
#: The clients of the other workloads do not log in, and may do everything.
_ACCESS_PROPERTIES: Final = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512",
    "listener.name.sasl_plaintext.plain.sasl.jaas.config": (
        f'org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="{PASSWORD}";'
    ),
}
#: Frequent recovery points, because damage above them counts as an incomplete write; and a quick scrubber.
HEALING_PROPERTIES: Final = {
    "log.flush.offset.checkpoint.interval.ms": "1000",
    "blumfeld.log.scrub.backoff.ms": "4000",
    "blumfeld.log.scrub.bytes.per.second": str(64 * 2**20),
}
#: Frequent compaction and retention, also of the internal topics.
_REMOVING_PROPERTIES: Final = {
    **TRANSACTION_PROPERTIES,
    "log.cleaner.enable": "true",
    "log.cleaner.backoff.ms": "500",
    "log.retention.check.interval.ms": "1000",
    "offsets.topic.segment.bytes": "2048",
    "transaction.state.log.segment.bytes": "2048",
}
#: How far the clocks of all nodes go back together, in the seeds whose nodes differ.
SHARED_SKEW_MS: Final = 2 * 86_400_000
#: Kafka's default limits, within which nothing expires in a run unless a node acts on a wrong value; frequent checks.
_EXPIRING_PROPERTIES: Final = {
    "log.message.timestamp.after.max.ms": str(SHARED_SKEW_MS + 3_600_000),
    "log.retention.ms": "604800000",
    "producer.id.expiration.ms": "86400000",
    "offsets.retention.minutes": "10080",
    "log.cleaner.backoff.ms": "500",
    "log.retention.check.interval.ms": "1000",
    "producer.id.expiration.check.interval.ms": "1000",
    "offsets.retention.check.interval.ms": "1000",
    "transaction.remove.expired.transaction.cleanup.interval.ms": "1000",
}
TIERING_PROPERTIES: Final = {
    "blumfeld.remote.storage.url": "s3://simulated",
    "blumfeld.remote.storage.timeout.ms": "1000",
    "blumfeld.remote.upload.max.lag.ms": "4000",
    "remote.log.manager.task.interval.ms": "300",
}
_RESTORE_PROPERTIES: Final = {
    "blumfeld.remote.copied.topics": "job-*",
    "blumfeld.remote.scan.interval.ms": "10000",
    "log.segment.delete.delay.ms": "1000",
}
_DRAWN_APART: Final = (FaultKind.BIT_ROT, FaultKind.FILL_ALL, FaultKind.LOSE_ALL_COPIES, *FILE_FAULTS)
#: Between two writes of one producer -> how often that is drawn. Little is written in most seeds: an hour takes less of
#: the processor then, and it is faults that find bugs.
_PAUSES_S: Final = {(0.005, 0.03): 1, (0.02, 0.1): 1, (0.1, 0.4): 3, (0.1, 0.6): 3, (0.3, 1.2): 3}
#: Choices for the range of sync durations.
_SYNCS_S: Final = ((0.0002, 0.001), (0.0005, 0.005), (0.005, 0.04))
#: The minimum pause between writes on the slowest disks. Each small segment needs several syncs, so a follower could
#: never catch up with producers that saturate the leader's disk.
_SLOW_DISK_PAUSE_S: Final = (0.1, 0.4)
#: Choices for the protocols of a group's members.
_PROTOCOLS: Final = (("classic",), ("consumer",), ("classic", "consumer"))
#: The protocol steps of a member that can trigger a fault.
_STEPS: Final = {
    "classic": ("join", "sync", "heartbeat", "commit", "leave"),
    "consumer": ("reconciliation", "reconciliation", "commit"),
}
#: The protocol steps of a transactional producer that can trigger a fault.
TRANSACTION_STEPS: Final = ("init", "join", "produce", "end", "end")
#: Faults without a duration.
_AT_ONCE: Final = (FaultKind.CRASH_BROKER, FaultKind.CRASH_CONTROLLER, FaultKind.CLOCK_JUMP)
_CUTS: Final = (FaultKind.CUT, FaultKind.CUT_ONE_WAY)
_EVERYBODY: Final = (FaultKind.KILL_ALL, FaultKind.POWER_ALL)


@dataclass(frozen=True, slots=True, kw_only=True)
class TopicPlan:
    name: str
    partitions: int
    replication_factor: int
    min_insync_replicas: int
    group_commit: bool
    segment_bytes: int


@dataclass(frozen=True, slots=True, kw_only=True)
class StoredPlan:
    """A topic that removes records, and whose files may be harmed."""

    name: str
    is_compacted: bool = False
    has_retention: bool = False
    deletes_records: bool = False
    gives_up: bool = False
    transactional_producers: int = 0
    is_tiered: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Strike:
    """A fault on the coordinator's node, triggered when a group's members reach `step` for the `number`-th time."""

    step: str
    number: int
    kind: FaultKind
    duration_s: float


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupPlan:
    """A group whose members subscribe to `topics`. Protocols and classic assignors have Kafka's names."""

    group_id: str
    #: Assigned to the members round-robin.
    protocols: tuple[str, ...]
    assignors: tuple[str, ...]
    topics: tuple[str, ...]
    members: int
    static_members: int
    #: The range of the time until a member's next fault.
    stay_s: tuple[float, float]
    strikes: tuple[Strike, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class CopyingPlan:
    """Transactional copiers of the first partition, using transaction protocol v1 or v2."""

    version: int
    strikes: tuple[Strike, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class SharePlan:
    """A share group whose workers take the records of `topic`. Strikes hit the share coordinator."""

    group_id: str
    topic: str
    members: int
    #: Until something happens to a worker.
    stay_s: tuple[float, float]
    strikes: tuple[Strike, ...]
    has_dead_letters: bool
    copies_dead_letters: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class LastingPlan:
    """Faults that begin `delay_s` after all others have ended. `node` is None for that of the active controller."""

    faults: tuple[LastingFault, ...]
    node: int | None
    delay_s: float
    #: Whether the operator gives up a broker, rather than bringing it back, if the status offers both.
    gives_up: bool
    #: A short outage of a healthy node, `at_s` after the faults began. Its `node` is the distance from the faulty one.
    restart: Fault | None
    #: For how long the faults go on with almost no load, once the leaders have stopped changing.
    idle_s: float = 0.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Scenario:
    """One run. `properties` are keys of server.properties that all nodes share."""

    seed: int
    duration_s: float
    topics: tuple[TopicPlan, ...]
    properties: dict[str, str]
    snapshot_entries: int
    weather: Weather
    sync_s: tuple[float, float]
    producers: int
    idempotent_producers: int
    consumers: int
    #: The number of clients that commit offsets.
    committers: int
    #: The range of a producer's pause between writes.
    pause_s: tuple[float, float]
    #: The range of the pause between admin operations, or None for no administrator.
    chores_s: tuple[float, float] | None
    #: Topics that are deleted and recreated during the run.
    shifting: tuple[TopicPlan, ...]
    faults: tuple[Fault, ...]
    #: Groups with members.
    groups: tuple[GroupPlan, ...] = ()
    copying: CopyingPlan | None = None
    sharing: SharePlan | None = None
    #: The range of the pause between two changes of the voters, or None for no changes.
    voter_changes_s: tuple[float, float] | None = None
    #: What the leader of the controllers sends when it has nothing to say.
    raft_heartbeat_ms: int = RaftSettings().append_entries_period_ms
    #: Whether a script brings about unclean elections in a topic of its own.
    unclean_elections: bool = False
    stored: tuple[StoredPlan, ...] = ()
    #: Whether a script gives one node after another a wrong clock or wrong settings.
    nodes_differ: bool = False
    lasting: LastingPlan | None = None
    streams: GroupPlan | None = None
    changes_access: bool = False
    #: The number of producers with acks=1.
    leader_only_producers: int = 0
    #: Whether a script lets leaders and producers hear of elections late.
    has_late_news: bool = False
    #: The cluster to which a mirror copies. It has faults, but no clients of its own.
    mirror_destination: "Scenario | None" = None

    def describe(self) -> str:
        lines = [
            f"seed {self.seed}: {self.duration_s} s, {self.weather}, syncs {self.sync_s}, {self.properties}",
            f"  writes {self.pause_s}, chores {self.chores_s}, changes of voters {self.voter_changes_s}",
            *["  nodes differ"] * self.nodes_differ,
            *(f"  {each}" for each in (self.lasting, self.streams) if each),
        ]
        lines += [
            f"  {each}"
            for each in (*self.topics, *self.shifting, *self.stored, *self.groups, self.copying, self.sharing)
            if each
        ]
        return "\n".join([*lines, format_schedule(self.faults)])


def draw(seed: int, duration_s: float = 40.0) -> Scenario:
    """The scenario of a seed. Each workload and each family of faults is drawn apart, so that any two can meet."""
    drawn = _with_disk_faults(draw_without_share_group(seed, duration_s), _disk_faults(seed, duration_s))
    drawn = _with_balancing(drawn) if seed % 4 == 2 else drawn
    drawn = replace(drawn, unclean_elections=seed % 7 == 6, leader_only_producers=int(seed % 11 in (5, 9, 10)))
    if random.Random(seed * 104_395_301 + 13).random() < 1 / 4:
        drawn = _with_voter_changes(drawn)
    rng = random.Random(seed * 67_867_967 + 7)
    drawn = _with_share_group(drawn, rng) if rng.random() < 1 / 3 else drawn
    if seed % 5 == 2:
        rng = random.Random(seed * 198_491_317 + 29)
        drawn = _with_file_faults(_with_stored_topics(drawn, (_stored(rng), *_tiered(seed, 0.6))), rng)
    return with_differing_nodes(drawn) if seed % 3 == 1 else drawn


def with_differing_nodes(drawn: Scenario) -> Scenario:
    """Only one clock at a time may be wrong, so the script takes the place of the clock jumps."""
    faults = tuple(fault for fault in drawn.faults if fault.kind is not FaultKind.CLOCK_JUMP)
    return replace(drawn, properties=drawn.properties | _EXPIRING_PROPERTIES, faults=faults, nodes_differ=True)


def draw_without_share_group(seed: int, duration_s: float = 40.0) -> Scenario:
    rng = random.Random(seed)
    topics = tuple(_topic(rng, number) for number in range(rng.choice((1, 2))))
    properties = _properties(rng)
    committers = rng.choice((0, 0, 2))
    if committers:
        properties |= OFFSETS_PROPERTIES
    groups = _groups(seed, tuple(topic.name for topic in topics))
    if groups:
        properties |= GROUP_PROPERTIES | {"group.initial.rebalance.delay.ms": str(seed % 3 * 300)}
    copying = _copying(seed)
    if copying is not None:
        properties |= TRANSACTION_PROPERTIES
    drawn = Scenario(
        seed=seed,
        duration_s=duration_s,
        topics=topics,
        properties=properties,
        committers=committers,
        snapshot_entries=rng.choice((10, 50, 5000)),
        weather=Weather(
            delay_s=rng.choice(((0.0001, 0.0005), (0.0002, 0.002), (0.002, 0.02))),
            slow=rng.choice((0.0, 0.005, 0.02)),
            loss=rng.choice((0.0, 0.0, 0.001, 0.01)),
            reset=rng.choice((0.0, 0.0, 0.0002, 0.001)),
        ),
        sync_s=rng.choice(_SYNCS_S),
        producers=rng.choice((1, 2)),
        idempotent_producers=rng.choice((1, 2)),
        consumers=rng.choice((1, 2)),
        pause_s=rng.choices(tuple(_PAUSES_S), tuple(_PAUSES_S.values()))[0],
        chores_s=rng.choice((None, (0.2, 1.0), (0.5, 3.0))),
        shifting=tuple(_shifting(rng, number) for number in range(2)),
        faults=_faults(rng, duration_s),
        groups=groups,
        copying=copying,
        raft_heartbeat_ms=rng.choice((100, 300)),
    )
    if drawn.sync_s != _SYNCS_S[-1]:
        return drawn
    return replace(drawn, pause_s=max(drawn.pause_s, _SLOW_DISK_PAUSE_S))


def _groups(seed: int, topics: tuple[str, ...]) -> tuple[GroupPlan, ...]:
    """Generate groups for about every third seed, from a separate random stream so that the rest is unaffected."""
    rng = random.Random(seed * 32_452_843 + 3)
    return tuple(draw_group(rng, number, topics) for number in range(rng.choice((0, 0, 0, 1, 2))))


def _copying(seed: int) -> CopyingPlan | None:
    """Generate copiers for every third seed, from a separate random stream."""
    rng = random.Random(seed * 49_979_687 + 5)
    return draw_copying(rng) if rng.random() < 1 / 3 else None


def _with_share_group(drawn: Scenario, rng: random.Random) -> Scenario:
    sharing = SharePlan(
        group_id="workers",
        topic=drawn.topics[0].name,
        members=rng.choice((2, 3, 4)),
        stay_s=rng.choice(((0.5, 3.0), (2.0, 8.0), (4.0, 15.0))),
        strikes=tuple(_strike(rng, ("fetch", "acknowledge")) for _ in range(rng.choice((0, 2, 4)))),
        has_dead_letters=rng.random() < 2 / 3,
        copies_dead_letters=rng.random() < 2 / 3,
    )
    return replace(drawn, properties=drawn.properties | SHARE_PROPERTIES, sharing=sharing)


def draw_with_share_group(seed: int, duration_s: float = 40.0) -> Scenario:
    """The scenario of a seed with a share group, and without other groups or transactions."""
    drawn = replace(draw_without_share_group(seed, duration_s), groups=(), copying=None, committers=0)
    return _with_share_group(drawn, random.Random(seed))


def _with_balancing(drawn: Scenario) -> Scenario:
    rng = random.Random(drawn.seed * 160_481_183 + 19)
    properties = {
        "blumfeld.balance.enable": "true",
        "blumfeld.balance.settle.ms": "1000",
        "blumfeld.balance.replace.after.ms": rng.choice(("1500", "4000")),
        "blumfeld.balance.moves.max": rng.choice(("1", "2", "5")),
        "blumfeld.balance.bytes.per.second": rng.choice(("0", "2000", "20000")),
    }
    return replace(drawn, properties=drawn.properties | properties)


def draw_with_balancing(seed: int, duration_s: float = 40.0) -> Scenario:
    """The scenario of a seed with automatic balancing, and little other load."""
    drawn = replace(draw_without_share_group(seed, duration_s), groups=(), copying=None, pause_s=_SLOW_DISK_PAUSE_S)
    return _with_balancing(drawn)


def draw_with_unclean_elections(seed: int, duration_s: float = 40.0) -> Scenario:
    """The scenario of a seed with unclean elections, and little other load."""
    drawn = draw_without_share_group(seed, duration_s)
    return replace(drawn, unclean_elections=True, groups=(), copying=None, committers=0)


def _stored(rng: random.Random) -> StoredPlan:
    return StoredPlan(
        name="stored",
        is_compacted=rng.random() < 0.7,
        has_retention=rng.random() < 0.4,
        deletes_records=rng.random() < 0.4,
        gives_up=rng.random() < 0.5,
        transactional_producers=rng.choice((0, 1, 2)),
    )


def _tiered(seed: int, chance: float) -> tuple[StoredPlan, ...]:
    rng = random.Random(seed * 236_887_691 + 37)
    return (replace(_stored(rng), name="tiered", is_compacted=False, is_tiered=True),) if rng.random() < chance else ()


def _with_stored_topics(drawn: Scenario, stored: tuple[StoredPlan, ...]) -> Scenario:
    properties = drawn.properties | _REMOVING_PROPERTIES
    if any(plan.is_tiered for plan in stored):
        properties |= TIERING_PROPERTIES | _RESTORE_PROPERTIES
    # The other clients do little, so that these seeds cost no more than the rest.
    return replace(
        drawn, properties=properties, stored=stored, pause_s=max(_PAUSES_S), consumers=1, raft_heartbeat_ms=300
    )


def _with_file_faults(drawn: Scenario, rng: random.Random) -> Scenario:
    """Add harm to files, some of it while their brokers are away."""
    faults, at_s = [], 2.0
    while (at_s := round(at_s + rng.uniform(0.3, 2.0), 3)) < drawn.duration_s - 1.0:
        if rng.random() < 0.25:
            faults.append(Fault(at_s=at_s, kind=FaultKind.LOSE_ALL_COPIES, duration_s=2.0))
            continue
        for node in rng.sample(NODES, rng.choice((1, 1, 2))):
            if rng.random() < 0.25:
                kind = rng.choice((FaultKind.KILL_BROKER, FaultKind.STOP_BROKER, FaultKind.POWER))
                faults.append(Fault(at_s=at_s, kind=kind, node=node, duration_s=rng.choice((0.6, 0.6, 4.0))))
            kinds = rng.choices(FILE_FAULTS, k=rng.randint(1, 3))
            faults += [Fault(at_s=round(at_s + 0.5, 3), kind=kind, node=node) for kind in kinds]
    return _with_disk_faults(drawn, tuple(faults))


def draw_with_stored_topics(seed: int, stored: tuple[StoredPlan, ...], duration_s: float = 40.0) -> Scenario:
    """The scenario of a seed with these topics, and without groups or copiers."""
    drawn = _with_stored_topics(draw_without_share_group(seed, duration_s), stored)
    return replace(drawn, groups=(), copying=None, committers=2, pause_s=_SLOW_DISK_PAUSE_S)


def draw_with_file_faults(seed: int, duration_s: float = 40.0) -> Scenario:
    """The scenario of a seed with a stored topic and harm to files, and with as little else as possible."""
    rng = random.Random(seed * 198_491_317 + 29)
    drawn = draw_with_stored_topics(seed, _tiered(seed, 0.4) or (_stored(rng),), duration_s)
    light = replace(
        drawn,
        topics=(replace(drawn.topics[0], partitions=1, group_commit=True),),
        producers=0,
        idempotent_producers=1,
        consumers=0,
        committers=0,
        pause_s=(1.0, 2.0),
        chores_s=None,
        sync_s=min(drawn.sync_s, _SYNCS_S[1]),
        weather=Weather(),
        faults=drawn.faults[::3],
    )
    return _with_file_faults(_with_disk_faults(light, _disk_faults(seed, duration_s)[-1:]), rng)


def _draw_with_one_producer(seed: int, duration_s: float) -> Scenario:
    """All faults of a seed, beside almost no load. The topic is flushed, so that all machines may lose power."""
    drawn = draw_without_share_group(seed, duration_s)
    return replace(
        drawn,
        topics=(replace(drawn.topics[0], group_commit=True),),
        producers=0,
        idempotent_producers=1,
        consumers=0,
        committers=0,
        groups=(),
        copying=None,
        pause_s=(1.0, 2.0),
        chores_s=None,
    )


def draw_with_late_news(seed: int, duration_s: float = 40.0) -> Scenario:
    """The script's pauses are the only faults, because an election must be able to grow old."""
    drawn = _draw_with_one_producer(seed, duration_s)
    topic = replace(drawn.topics[0], partitions=1, replication_factor=3, group_commit=seed % 4 == 0)
    properties = {
        "broker.session.timeout.ms": "2000",
        "producer.id.expiration.ms": str(EXPIRING_PRODUCERS_MS),
        "producer.id.expiration.check.interval.ms": "1000",
    }
    return replace(drawn, topics=(topic,), properties=properties, faults=(), weather=Weather(), has_late_news=True)


def draw_with_streams_group(seed: int, duration_s: float = 40.0) -> Scenario:
    drawn = _draw_with_one_producer(seed, duration_s)
    group = draw_group(random.Random(seed), 0, (drawn.topics[0].name,), ("consumer",))
    return replace(drawn, properties=drawn.properties | _STREAMS_PROPERTIES, streams=group)


def draw_with_access_changes(seed: int, duration_s: float = 40.0) -> Scenario:
    drawn = _draw_with_one_producer(seed, duration_s)
    properties = _ACCESS_PROPERTIES | {"allow.everyone.if.no.acl.found": ("false", "true")[seed % 2]}
    return replace(drawn, properties=drawn.properties | properties, changes_access=True)


def draw_with_mirror(seed: int, duration_s: float = 40.0) -> Scenario:
    source, destination = (
        replace(drawn, properties=drawn.properties | GROUP_PROPERTIES | TRANSACTION_PROPERTIES)
        for drawn in (_draw_with_one_producer(each, duration_s) for each in (seed, seed + 2**40))
    )
    faults = tuple(replace(each, other=each.other.replace("node", SECOND_PREFIX)) for each in destination.faults)
    return replace(source, mirror_destination=replace(destination, faults=faults))


def _with_voter_changes(drawn: Scenario) -> Scenario:
    return replace(drawn, voter_changes_s=random.Random(drawn.seed).choice(((0.0, 0.1), (0.2, 1.0))))


def draw_with_voter_changes(seed: int, duration_s: float = 40.0) -> Scenario:
    """The scenario of a seed with changes of the voters, and without groups or transactions."""
    return _with_voter_changes(replace(draw_without_share_group(seed, duration_s), groups=(), copying=None))


def _disk_faults(seed: int, duration_s: float) -> tuple[Fault, ...]:
    """Bit rot in every third seed and full disks in every sixth, drawn apart like groups."""
    rng = random.Random(seed * 86_028_121 + 11)
    faults = draw_bit_rot(rng, duration_s) if rng.random() < 1 / 3 else ()
    if rng.random() < 1 / 6:
        at_s = round(rng.uniform(2.0, max(duration_s - 1.0, 2.0)), 3)
        faults += (Fault(at_s=at_s, kind=FaultKind.FILL_ALL, duration_s=rng.choice((1.0, 3.0, 6.0))),)
    return faults


def draw_bit_rot(rng: random.Random, duration_s: float) -> tuple[Fault, ...]:
    times = sorted(round(rng.uniform(2.0, max(duration_s - 1.0, 2.0)), 3) for _ in range(rng.choice((5, 20, 60))))
    return tuple(Fault(at_s=at_s, kind=FaultKind.BIT_ROT, node=rng.choice(NODES)) for at_s in times)


def draw_with_bit_rot(seed: int, duration_s: float = 40.0) -> Scenario:
    """The scenario of a seed with bit rot, and without a share group."""
    return _with_disk_faults(draw_without_share_group(seed, duration_s), draw_bit_rot(random.Random(seed), duration_s))


def _with_disk_faults(drawn: Scenario, disk_faults: tuple[Fault, ...]) -> Scenario:
    if not disk_faults:
        return drawn
    faults = sorted((*drawn.faults, *disk_faults), key=lambda fault: fault.at_s)
    return replace(drawn, properties=drawn.properties | HEALING_PROPERTIES, faults=tuple(faults))


def draw_copying(rng: random.Random) -> CopyingPlan:
    return CopyingPlan(
        version=rng.choice((1, 2, 2)),
        strikes=tuple(_strike(rng, TRANSACTION_STEPS) for _ in range(rng.choice((0, 2, 4)))),
    )


def draw_with_copiers(seed: int, duration_s: float = 40.0) -> Scenario:
    """Generate a scenario with copiers and little other load."""
    drawn = draw_without_share_group(seed, duration_s)
    return replace(
        drawn,
        properties=drawn.properties | TRANSACTION_PROPERTIES,
        copying=drawn.copying or draw_copying(random.Random(seed)),
        groups=(),
        committers=0,
    )


def draw_with_groups(seed: int, duration_s: float = 40.0) -> Scenario:
    """The scenario of a seed with a group of each protocol, maybe one of both, and without much else to do."""
    drawn = draw_without_share_group(seed, duration_s)
    rng = random.Random(seed)
    topics = tuple(topic.name for topic in drawn.topics)
    groups = tuple(
        draw_group(rng, number, topics, protocols) for number, protocols in enumerate(_PROTOCOLS[: 2 + seed % 2])
    )
    properties = drawn.properties | GROUP_PROPERTIES
    return replace(drawn, properties=properties, groups=groups, pause_s=(0.3, 1.2), committers=0)


def draw_group(
    rng: random.Random, number: int, topics: tuple[str, ...], protocols: tuple[str, ...] | None = None
) -> GroupPlan:
    """Generate a group, with random `protocols` unless they are given."""
    protocols = protocols or rng.choice(_PROTOCOLS)
    members = rng.choice((2, 3, 3, 4))
    return GroupPlan(
        group_id=f"group-{number}",
        protocols=protocols,
        assignors=rng.choice((("range",), ("sticky",), ("cooperative-sticky",))),
        topics=topics,
        members=members,
        static_members=rng.choice((0, 0, 0, 1, members)),
        stay_s=rng.choice(((0.5, 3.0), (2.0, 8.0), (4.0, 15.0))),
        strikes=tuple(_strike(rng, _STEPS[rng.choice(protocols)]) for _ in range(rng.choice((0, 2, 4)))),
    )


def _strike(rng: random.Random, steps: tuple[str, ...]) -> Strike:
    kinds = (FaultKind.KILL_BROKER, FaultKind.KILL_NODE, FaultKind.POWER, FaultKind.PAUSE_BROKER, FaultKind.STOP_BROKER)
    return Strike(
        step=rng.choice(steps),
        number=rng.choice((1, 3, 5, 9, 15)),
        kind=rng.choice(kinds),
        duration_s=rng.choice((0.3, 1.0, 3.0)),
    )


def _topic(rng: random.Random, number: int) -> TopicPlan:
    replication_factor = rng.choice((2, 3, 3, 3))
    return TopicPlan(
        name=f"topic-{number}",
        partitions=rng.choice((1, 2, 3)),
        replication_factor=replication_factor,
        min_insync_replicas=rng.choice((1, 2, 2)),
        group_commit=rng.random() < 0.5,
        segment_bytes=rng.choice((1500, 4096, 1 << 20)),
    )


def _shifting(rng: random.Random, number: int) -> TopicPlan:
    """Generate a topic that is deleted and recreated, configured so that no fault loses acknowledged records."""
    replication_factor = rng.choice((2, 3))
    return TopicPlan(
        name=f"shifting-{number}",
        partitions=rng.choice((1, 2)),
        replication_factor=replication_factor,
        min_insync_replicas=rng.choice((1, 2)),
        group_commit=True,
        segment_bytes=rng.choice((1500, 4096)),
    )


def _properties(rng: random.Random) -> dict[str, str]:
    return {
        "broker.session.timeout.ms": rng.choice(("1000", "2000", "4000")),
        "broker.heartbeat.interval.ms": rng.choice(("200", "500")),
        "replica.lag.time.max.ms": rng.choice(("1000", "3000", "10000")),
        "replica.high.watermark.checkpoint.interval.ms": rng.choice(("200", "1000", "5000")),
        "log.flush.offset.checkpoint.interval.ms": rng.choice(("500", "3000", "60000")),
        "log.index.interval.bytes": rng.choice(("64", "4096")),
        "log.retention.check.interval.ms": rng.choice(("1000", "300000")),
        "log.retention.ms": "-1",
        # Several clocks may jump, and a producer whose id has expired may write duplicates.
        "producer.id.expiration.ms": str(2**31 - 1),
        "leader.imbalance.check.interval.seconds": rng.choice(("3", "300")),
        "replica.fetch.max.bytes": rng.choice(("4096", "1048576")),
    }


def _faults(rng: random.Random, duration_s: float) -> tuple[Fault, ...]:
    kinds = rng.sample([kind for kind in FaultKind if kind not in _DRAWN_APART], rng.randint(2, 7))
    gap_s = rng.choice((0.8, 2.0, 5.0))
    faults = []
    at_s = 2.0
    while (at_s := at_s + rng.uniform(0.2, 1.8) * gap_s) < duration_s - 1.0:
        kind, node = rng.choice(kinds), rng.choice(NODES)
        target = rng.choice((Target.NODE, Target.LEADER, Target.LEADER, Target.CONTROLLER))
        if kind in _EVERYBODY:
            target = Target.NODE
        others = [f"node-{other}" for other in NODES if other != node]
        faults.append(
            Fault(
                at_s=round(at_s, 3),
                kind=kind,
                target=target,
                node=node if target is Target.NODE and kind not in _EVERYBODY else 1,
                other=rng.choice([*others, *others, *CLIENT_MACHINES]) if kind in _CUTS else "",
                duration_s=0.0 if kind in _AT_ONCE else rng.choice((0.02, 0.3, 1.0, 3.0, 6.0)),
                number=_number(rng, kind),
            )
        )
    return tuple(faults)


def _number(rng: random.Random, kind: FaultKind) -> int:
    if kind is FaultKind.CLOCK_JUMP:
        return rng.choice((-1, 1)) * rng.choice((1000, 3_600_000, 86_400_000 * 5))
    if kind in (FaultKind.CRASH_BROKER, FaultKind.CRASH_CONTROLLER):
        return rng.choice((1, 2, 3, 5, 8, 20, 50))
    return 0
