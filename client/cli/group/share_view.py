"""Formats share groups as tables or JSON. No I/O."""

from collections.abc import Iterable, Sequence
from typing import Any, Final

from client.admin.groups import GroupDescription
from client.admin.share_groups import ShareProgress
from client.cli.group.view import format_members, group_json
from client.cli.output import table
from cluster.printable import one_line

_COUNTS: Final = ("lag", "waiting", "held", "given_up")


def totals(progress: Sequence[ShareProgress]) -> dict[str, int | None]:
    """Return the sum of each count over the partitions where it is known, or None if it is known nowhere."""
    return {name: _sum(getattr(each, name) for each in progress) for name in _COUNTS}


def _sum(numbers: Iterable[int | None]) -> int | None:
    known = [number for number in numbers if number is not None]
    return sum(known) if known else None


def format_share_group(group: GroupDescription, progress: Sequence[ShareProgress], *, with_members: bool) -> str:
    counts = "  ".join(f"{name.replace('_', ' ')} {_number(total)}" for name, total in totals(progress).items())
    parts = [
        one_line(
            f"GROUP {group.group_id}  state {group.state}  type share  "
            f"coordinator n{group.coordinator}  members {len(group.members)}  {counts}"
        )
    ]
    if progress:
        rows = [
            (
                each.partition.topic,
                str(each.partition.partition),
                *(_number(getattr(each, name)) for name in ("start_offset", *_COUNTS)),
            )
            for each in progress
        ]
        parts.append(table(("TOPIC", "P", "START", "LAG", "WAITING", "HELD", "GIVEN UP"), rows))
    if with_members and group.members:
        parts.append(format_members(group))
    return "\n".join(parts)


def share_group_json(group: GroupDescription, progress: Sequence[ShareProgress]) -> dict[str, Any]:
    partitions = [
        each.partition._asdict() | {name: getattr(each, name) for name in ("start_offset", *_COUNTS)}
        for each in progress
    ]
    summary = {f"total_{name}": total for name, total in totals(progress).items()}
    return group_json(group, ()) | summary | {"in_words": [], "partitions": partitions}


def _number(number: int | None) -> str:
    return "-" if number is None else f"{number:,}"
