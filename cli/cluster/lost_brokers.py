"""Implements `cluster give-up`: unclean elections for all partitions that wait for lost brokers or lost disks."""

import asyncio
from collections.abc import Collection, Sequence
from typing import Final

from cli.connection import open_admin
from cli.failures import CommandFailed, fail_on_errors
from cli.options import Target
from cli.output import count, join_ids
from cli.terminal import echo
from cli.topic.unclean import Outlook, read_outlooks
from client.admin.admin import Admin
from client.admin.cluster import ElectionType
from client.admin.health import is_outage, use_current_broker
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition

#: The controller attaches the reports of all live replicas to one command, whose size is limited.
_ELECTIONS_PER_REQUEST: Final = 500
#: An election fails until the live replicas have reported their logs.
_ATTEMPTS_MAX: Final = 5
_RETRY_S: Final = 1.0
_LISTED_MAX: Final = 10


async def give_up(target: Target, brokers: Collection[int], *, dry_run: bool) -> None:
    async with open_admin(target) as admin:
        if is_outage(await use_current_broker(admin, target.timeout_ms)):
            raise CommandFailed("no election is possible without an active controller -> start a majority of them")
        cluster = await admin.describe_cluster()
        running = {each.node_id for each in cluster.brokers}.intersection(brokers)
        topics = await admin.list_topics(internal=True)
        known = {broker for topic in topics for each in topic.partitions.values() for broker in each.replicas}
        if unknown := sorted(set(brokers) - known - running - {each.node_id for each in cluster.fenced}):
            raise CommandFailed(f"broker {unknown[0]} is not in the cluster -> see blumfeld cluster status")
        outlooks = await read_outlooks(
            admin,
            {
                TopicPartition(topic.name, each.partition): each
                for topic in topics
                for each in topic.partitions.values()
                if not set(brokers).isdisjoint(each.replicas)
            },
        )
        if idle := running.difference(*(each.replicas for each in outlooks if can_go_on(each, brokers))):
            raise CommandFailed(
                f"broker {min(idle)} is running, and no partition waits only for its former disk -> name only brokers "
                "that will not return, or that have lost their disks"
            )
        echo(format_summary(outlooks, brokers))
        if dry_run:
            echo("nothing was changed (--dry-run)", err=True)
            return
        due = [each.partition for each in outlooks if can_go_on(each, brokers)]
        errors = await _elect(admin, due)
    if elected := len(due) - len(errors):
        echo(f"elected leaders for {count(elected, 'partition')}")
    if (lost := min(set(brokers) - running, default=None)) is not None:
        echo(f"next, start a node with an empty disk as broker {lost}, or: blumfeld cluster remove {lost}")
        echo(
            f"  add --reduce-replicas if no broker is spare; if the node was a controller: "
            f"blumfeld quorum remove {lost}"
        )
    fail_on_errors(errors)
    if len(due) < len(outlooks):
        raise CommandFailed(f"still without a leader: {count(len(outlooks) - len(due), 'partition')}")


def can_go_on(outlook: Outlook, brokers: Collection[int]) -> bool:
    """Return whether a replica is up, and only `brokers` are down."""
    return bool(outlook.up) and all(each in outlook.up or each in brokers for each in outlook.replicas)


def format_summary(outlooks: Sequence[Outlook], brokers: Collection[int]) -> str:
    """Describe what giving up `brokers` does to their partitions that have no leader."""
    names = f"{'brokers' if len(brokers) > 1 else 'broker'} {join_ids(sorted(brokers))}"
    if not outlooks:
        return f"no partition waits for {names}"
    lines = []
    if due := [each for each in outlooks if can_go_on(each, brokers)]:
        topics = count(len({each.partition.topic for each in due}), "topic")
        lines.append(f"elects: the most complete live replica of {count(len(due), 'partition')} in {topics}")
        holder = f"a former disk of {names}" if all(len(each.up) == len(each.replicas) for each in due) else names
        lines.append(f"loses: any records that only {holder} had; their number is unknown")
        losses = [f"{_label(each)} ({count(lost, 'offset')})" for each in due if (lost := each.known_loss)]
        if losses:
            lines.append(f"loses at least, as groups or other replicas show: {_listing(losses)}")
    blocked = [each for each in outlooks if not can_go_on(each, brokers)]
    if waiting := [each for each in blocked if not set(brokers).issuperset(each.replicas)]:
        down = {broker for each in waiting for broker in each.replicas if broker not in each.up}.difference(brokers)
        lines.append(
            f"leaves waiting for broker {join_ids(sorted(down))}: {_listing(list(map(_label, waiting)))} -> start what "
            "is down, or give it up too"
        )
    if gone := [each for each in blocked if set(brokers).issuperset(each.replicas)]:
        lines.append(
            f"leaves without any replica: {_listing(list(map(_label, gone)))} -> start a node with that id and an "
            "empty disk, then run this command again"
        )
    return "\n".join(lines)


def _label(outlook: Outlook) -> str:
    return f"{outlook.partition.topic}/{outlook.partition.partition}"


def _listing(items: Sequence[str]) -> str:
    rest = len(items) - _LISTED_MAX
    return ", ".join(items[:_LISTED_MAX]) + (f" and {rest} more" if rest > 0 else "")


async def _elect(admin: Admin, partitions: Sequence[TopicPartition]) -> list[KafkaError]:
    """Return an error for each partition that has got no leader."""
    errors: dict[TopicPartition, KafkaError] = {}
    for attempt in range(_ATTEMPTS_MAX):
        if attempt:
            await asyncio.sleep(_RETRY_S)
        errors = {}
        for start in range(0, len(partitions), _ELECTIONS_PER_REQUEST):
            results = await admin.elect_leaders(
                ElectionType.UNCLEAN, partitions[start : start + _ELECTIONS_PER_REQUEST]
            )
            for partition, error in results.items():
                if error is not None and error.code is not ErrorCode.ELECTION_NOT_NEEDED:
                    errors[partition] = error
        if all(error.code is not ErrorCode.ELIGIBLE_LEADERS_NOT_AVAILABLE for error in errors.values()):
            break
        partitions = list(errors)
    return list(errors.values())
