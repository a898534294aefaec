"""`python -m tests.sim.replication.distance`: the delay between nodes that the default timeouts tolerate."""

import asyncio
import statistics
from dataclasses import dataclass, field

from client.admin.admin import NewTopic
from client.producer.producer import Producer
from cluster.errors import KafkaError
from tests.sim.simulator.story_cluster import StoryCluster
from tests.sim.simulator.wire import Weather

ROUND_TRIPS_MS = (2, 20, 100, 200, 400, 600, 800)
SEEDS = (1, 2, 3)
TOPIC = "t"
LOAD_S = 30
PATIENCE_S = 60


@dataclass
class Outcome:
    latencies_s: list[float] = field(default_factory=list)
    #: Changes of a leader or an ISR while no node has a fault.
    changes: int = 0
    #: From the kill of a leader's node until the next acknowledgement.
    pauses_s: list[float] = field(default_factory=list)


async def measure(lab, round_trip_ms, outcome):
    """Write, kill the leader's node, and start that node again. The client's links have the delay too."""
    world = lab.world

    def state():
        return lab.image.topic(TOPIC).partitions[0]

    async def write():
        began_s = world.loop.time()
        await asyncio.wait_for(producer.send_and_wait(TOPIC, b"order"), PATIENCE_S)
        return world.loop.time() - began_s

    one_way_s = round_trip_ms / 2000
    world.network.weather = Weather(delay_s=(0.9 * one_way_s, 1.1 * one_way_s), slow=0)
    await lab.admin.create_topic(NewTopic(name=TOPIC, partitions=1, replication_factor=3))
    producer = lab.client(Producer, linger_ms=0)
    await write()
    epoch, end_s = state().partition_epoch, world.loop.time() + LOAD_S
    while world.loop.time() < end_s:
        outcome.latencies_s.append(await write())
        await asyncio.sleep(0.2)
    outcome.changes += state().partition_epoch - epoch
    machine = world.machines[state().leader]
    machine.held_down = {"broker", "controller"}
    for role in sorted(machine.held_down):
        world.kill(machine, role)
    outcome.pauses_s.append(await write())
    for role in ("controller", "broker"):
        world.start_role(machine, role)
    if not await world.wait_for(lambda: len(state().isr) == 3, PATIENCE_S):
        raise TimeoutError(f"the restarted node is not in sync after {PATIENCE_S} s")


def run(round_trip_ms, seeds=SEEDS):
    outcome = Outcome()
    for seed in seeds:
        lab = StoryCluster({"min.insync.replicas": "2"}, seed=seed)
        lab.run(lambda lab: measure(lab, round_trip_ms, outcome))
    return outcome


def main():
    for round_trip_ms in ROUND_TRIPS_MS:
        try:
            outcome = run(round_trip_ms)
        except (KafkaError, TimeoutError) as error:
            print(f"{round_trip_ms} ms: {error!r}", flush=True)
        else:
            print(
                f"{round_trip_ms} ms: a write takes {1000 * statistics.median(outcome.latencies_s):.0f} ms; "
                f"{outcome.changes} changes without a fault; writes pause for up to {max(outcome.pauses_s):.1f} s",
                flush=True,
            )


if __name__ == "__main__":
    main()
