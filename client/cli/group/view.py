"""Formats groups as tables, sentences, JSON or the output of Kafka's tool. No I/O."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from client.admin.groups import GroupDescription, GroupListing, GroupMember, PartitionLag
from client.cli.output import as_json, count, table
from client.group.protocol import by_topic
from client.offsets import OffsetAndMetadata
from cluster.ids import TopicPartition
from cluster.printable import one_line
from cluster.renamed import add_former_names

#: An explanation of each group state.
_STATES: Final = {
    "Stable": "every member has its partitions",
    "Empty": "it has no members; what it committed stays until it expires",
    "PreparingRebalance": "members are joining: the group waits until all have let go of their partitions",
    "CompletingRebalance": "all members have joined; one of them divides the partitions",
    "Assigning": "the coordinator divides the partitions",
    "Reconciling": "partitions are on their way from one member to another",
    "NotReady": "topics of its topology are missing or wrongly partitioned; the application's log names them",
    "Dead": "the group is being removed",
}
#: The group types that have epochs and a target assignment.
_RECONCILED_TYPES: Final = ("consumer", "streams")


@dataclass(frozen=True, slots=True)
class LagView:
    """A group, its lag per partition, and the age in ms of each partition's oldest unread record."""

    group: GroupDescription
    lags: tuple[PartitionLag, ...]
    ages: Mapping[TopicPartition, int]


def format_list(groups: Sequence[GroupListing]) -> str:
    return table(
        ("GROUP", "STATE", "TYPE", "PROTOCOL"),
        [(each.group_id, each.state or "-", each.type or "-", each.protocol_type or "-") for each in groups],
    )


def list_json(groups: Sequence[GroupListing]) -> str:
    return as_json(
        [
            {"group": each.group_id, "state": each.state, "type": each.type, "protocol_type": each.protocol_type}
            for each in groups
        ]
    )


def format_description(group: GroupDescription, lags: Sequence[PartitionLag], wall_ms: int) -> str:
    header = (
        f"GROUP {group.group_id}  state {group.state}  type {group.type}  assignor {group.assignor or '-'}  "
        f"coordinator n{group.coordinator}  members {len(group.members)}  {_total(lags)}"
    )
    parts = [one_line(header), *(f"  {sentence}" for sentence in summary_sentences(group, lags))]
    if group.members:
        parts.append(format_members(group))
    if group.history:
        parts.append(_history_table(group, wall_ms))
    return "\n".join(parts)


def format_members(group: GroupDescription) -> str:
    rows = [
        (
            member.member_id,
            member.group_instance_id or "-",
            member.client_id or "-",
            member.host or "-",
            str(len(member.assignment)),
            _partitions(member.assignment),
        )
        for member in group.members
    ]
    return table(("MEMBER", "INSTANCE", "CLIENT", "HOST", "COUNT", "PARTITIONS"), rows)


def _history_table(group: GroupDescription, wall_ms: int) -> str:
    """Format the group's rebalance history, newest last."""
    column = "EPOCH" if group.type in _RECONCILED_TYPES else "GENERATION"
    rows = [
        (f"{format_age(max(0, wall_ms - each.timestamp))} ago", str(each.generation), each.text)
        for each in group.history
    ]
    return table(("WHEN", column, "WHY"), rows)


def summary_sentences(group: GroupDescription, lags: Sequence[PartitionLag]) -> list[str]:
    """Describe the group's condition in short sentences."""
    sentences = [_STATES.get(group.state, "this state is not known here")]
    for member in group.members:
        revoking = member.assignment - member.target
        if group.type in _RECONCILED_TYPES and revoking:
            sentences.append(f"{_name(member)} has still to give up {_partitions(revoking)}")
        incoming = member.target - member.assignment
        if group.type in _RECONCILED_TYPES and incoming:
            sentences.append(f"{_name(member)} is about to get {_partitions(incoming)}")
    idle = [member for member in group.members if not member.assignment and not member.target]
    if idle and group.state == "Stable":
        have = "has" if len(idle) == 1 else "have"
        sentences.append(f"{count(len(idle), 'member')} {have} nothing to read: there are more members than partitions")
    unread = [each.partition for each in lags if each.member is None and each.lag]
    if unread and group.members and group.state == "Stable":
        sentences.append(f"nobody reads {_partitions(unread)}, where records are waiting")
    uncommitted = [each.partition for each in lags if each.committed is None]
    if uncommitted and group.members:
        sentences.append(f"nothing is committed of {_partitions(uncommitted)}")
    unknown_end = [each.partition for each in lags if each.end is None]
    if unknown_end:
        sentences.append(f"{_partitions(unknown_end)} did not tell where it ends: deleted, or without a leader")
    return sentences


def format_kafka_description(group: GroupDescription, lags: Sequence[PartitionLag]) -> str:
    """Format a group with the columns of kafka-consumer-groups.sh."""
    rows = [
        (
            group.group_id,
            each.partition.topic,
            str(each.partition.partition),
            _or_dash(each.committed.offset if each.committed is not None else None),
            _or_dash(each.end),
            _or_dash(each.lag),
            each.member.member_id if each.member is not None else "-",
            f"/{each.member.host}" if each.member is not None else "-",
            each.member.client_id if each.member is not None else "-",
        )
        for each in lags
    ]
    columns = ("GROUP", "TOPIC", "PARTITION", "CURRENT-OFFSET", "LOG-END-OFFSET", "LAG", "CONSUMER-ID", "HOST",
               "CLIENT-ID")  # fmt: skip
    return table(columns, rows)


