"""What a broker warns the operator of: blocked links, differing settings, overdue retention and compaction. No I/O.

Deadlines count from the later of a record's timestamp and its arrival here, so a report is never a false alarm.
"""

from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from broker.agreement.settings import SAME_VALUE_CURE
from broker.agreement.witnesses import Witnesses
from broker.clocks import AgreedTime
from broker.log.partition_log import PartitionLog
from broker.maintenance.setup_notices import SetupNotices
from broker.peer_state.disk_speed import DiskSpeed
from broker.peer_state.table import PeerTable
from broker.replication.manager import ReplicaManager
from broker.replication.partition import Partition
from cluster.config.properties import BrokerProperties
from cluster.diagnostics.outage import BLOCKED_LINK
from cluster.metadata.image import MetadataImage
from cluster.metadata.releases import release_name
from cluster.tasks.steps import Budget, Steps

#: How long work may take beyond two of its intervals.
GRACE_MS: Final = 60_000


class Notice(NamedTuple):
    """Something that will become a problem unless the operator acts."""

    text: str
    cure: str
    #: Whether it already is one, so that the cluster is not healthy.
    is_problem: bool = False


_NO_WITNESS: Final = Notice(
    "no other broker has confirmed this broker's clock and settings since its start",
    "start, reconnect or upgrade another broker, or unregister those that are gone. The wait also ends when the disk "
    "is nearly full",
)
_NOT_COMMITTED: Final = Notice("the records are not committed", "bring enough replicas back in sync")
_OPEN_TRANSACTION: Final = Notice("a transaction is open", "see blumfeld transaction hanging")
_DAMAGED: Final = Notice("the log is corrupt", "see blumfeld cluster status")
_DISABLED: Final = Notice("log.cleaner.enable is false", "remove that line, and restart the broker")
_FUTURE_TIMESTAMP: Final = Notice(
    "a record's timestamp is in the future",
    "check the clocks of the producer and the brokers. To shorten the delay, lower message.timestamp.after.max.ms",
)
_UNKNOWN: Final = Notice("of a cause that is unknown here", "see the broker's log, and the free space of its disk")


def descriptor_shortage(broker_id: int) -> Notice:
    return Notice(
        f"broker {broker_id} is out of file descriptors, so writes with acks=all to its partitions stop until it has "
        "left their ISR. That takes up to 12 s plus replica.lag.time.max.ms (30 s by default)",
        "raise the limit of open files (`ulimit -n`), and restart the node",
        is_problem=True,
    )


def slow_disk(broker_id: int, speed: DiskSpeed) -> Notice:
    text = f"within the last 15 s, each sync of broker {broker_id}'s disk took at least {speed.slow_ms:,.0f} ms"
    if speed.faster_brokers:
        text += ", far longer than on other brokers, so its replicas leave the ISRs unless writes need them"
    else:
        text += ", and each write waits for that"
    return Notice(text, "check the disk, and what else uses it", is_problem=bool(speed.faster_brokers))


def mixed_releases(image: MetadataImage) -> list[Notice]:
    by_release: dict[str, list[str]] = {}
    for broker in sorted(image.brokers.values(), key=lambda each: (each.feature_level_max, each.broker_id)):
        by_release.setdefault(release_name(broker.feature_level_max), []).append(str(broker.broker_id))
    if len(by_release) < 2:
        return []
    releases = "; ".join(f"{name} on {', '.join(ids)}" for name, ids in by_release.items())
    return [Notice(f"the brokers run different releases: {releases}", "finish the upgrade or the rollback")]


def find_notices(
    replicas: ReplicaManager,
    witnesses: Witnesses,
    peers: PeerTable,
    properties: BrokerProperties,
    setup: SetupNotices,
    *,
    has_no_inodes: bool,
) -> Steps[list[Notice]]:
    broker_id = peers.broker_id
    links = [
        Notice(
            f"broker {broker_id} {BLOCKED_LINK} {each} at {replicas.image.brokers[each].node_endpoint}, although both "
            "are in service",
            f"check the firewalls between the two machines, and the address that broker {each} advertises",
        )
        for each in peers.unreachable()
    ]
    differences = [Notice(text, SAME_VALUE_CURE) for text in witnesses.differences()]
    overdue = yield from _find_overdue(broker_id, replicas.partitions(), witnesses, properties)
    inodes = Notice(
        f"the disk of broker {broker_id} has no inodes left for new files",
        "delete topics or other files on that file system, or move the broker to one with more inodes",
    )
    of_setup = [Notice(*each) for each in setup.for_status(replicas.image)]
    notices = [*links, *differences, *of_setup, *overdue, *mixed_releases(replicas.image)]
    if has_no_inodes:
        notices.append(inodes)
    if peers.own_disk.slow_ms:
        notices.append(slow_disk(broker_id, peers.own_disk))
    return notices


