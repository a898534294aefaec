"""While one node keeps a fault, the others go on, or the status gives advice that ends the wait."""

from dataclasses import replace

import pytest

from tests.sim.injection.schedule import LastingFault, LastingKind, parse_schedule
from tests.sim.lasting import waits
from tests.sim.lasting.scenario import draw_lasting
from tests.sim.run import run
from tests.sim.scenario import LastingPlan, TopicPlan
from tests.sim.simulator.wire import Weather

SEEDS = range(1, 1 + len(LastingKind))


@pytest.mark.release
@pytest.mark.parametrize("seed_of_kind", SEEDS, ids=lambda seed: draw_lasting(seed).lasting.faults[0].kind.name)
def test_the_cluster_goes_on_beside_each_kind_of_lasting_fault(seed_of_kind):
    drawn = draw_lasting(seed_of_kind, 10.0)
    assert run(replace(drawn, lasting=replace(drawn.lasting, idle_s=0.0))).violation is None


def test_a_pass_that_shared_the_space_of_a_full_disk_is_tried_again_alone():
    drawn = draw_lasting(100159, 10.0)
    assert run(replace(drawn, lasting=replace(drawn.lasting, idle_s=0.0))).violation is None


def test_the_seeds_have_every_kind():
    assert {draw_lasting(seed).lasting.faults[0].kind for seed in SEEDS} == set(LastingKind)


@pytest.mark.parametrize(
    ("kind", "replicas", "schedule", "wait", "advice"),
    [
        (LastingKind.GONE, 3, "at 3 kill all for 10 s", waits.ONLY_COPY, "give up"),
        (LastingKind.HUNG_DISK, 2, "", waits.TOO_FEW, "check the disk"),
        (LastingKind.FULL_DISK, 2, "", waits.TOO_FEW, "enlarge the disk"),
    ],
)
def test_the_advice_ends_a_wait(kind, replicas, schedule, wait, advice):
    topic = TopicPlan(
        name="topic-0",
        partitions=3,
        replication_factor=replicas,
        min_insync_replicas=2,
        group_commit=False,
        segment_bytes=4096,
    )
    faults, delay_s = (LastingFault(kind=kind, roles=("broker",)),), 0.0 if schedule else 1.0
    scenario = replace(
        draw_lasting(1, 5.0),
        topics=(topic,),
        groups=(),
        copying=None,
        weather=Weather(),
        faults=parse_schedule(schedule),
        lasting=LastingPlan(faults=faults, node=1, delay_s=delay_s, gives_up=True, restart=None),
    )
    result = run(scenario)
    assert result.violation is None
    assert {f"wait: {wait}", f"advice: {advice}"} <= result.coverage.keys()
