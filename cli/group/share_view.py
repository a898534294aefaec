"""Formats share groups as tables or JSON. No I/O."""

from collections.abc import Collection, Sequence

from cli.group.view import format_lag_range, format_members
from cli.output import table
from client.admin.groups import GroupDescription
from client.admin.share_groups import ShareProgress
from cluster.diagnostics.printable import one_line
from cluster.ids import TopicPartition
from tools.reports.groups import SHARE_COUNTS, is_partial, totals
from tools.reports.groups import share_group_json as share_group_json


def format_share_group(
    group: GroupDescription,
    progress: Sequence[ShareProgress],
    *,
    with_members: bool,
    left_out: Collection[TopicPartition] = (),
    lag_max: int | None = None,
) -> str:
    sums = totals(progress)
    texts = {name: _number(total) for name, total in sums.items()}
    if lag_max is not None:
        texts["lag"] = format_lag_range(sums["lag"] or 0, lag_max)
    counts = "  ".join(f"{name.replace('_', ' ')} {text}" for name, text in texts.items())
    if is_partial(progress, left_out) and sums["lag"] is not None:
        counts += " (partial)"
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
                *(_number(getattr(each, name)) for name in ("start_offset", *SHARE_COUNTS)),
            )
            for each in progress
        ]
        parts.append(table(("TOPIC", "P", "START", "LAG", "WAITING", "HELD", "GIVEN UP", "DELAYED"), rows))
    if with_members and group.members:
        parts.append(format_members(group))
    return "\n".join(parts)


def _number(number: int | None) -> str:
    return "-" if number is None else f"{number:,}"