def _find_overdue(
    broker_id: int, partitions: Iterable[Partition], witnesses: Witnesses, properties: BrokerProperties
) -> Steps[list[Notice]]:
    """Return one notice for each kind of work and each cause."""
    retention_grace_ms = GRACE_MS + 2 * properties.integer("log.retention.check.interval.ms")
    compaction_grace_ms = GRACE_MS + 2 * properties.integer("log.cleaner.backoff.ms")
    late: dict[tuple[str, Notice], list[str]] = {}
    waiting: list[str] = []
    budget, is_waiting = Budget(), witnesses.awaits_witness() and witnesses.uptime_ms() > GRACE_MS
    for partition in partitions:
        log, state = partition.log, partition.image
        if (
            state is not None
            and not log.closed
            and partition.tiers.remote is None
            and not partition.tiers.is_in_snapshot
        ):
            name, leads = f"{partition.topic}/{partition.partition}", state.leader == broker_id
            if (time := witnesses.time_for(state)) is None:
                if is_waiting and _removes_records(log, leads=leads):
                    waiting.append(name)
            else:
                kinds = ["retention"] if leads and _is_past_retention(log, time, retention_grace_ms) else []
                if _is_past_compaction_lag(log, time, compaction_grace_ms):
                    kinds.append("compaction")
                for kind in kinds:
                    late.setdefault((kind, next(_causes(kind, log, time, properties))), []).append(name)
        if budget.spend():
            yield
    notices = [
        Notice(f"the {kind} of {_listed(names)} is overdue on broker {broker_id}, because {cause.text}", cause.cure)
        for (kind, cause), names in late.items()
    ]
    if waiting:
        text = f"retention and compaction of {_listed(waiting)} wait on broker {broker_id}, because {_NO_WITNESS.text}"
        notices.append(Notice(text, _NO_WITNESS.cure))
    return notices


def _removes_records(log: PartitionLog, *, leads: bool) -> bool:
    config = log.config
    has_retention = config.deletes and max(config.retention_ms, config.retention_bytes) >= 0
    return log.log_start_offset < log.log_end_offset and (config.compacted or (leads and has_retention))


def _is_past_retention(log: PartitionLog, time: AgreedTime, grace_ms: int) -> bool:
    if not log.config.deletes or log.config.retention_ms < 0 or log.log_start_offset == log.log_end_offset:
        return False
    return _is_older(log, log.log_start_offset, time, log.config.retention_ms + grace_ms)


def _is_past_compaction_lag(log: PartitionLog, time: AgreedTime, grace_ms: int) -> bool:
    config, offset = log.config, max(log.clean_end_offset, log.log_start_offset)
    lag_ms = config.max_compaction_lag_ms + config.min_compaction_lag_ms + grace_ms
    if not config.compacted or (log.stored_ms(offset) or 0) <= lag_ms:
        return False
    return not config.min_compaction_lag_ms or _is_older(log, offset, time, config.min_compaction_lag_ms + grace_ms)


def _is_older(log: PartitionLog, offset: int, time: AgreedTime, age_ms: int) -> bool:
    """Return whether the committed records of the segment with `offset` are known to be older than `age_ms`."""
    segment = log.segments.floor(offset)
    timestamp, last_offset = segment.indexes.max_timestamp, min(segment.next_offset, max(log.high_watermark, 1)) - 1
    return timestamp is not None and time.earliest_ms - time.idle_since(timestamp, log.stored_ms(last_offset)) > age_ms


def _causes(kind: str, log: PartitionLog, time: AgreedTime, properties: BrokerProperties) -> Iterator[Notice]:
    if kind == "compaction":
        if not properties.boolean("log.cleaner.enable"):
            yield _DISABLED
        if log.damage():
            yield _DAMAGED
        if log.last_stable_offset(log.high_watermark) < log.high_watermark:
            yield _OPEN_TRANSACTION
    if kind == "retention" or log.config.min_compaction_lag_ms:
        offset = max(log.log_start_offset, 0 if kind == "retention" else log.clean_end_offset)
        if time.is_future(log.segments.floor(offset).indexes.max_timestamp or 0):
            yield _FUTURE_TIMESTAMP
    if log.high_watermark < log.log_end_offset:
        yield _NOT_COMMITTED
    yield _UNKNOWN


def _listed(names: list[str]) -> str:
    return names[0] if len(names) == 1 else f"{names[0]} and {len(names) - 1} more"