def format_lag(view: LagView, *, wide: bool) -> str:
    group = view.group
    oldest = f"  oldest-unread {format_age(max(view.ages.values()))}" if view.ages else ""
    header = (
        f"GROUP {group.group_id}  state {group.state}  coordinator n{group.coordinator}  "
        f"members {len(group.members)}  {_total(view.lags)}{oldest}"
    )
    columns = ["TOPIC", "P", "CURRENT", "LOG-END", "LAG", "TIME-LAG", "CLIENT", "HOST"]
    if wide:
        columns = [
            "TOPIC",
            "PARTITION",
            "CURRENT-OFFSET",
            "LOG-END-OFFSET",
            "LAG",
            "TIME-LAG",
            "CLIENT",
            "HOST",
            "MEMBER",
        ]
    rows = [_lag_row(each, view.ages, wide=wide) for each in view.lags]
    return "\n".join([one_line(header), table(columns, rows)])


def group_json(group: GroupDescription, lags: Sequence[PartitionLag]) -> dict[str, Any]:
    return {
        "group": group.group_id,
        "state": group.state,
        "type": group.type,
        "protocol_type": group.protocol_type,
        "assignor": group.assignor,
        "coordinator": group.coordinator,
        "total_lag": _total_lag(lags),
        "in_words": summary_sentences(group, lags),
        "why": [
            {"timestamp": each.timestamp, "generation": each.generation, "text": each.text} for each in group.history
        ],
        "members": [
            {
                "member": member.member_id,
                "instance": member.group_instance_id,
                "client": member.client_id,
                "host": member.host,
                "topics": sorted(member.topics),
                "partitions": dict(by_topic(member.assignment)),
            }
            for member in group.members
        ],
    }


def lag_json(view: LagView) -> dict[str, Any]:
    return {
        "group": view.group.group_id,
        "state": view.group.state,
        "total_lag": _total_lag(view.lags),
        "oldest_unread_ms": max(view.ages.values(), default=None),
        "partitions": [
            {
                "topic": each.partition.topic,
                "partition": each.partition.partition,
                "current_offset": each.committed.offset if each.committed is not None else None,
                "log_end_offset": each.end,
                "lag": each.lag,
                "time_lag_ms": view.ages.get(each.partition),
                "member": each.member.member_id if each.member is not None else None,
            }
            for each in view.lags
        ],
    }


def format_offset_changes(
    before: Mapping[TopicPartition, OffsetAndMetadata],
    after: Mapping[TopicPartition, int],
    failed: Collection[TopicPartition],
) -> str:
    """Format the old and new offsets of the partitions that were changed successfully."""
    rows = []
    for partition, offset in sorted(after.items()):
        if partition not in failed:
            old = before.get(partition)
            rows.append((partition.topic, str(partition.partition), _or_dash(old and old.offset), f"{offset:,}"))
    return table(("TOPIC", "P", "FROM", "TO"), rows)


def format_age(milliseconds: int) -> str:
    """Format a duration, such as `850ms`, `8.1s`, `12m`, `3h` or `5d`."""
    if milliseconds < 1000:
        return f"{milliseconds}ms"
    seconds = milliseconds / 1000
    if seconds < 120:
        return f"{seconds:.1f}s"
    for unit, size in (("m", 60), ("h", 3600)):
        if seconds < size * 120:
            return f"{seconds / size:.0f}{unit}"
    return f"{seconds / 86400:.0f}d"


def _lag_row(each: PartitionLag, ages: Mapping[TopicPartition, int], *, wide: bool) -> list[str]:
    time_lag = format_age(ages[each.partition]) if each.partition in ages else "0" if each.lag == 0 else "-"
    row = [
        each.partition.topic,
        str(each.partition.partition),
        _or_dash(each.committed.offset if each.committed is not None else None),
        _or_dash(each.end),
        _or_dash(each.lag),
        time_lag,
        each.member.client_id if each.member is not None else "-",
        each.member.host if each.member is not None else "-",
    ]
    if wide:
        row.append(each.member.member_id if each.member is not None else "-")
    return row


def _total_lag(lags: Iterable[PartitionLag]) -> int:
    return sum(each.lag or 0 for each in lags)


def _total(lags: Sequence[PartitionLag]) -> str:
    return f"TOTAL-LAG {_total_lag(lags):,}"


def _or_dash(number: int | None) -> str:
    return "-" if number is None else f"{number}"


def _name(member: GroupMember) -> str:
    return one_line(member.group_instance_id or member.member_id)


def _partitions(partitions: Iterable[TopicPartition]) -> str:
    """Format partitions as `orders/0,1 users/3`, or `-` if there are none."""
    return " ".join(f"{topic}/{','.join(map(str, numbers))}" for topic, numbers in by_topic(partitions)) or "-"


add_former_names(__name__)
