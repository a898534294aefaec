"""One failure stays one failure, in a group and in a queue. A worker also keeps working beside classic members."""

import asyncio
import os
from functools import partial
from itertools import product

import pytest

from client import Admin, Consumer, Producer
from tests.levels import ALL, LEVEL_VARIABLE
from tests.sim.applications.one_failure import FAILURES, SOURCES, one_failure
from tests.sim.applications.site import Site

KINDS = list(product(SOURCES, FAILURES))
ROUNDS = 12 if os.environ.get(LEVEL_VARIABLE) == ALL else 1


@pytest.mark.parametrize(("number", "kind"), list(enumerate(KINDS * ROUNDS)), ids=str)
def test_the_failing_one_is_told_and_the_others_continue(number, kind):
    Site(number).run(partial(one_failure, source=kind[0], failure=kind[1]))


@pytest.mark.parametrize(
    ("properties", "settings", "group_type"),
    [
        ({}, {}, "consumer"),
        ({}, {"session_timeout_ms": 30_000}, "classic"),
        ({}, {"partition_assignment_strategy": "range"}, "classic"),
        ({}, {"group_instance_id": "first"}, "classic"),
        ({"group.consumer.migration.policy": "disabled"}, {}, "classic"),
        ({"group.consumer.assignors": "uniform"}, {}, "classic"),
        ({"group.coordinator.rebalance.protocols": "classic"}, {}, "classic"),
    ],
)
def test_a_worker_shares_a_group_with_a_classic_member_and_uses_kip_848_if_it_may(properties, settings, group_type):
    async def application(site):
        async def handle(record):
            handled.append(record.partition)

        async def poll():
            async for record in classic:
                polled.append(record.partition)  # noqa: PERF401

        site.start_cluster(1)
        site.start_single(1, properties)
        await site.create("in", 2)
        handled, polled = [], []
        async with (
            site.client(Consumer, group_id="workers") as classic,
            site.client(Consumer, group_id="workers", **settings) as worker,
            site.client(Producer) as producer,
            site.client(Admin) as admin,
        ):
            classic.subscribe("in"), worker.subscribe("in")
            tasks = [asyncio.create_task(poll())]
            await site.until(lambda: classic.assignment, "the classic member has no partitions")
            tasks.append(asyncio.create_task(worker.run(handle)))
            await site.until(lambda: len(classic.assignment) == len(worker.assignment) == 1, "the group does not share")
            for partition in (0, 1):
                await producer.send("in", b"", partition=partition)
            await site.until(lambda: sorted(handled + polled) == [0, 1], "a record is not read")
            (group,) = await admin.list_groups()
            assert group.type.lower() == group_type
            classic.stop(), worker.stop()
            await asyncio.gather(*tasks)

    Site(1).run(application)
