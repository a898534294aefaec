"""Finds the pods whose restart would stop writes only because other pods are down or behind. No I/O.

A StatefulSet restarts its pods from the last to the first, and waits until each is ready. It ignores the state of the
pods that it has not reached yet, and the disruption budget.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator

from client.admin.health import ControllerState, Health, effective_min_isr
from client.wording import count, join_ids
from cluster.config.further_brokers import ID_STEP
from cluster.diagnostics.outage import majority
from cluster.ids import TopicPartition


def restart_objections(health: Health, restarted: Collection[int]) -> Iterator[str]:
    """Yield what restarting the pods would stop. `restarted` has the ids of their brokers and controllers."""
    states = {voter.node_id: state for voter, state in health.controllers()}
    down = [each for each, state in states.items() if state in (ControllerState.DOWN, ControllerState.CATCHING_UP)]
    if pods := _needed_pods(states, down, majority(len(states)), restarted):
        yield f"restarting pod {max(pods)} would leave no majority, as controller {join_ids(down)} is not in service"
    stopped: dict[int, list[TopicPartition]] = defaultdict(list)
    behind: dict[int, set[int]] = defaultdict(set)
    for topic in health.topics:
        for partition in topic.partitions.values():
            key = TopicPartition(topic.name, partition.partition)
            needed = effective_min_isr(partition, health.min_insync.get(topic.name, 1), health.adding.get(key, ()))
            # A pod's readiness does not wait for a replica that is being added.
            replicas = set(partition.replicas).difference(health.adding.get(key, ())).union(partition.isr)
            absent = replicas - set(partition.isr).difference(health.silent_brokers)
            if pods := _needed_pods(replicas, absent, needed, restarted):
                stopped[max(pods)].append(key)
                behind[max(pods)] |= absent
    for pod, keys in sorted(stopped.items(), reverse=True):
        yield (
            f"restarting pod {pod} would stop writes to {count(len(keys), 'partition')}, such as "
            f"{keys[0].topic}/{keys[0].partition}, as broker {join_ids(sorted(behind[pod]))} is not in sync"
        )


def _needed_pods(
    members: Collection[int], absent: Collection[int], needed: int, restarted: Collection[int]
) -> list[int]:
    """Return the pods without which fewer than `needed` members work, unless that is so in a healthy cluster too."""
    pod_of = {each: each % ID_STEP if each in restarted else -1 for each in members}
    pods = []
    for pod in set(pod_of.values()) - {-1}:
        working = {each for each in members if each not in absent or pod_of[each] > pod}
        others = {each for each in members if pod_of[each] != pod}
        if len(working & others) < needed <= min(len(others), len(members) - len(absent)):
            pods.append(pod)
    return pods
