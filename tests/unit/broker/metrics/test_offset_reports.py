"""A broker's report has the offsets of all types of groups, and says when some are missing."""

import asyncio
from itertools import pairwise
from types import SimpleNamespace as Fields

import pytest

from broker.metrics.offset_reports import OffsetReports
from cluster.errors import ErrorCode
from cluster.wire.registry import APIS
from tests.unit.controller.world import World

TYPES = ("classic", "consumer", "streams")


def report(count, loading=None):
    """Return the report about `count` groups of each type. The API named `loading` fails."""

    def handle(request, _context):
        name = request.api.name
        code = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS if name == loading else 0
        if name == "ListGroups":
            listed = [Fields(group_id=f"{kind}-{n}", group_type=kind) for n in range(count) for kind in TYPES]
            return Fields(error_code=code, groups=[] if request.types_filter else listed)
        if name == "OffsetFetch":
            topic = Fields(name="t", partitions=[Fields(partition_index=0, committed_offset=7)])
            return Fields(error_code=code, topics=[] if code else [topic])
        ids = request.groups if name == "DescribeGroups" else request.group_ids
        return Fields(groups=[Fields(group_id=each, error_code=code, members=["one"]) for each in ids])

    world = World()
    world.start(1)
    reports = OffsetReports(
        net=Fields(serve_call=lambda *_: None),
        broker_id=1,
        replicas=Fields(leaders=list),
        coordinator_apis=dict.fromkeys(APIS, Fields(handle=handle)),
    )
    return asyncio.run(reports.collect(world.image))[1]


def test_every_type_of_group_is_reported_over_several_steps():
    found, names = report(70), sorted(f"{kind}-{n}" for n in range(70) for kind in TYPES)
    assert sorted(found.groups) == [(name, 1) for name in names]
    assert sorted(found.commits) == [(name, "t", 0, 7) for name in names]
    assert found.is_complete


@pytest.mark.parametrize(
    "api", ["ListGroups", "OffsetFetch", "DescribeGroups", "ConsumerGroupDescribe", "StreamsGroupDescribe"]
)
def test_a_report_is_incomplete_while_a_coordinator_is_loading(api):
    assert not report(1, loading=api).is_complete


def test_other_tasks_run_while_many_unused_share_groups_are_read():
    described = []

    def handle(request, _context):
        if request.api.name == "ListGroups":
            listed = [Fields(group_id=str(number), group_type="share") for number in range(1000)]
            return Fields(error_code=0, groups=listed if request.types_filter else [])
        described.append(request.api.name)
        return Fields(groups=[Fields(error_code=0, members=[], topics=[])])

    async def main():
        reports = OffsetReports(
            net=Fields(serve_call=lambda *_: None),
            broker_id=1,
            replicas=Fields(leaders=list),
            coordinator_apis=dict.fromkeys(APIS, Fields(handle=handle)),
        )
        reading, counts = asyncio.ensure_future(reports._own_report()), [0]
        while not reading.done():
            await asyncio.sleep(0)
            counts.append(len(described))
        assert len(reading.result().share_groups) == 1000
        assert max(after - before for before, after in pairwise(counts)) <= 200

    asyncio.run(main())
