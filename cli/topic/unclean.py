"""Shows what an unclean election would cost: each replica's log, the replica that would lead, and what would be lost.

Nobody knows the log of a broker that is down, so the loss is at best a lower bound. It comes from the other live
replicas, and from the offsets that consumer groups have committed.
"""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final

from cli.output import count, join_ids, table
from client.admin.admin import Admin
from client.network.metadata import PartitionMetadata
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.metadata.log_ends import LogEnd, most_complete, without_deleted

#: Coordinators are often down together with the partitions, which must not hold up the election.
_TIMEOUT_MS: Final = 2000
_GROUPS_MAX: Final = 1000


@dataclass(frozen=True, slots=True, kw_only=True)
class Outlook:
    """What is known about a partition without a leader."""

    partition: TopicPartition
    replicas: tuple[int, ...]
    #: The replicas whose brokers are in service.
    up: tuple[int, ...]
    #: The logs as the controllers compare them. Empty for Apache Kafka, which does not.
    logs: Mapping[int, LogEnd] = field(default_factory=dict)
    #: The log end offsets of all replicas that responded.
    end_offsets: Mapping[int, int] = field(default_factory=dict)
    #: The committed offset of each group.
    commits: Mapping[str, int] = field(default_factory=dict)
    #: Any new leader serves the offsets below this one from the object store.
    remote_end_offset: int = 0

    @property
    def winner(self) -> int | None:
        """The replica that would be elected, or None if there is none or that is not known."""
        if len(self.up) == 1:
            return self.up[0]
        if self.up and all(broker in self.logs for broker in self.up):
            return most_complete(without_deleted({broker: self.logs[broker] for broker in self.up}))
        return None

    @property
    def kept_end_offset(self) -> int | None:
        """The offset from which the election keeps no record, or None if that is not known."""
        # Without a known winner, the longest log gives a bound that holds for each of them.
        candidates = self.up if self.winner is None else (self.winner,)
        ends = [self.end_offsets.get(broker, -1) for broker in candidates]
        return max(self.remote_end_offset, *ends) if ends and min(ends) >= 0 else None

    @property
    def known_loss(self) -> int:
        """How many offsets a group or a live replica has beyond those that are kept."""
        kept = self.kept_end_offset
        return 0 if kept is None else max(kept, *self.commits.values(), *self.end_offsets.values()) - kept


async def read_outlooks(admin: Admin, partitions: Mapping[TopicPartition, PartitionMetadata]) -> list[Outlook]:
    """Return the outlook of each of the partitions that has no leader. Raises KafkaError."""
    replicas = {key: each.replicas for key, each in partitions.items() if each.leader_id < 0}
    if not replicas:
        return []
    in_service = {broker.node_id for broker in (await admin.describe_cluster()).brokers}
    brokers = sorted(in_service.intersection(broker for each in replicas.values() for broker in each))
    dirs, offsets, commits = await asyncio.gather(
        admin.describe_log_dirs(brokers, timeout_ms=_TIMEOUT_MS),
        asyncio.gather(*(_end_offsets(admin, broker, list(replicas)) for broker in brokers)),
        _commits(admin, list(replicas)),
    )
    logs = {
        broker: {key: end for each in found for key, end in each.leaderless.items()}
        for broker, found in dirs.items()
        if not isinstance(found, KafkaError)
    }
    ends = {
        broker: found | {key: end.end_offset for key, end in logs.get(broker, {}).items()}
        for broker, found in zip(brokers, offsets, strict=True)
    }
    remote_ends = [
        each.remote_end_offsets for found in dirs.values() if not isinstance(found, KafkaError) for each in found
    ]
    return [
        Outlook(
            partition=key,
            replicas=assigned,
            up=tuple(broker for broker in assigned if broker in in_service),
            logs={broker: found[key] for broker, found in logs.items() if key in found},
            end_offsets={broker: found[key] for broker, found in ends.items() if key in found},
            commits={group: found[key] for group, found in commits.items() if key in found},
            remote_end_offset=max((found.get(key, 0) for found in remote_ends), default=0),
        )
        for key, assigned in replicas.items()
    ]


