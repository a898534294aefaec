"""Tests for the text that describes a share group."""

import pytest

from cli.group.share_view import format_share_group
from client.admin.groups import GroupDescription
from client.admin.share_groups import ShareProgress
from cluster.ids import TopicPartition

GROUP = GroupDescription(
    group_id="workers", type="share", protocol_type="share", state="Empty", assignor="", coordinator=1, members=()
)


def progress(partition: int, lag: int | None) -> ShareProgress:
    zero = None if lag is None else 0
    return ShareProgress(
        partition=TopicPartition("jobs", partition), start_offset=zero, lag=lag, held=zero, given_up=zero, delayed=zero
    )


@pytest.mark.parametrize(
    ("lags", "totals"),
    [
        ((3, 4), "lag 7  waiting 7  held 0  given up 0  delayed 0"),
        ((3, None), "lag 3  waiting 3  held 0  given up 0  delayed 0 (partial)"),
        ((None, None), "lag -  waiting -  held -  given up -  delayed -"),
    ],
)
def test_totals_that_lack_a_partition_are_marked(lags, totals):
    text = format_share_group(GROUP, [progress(*each) for each in enumerate(lags)], with_members=False)
    assert text.splitlines()[0].endswith(f"members 0  {totals}")
