"""Describes groups and their lag in sentences and as JSON data. No I/O."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from client.admin.groups import GroupDescription, GroupMember, PartitionLag
from client.admin.share_groups import ShareProgress
from client.group.protocol import by_topic
from client.wording import count
from cluster.diagnostics.printable import one_line
from cluster.ids import TopicPartition

#: The numbers that are reported for each partition of a share group.
SHARE_COUNTS: Final = ("lag", "waiting", "held", "given_up", "delayed")
#: An explanation of each group state.
_STATES: Final = {
    "Stable": "every member has its partitions",
    "Empty": "the group has no members; its committed offsets are kept until they expire",
    "PreparingRebalance": "members are joining: the group waits until all have revoked their partitions",
    "CompletingRebalance": "all members have joined; the group leader is assigning the partitions",
    "Assigning": "the coordinator is assigning the partitions",
    "Reconciling": "partitions are being revoked from some members and assigned to others",
    "NotReady": "topics of its topology are missing or wrongly partitioned; the application's log names them",
    "Dead": "the group is being removed",
}
#: The group types that have epochs and a target assignment.
RECONCILED_TYPES: Final = ("consumer", "streams")


@dataclass(frozen=True, slots=True)
class LagView:
    """A group, its lag per partition, and the age in ms of each partition's oldest unread record."""

    group: GroupDescription
    lags: tuple[PartitionLag, ...]
    ages: Mapping[TopicPartition, int]
    #: The partitions with records that the lag leaves out, because the group has no position there.
    left_out: Collection[TopicPartition] = ()
    #: The upper bound of the total lag, or None if it is unknown.
    total_max: int | None = None


def summary_sentences(
    group: GroupDescription, lags: Sequence[PartitionLag], left_out: Collection[TopicPartition] = ()
) -> list[str]:
    """Describe the group's condition in short sentences."""
    sentences = [_STATES.get(group.state, "this client does not know the state")]
    for member in group.members:
        revoking = member.assignment - member.target
        if group.type in RECONCILED_TYPES and revoking:
            sentences.append(f"{_name(member)} has not yet revoked {format_partitions(revoking)}")
        incoming = member.target - member.assignment
        if group.type in RECONCILED_TYPES and incoming:
            sentences.append(f"{_name(member)} is about to be assigned {format_partitions(incoming)}")
    idle = [member for member in group.members if not member.assignment and not member.target]
    if idle and group.state == "Stable":
        have = "has" if len(idle) == 1 else "have"
        sentences.append(f"{count(len(idle), 'member')} {have} nothing to read: there are more members than partitions")
    unread = [each.partition for each in lags if each.member is None and each.lag]
    if unread and group.members and group.state == "Stable":
        sentences.append(f"no member is assigned {format_partitions(unread)}, where records are waiting")
    uncommitted = [each.partition for each in lags if each.committed is None]
    if uncommitted and group.members:
        sentences.append(f"no committed offset for {format_partitions(uncommitted)}")
    unknown_end = [each.partition for each in lags if each.end is None]
    if unknown_end:
        sentences.append(f"the end offset of {format_partitions(unknown_end)} is unknown: deleted, or without a leader")
    sentences += beyond_end_sentences(lags) + _left_out_sentences(left_out)
    if behind := [each for each in lags if each.deleted_unread]:
        offsets = count(sum(each.deleted_unread for each in behind), "offset")
        partitions = format_partitions(each.partition for each in behind)
        sentences.append(f"the lag includes {offsets} of {partitions} that the log deleted before the group read them")
    return sentences


def beyond_end_sentences(lags: Sequence[PartitionLag]) -> list[str]:
    if not (beyond := [each.partition for each in lags if each.is_beyond_end]):
        return []
    return [
        f"the lag of {format_partitions(beyond)} is unknown, because the committed offset is beyond the end of the "
        "log; the group may skip records -> move it with blumfeld group seek"
    ]


def _left_out_sentences(left_out: Collection[TopicPartition]) -> list[str]:
    return [f"the lag leaves out {format_partitions(left_out)}, where the group has no offset"] if left_out else []


def group_json(
    group: GroupDescription, lags: Sequence[PartitionLag], left_out: Collection[TopicPartition] = ()
) -> dict[str, Any]:
    return {
        "group": group.group_id,
        "state": group.state,
        "type": group.type,
        "protocol_type": group.protocol_type,
        "assignor": group.assignor,
        "coordinator": group.coordinator,
        "total_lag": total_lag(lags),
        "is_partial": is_partial(lags, left_out),
        "in_words": summary_sentences(group, lags, left_out),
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
        "total_lag": total_lag(view.lags),
        "total_lag_max": view.total_max,
        "is_partial": is_partial(view.lags, view.left_out),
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


def share_group_json(
    group: GroupDescription, progress: Sequence[ShareProgress], left_out: Collection[TopicPartition] = ()
) -> dict[str, Any]:
    partitions = [
        each.partition._asdict() | {name: getattr(each, name) for name in ("start_offset", *SHARE_COUNTS)}
        for each in progress
    ]
    summary = {f"total_{name}": total for name, total in totals(progress).items()}
    gaps = {"is_partial": is_partial(progress, left_out), "in_words": _left_out_sentences(left_out)}
    return group_json(group, ()) | summary | gaps | {"partitions": partitions}


def totals(progress: Sequence[ShareProgress]) -> dict[str, int | None]:
    """Return the sum of each count over the partitions where it is known, or None if it is known nowhere."""
    return {name: _sum(getattr(each, name) for each in progress) for name in SHARE_COUNTS}


def _sum(numbers: Iterable[int | None]) -> int | None:
    known = [number for number in numbers if number is not None]
    return sum(known) if known else None


def is_partial(lags: Iterable[PartitionLag | ShareProgress], left_out: Collection[TopicPartition] = ()) -> bool:
    """Return whether the lag of a partition is unknown, so that the total is only a lower bound."""
    return bool(left_out) or any(each.lag is None for each in lags)


def total_lag(lags: Iterable[PartitionLag]) -> int:
    return sum(each.lag or 0 for each in lags)


def format_partitions(partitions: Iterable[TopicPartition]) -> str:
    """Format partitions as `orders/0,1 users/3`, or `-` if there are none."""
    return " ".join(f"{topic}/{','.join(map(str, numbers))}" for topic, numbers in by_topic(partitions)) or "-"


def _name(member: GroupMember) -> str:
    return one_line(member.group_instance_id or member.member_id)