async def _end_offsets(admin: Admin, broker: int, keys: Sequence[TopicPartition]) -> dict[TopicPartition, int]:
    with suppress(KafkaError):
        return await admin.list_broker_offsets(broker, keys, log_end=True, timeout_ms=_TIMEOUT_MS)
    return {}


async def _commits(admin: Admin, keys: Sequence[TopicPartition]) -> dict[str, dict[TopicPartition, int]]:
    """Return the committed offsets of the groups that can be read."""
    commits: dict[str, dict[TopicPartition, int]] = {}

    async def read(group: str) -> None:
        with suppress(KafkaError):
            found = await admin.list_group_offsets(group, keys, timeout_ms=_TIMEOUT_MS)
            commits[group] = {key: each.offset for key, each in found.items()}

    with suppress(KafkaError):
        groups = await admin.list_groups(timeout_ms=_TIMEOUT_MS)
        await asyncio.gather(*(read(each.group_id) for each in groups[:_GROUPS_MAX]))
    return commits


def format_outlook(outlook: Outlook) -> str:
    rows = [_row(outlook, broker) for broker in outlook.replicas]
    return "\n".join(
        (
            f"{outlook.partition.topic}/{outlook.partition.partition} has no leader",
            table(("BROKER", "STATE", "LAST EPOCH", "END OFFSET"), rows),
            f"elects: {_choice(outlook)}",
            *(f"loses: {loss}" for loss in _losses(outlook)),
        )
    )


def _row(outlook: Outlook, broker: int) -> tuple[str, ...]:
    end_offset, log = outlook.end_offsets.get(broker), outlook.logs.get(broker)
    if broker not in outlook.up:
        return str(broker), "down", "?", "?"
    if end_offset is None or end_offset < 0:
        return str(broker), "up, no response" if end_offset is None else "up, log offline", "?", "?"
    last_epoch = "?" if log is None else "-" if log.last_epoch < 0 else str(log.last_epoch)
    return str(broker), "up", last_epoch, str(end_offset)


def _choice(outlook: Outlook) -> str:
    if not outlook.up:
        return "no broker, because no replica is up"
    if outlook.winner is not None:
        reason = "the only replica that is up" if len(outlook.up) == 1 else "the most complete log that is up"
        return f"broker {outlook.winner}, {reason}"
    brokers = f"one of brokers {join_ids(outlook.up)}"
    if outlook.logs:
        return f"{brokers}: the most complete log, but not all of them responded"
    return f"{brokers}, maybe without comparing their logs -> stop the others to choose one"


def _losses(outlook: Outlook) -> list[str]:
    if not outlook.up:
        return []
    down = [broker for broker in outlook.replicas if broker not in outlook.up]
    if not down:
        unknown = "every replica is up, but none is known to have all acknowledged records"
    elif len(down) == 1:
        unknown = f"broker {down[0]} is down and may have more -> start it instead, if you can"
    else:
        unknown = f"brokers {join_ids(down)} are down and may have more -> start them instead, if you can"
    kept = outlook.kept_end_offset
    if kept is None:
        return [f"an unknown number of records: {unknown}"]
    losses = [f"an unknown number of records, among them all from offset {kept} on: {unknown}"]
    group, committed = max(outlook.commits.items(), key=lambda item: (item[1], item[0]), default=("", 0))
    if committed > kept:
        missing = count(committed - kept, "offset")
        losses.append(f"at least {missing}, if group {group!r} has read up to its committed offset {committed}")
    losses += [
        f"at least {count(end - kept, 'offset')} of an older leader epoch on broker {broker}, acknowledged or not"
        for broker, end in outlook.end_offsets.items()
        if end > kept
    ]
    return losses
