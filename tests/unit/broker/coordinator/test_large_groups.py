"""The work of a coordinator in one turn of the event loop, with many topics, members or groups."""

import pytest

from broker.coordinator.groups.consumer.assignors import ASSIGNORS, MemberSpec
from broker.coordinator.routing import partition_for
from cluster.tasks import steps
from cluster.wire.messages.streams_groups import UserEndpoint
from tests.fakes.work import longest_turn
from tests.unit.broker.api.rig import cluster_image, partition_image, turn
from tests.unit.broker.coordinator.groups.streams.members import Member, make_rig
from tests.unit.broker.coordinator.runtime_rig import OFFSETS, Rig, commit_of, fetch_of, offset_of
from tests.unit.broker.network.wire_rig import on_loop


async def lines_of(function):
    async def call():
        return function()

    return (await longest_turn(call))[1]


@pytest.mark.parametrize("is_mixed", [False, True])
@pytest.mark.parametrize("name", ASSIGNORS)
@on_loop
async def test_an_assignment_costs_topics_plus_members_and_not_their_product(name, is_mixed):
    counts = {number.to_bytes(16): 1 for number in range(1000)}
    everything, some = frozenset(counts), frozenset(list(counts)[1:])

    async def cost(members):
        specs = {str(each): MemberSpec(some if is_mixed and not each else everything, {}) for each in range(members)}
        return await lines_of(lambda: ASSIGNORS[name](specs, counts))

    assert await cost(100) < 1.5 * await cost(10)


@on_loop
async def test_a_joining_streams_member_does_not_cost_the_partitions_of_all_endpoints():
    async def cost(partitions):
        rig = make_rig(partitions)
        interval = rig.context.streams.assignment_interval_ms
        rig.context.streams = rig.context.streams._replace(assignment_interval_ms=interval._replace(default=60_000))
        Member(rig, "a", endpoint=UserEndpoint(host="a", port=1)).heartbeat()
        return await lines_of(Member(rig, "b", endpoint=UserEndpoint(host="b", port=1)).heartbeat)

    await cost(1000)
    assert await cost(3000) < 1.2 * await cost(1000)


async def shards_with_offsets(directory, shards):
    """Return a coordinator whose shards have ten groups each, with an offset in `orders`, and the groups' names."""
    rig = Rig(directory, replicas=(1,))
    rig.topics[OFFSETS] *= shards
    rig.controller.image = cluster_image(rig.topics)
    partitions = [rig.partition, *(rig.replicas.add(OFFSETS, number) for number in range(1, shards))]
    await rig.start()
    names = [f"group-{number}" for number in range(40 * shards)]
    groups = [g for shard in range(shards) for g in [g for g in names if partition_for(g, shards) == shard][:10]]
    for group in groups:
        rig.ask(commit_of(7, group_id=group), 7)
    return rig, partitions, groups


@on_loop
async def test_a_deleted_topic_reaches_large_shards_in_separate_turns(tmp_path, monkeypatch):
    monkeypatch.setattr(steps, "WORK_PER_STEP", 10)

    async def cost(shards):
        rig, partitions, _ = await shards_with_offsets(tmp_path / str(shards), shards)

        async def delete():
            rig.show(cluster_image({OFFSETS: rig.topics[OFFSETS]}))
            for _ in range(shards):
                await turn()
                rig.clock.advance(1)

        _, lines = await longest_turn(delete)
        assert [each.log.log_end_offset for each in partitions] == [20] * shards, "each offset has its tombstone"
        return lines

    await cost(1)
    assert await cost(12) < 2 * await cost(3)


@on_loop
async def test_a_shard_learns_of_a_deleted_topic_before_it_serves_a_request(tmp_path, monkeypatch):
    monkeypatch.setattr(steps, "WORK_PER_STEP", 10)
    rig, _, groups = await shards_with_offsets(tmp_path, 3)
    rig.show(cluster_image({OFFSETS: rig.topics[OFFSETS]}))
    rig.show(cluster_image({OFFSETS: rig.topics[OFFSETS], "orders": [partition_image()]}))
    rig.ask(commit_of(1, group_id=groups[-1]), 7)
    assert offset_of(rig.ask(fetch_of(groups[15]), 7)) == -1
    await rig.pass_time(1000)
    assert [offset_of(rig.ask(fetch_of(group), 7)) for group in groups] == [-1] * 29 + [1]
