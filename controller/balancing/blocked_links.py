"""Choose other leaders while brokers that are in service cannot reach each other. No I/O.

A leader must be reached by its followers and by the coordinators of transactions. It must itself reach those
coordinators. So one end of each blocked link is *relieved*: it leads only the partitions that no other replica can lead
as well.

Differs from Kafka, whose controller knows only its own links.
"""

from collections import Counter
from collections.abc import Collection, Set
from typing import NamedTuple

from cluster.ids import TopicPartition
from cluster.metadata.image import MetadataImage, PartitionImage
from controller.balancing.preferred_leaders import MOVES_MAX
from controller.decision import min_insync_replicas


class Link(NamedTuple):
    """Broker `source` cannot connect to broker `target`, or gets no records from it."""

    source: int
    target: int


def brokers_to_relieve(links: Collection[Link]) -> set[int]:
    """Return few brokers that include one end of each link.

    Of two equal ends the target is chosen, because it can still follow the source and stay in sync.
    """
    chosen: set[int] = set()
    while left := [link for link in links if chosen.isdisjoint(link)]:
        ends, targets = Counter(each for link in left for each in link), Counter(link.target for link in left)
        chosen.add(max((count, targets[each], each) for each, count in ends.items())[-1])
    return chosen


def choose_successors(
    image: MetadataImage, links: Set[Link], default_min_isr: int, suspects: Collection[int] = ()
) -> dict[int, list[TopicPartition]]:
    """Return the partitions that should get another leader, by that leader.

    The links of `suspects` have dropped records lately. Such a broker is the last choice, only for a partition that
    refuses writes, and never in place of another suspect.
    """
    relieved = brokers_to_relieve(links)
    active = {broker_id for broker_id, broker in image.brokers.items() if broker.active}
    moves: dict[int, list[TopicPartition]] = {}
    for topic, number, state in image.partitions():
        if state.leader not in relieved:
            continue
        min_isr = min(min_insync_replicas(image, topic.name, default_min_isr), len(state.replicas))
        current_size = _expected_isr_size(state, state.leader, links, active)
        # The move may cost neither the writes nor the second copy. An election from the ELR drops the records above the
        # high watermark, so it must bring the writes back.
        needed = dict.fromkeys(state.elr, min_isr)
        needed |= dict.fromkeys(state.isr, min(max(min_isr, 2), current_size))
        candidates = [each for each in (*state.isr, *state.elr) if each not in suspects]
        if state.leader not in suspects and current_size < min_isr:
            last_choices = [each for each in (*state.isr, *state.elr) if each in suspects]
            needed |= dict.fromkeys(last_choices, min_isr)
            candidates += last_choices
        for each in candidates:
            if (
                each in active
                and each not in relieved
                and _expected_isr_size(state, each, links, active) >= needed[each]
            ):
                if len(partitions := moves.setdefault(each, [])) < MOVES_MAX:
                    partitions.append(TopicPartition(topic.name, number))
                break
    return moves


def _expected_isr_size(state: PartitionImage, leader: int, links: Set[Link], active: Set[int]) -> int:
    """Count the replicas that could follow `leader`, without those that are out of sync for another reason."""
    return sum(
        each in active and Link(each, leader) not in links and (each in state.isr or Link(each, state.leader) in links)
        for each in state.replicas
    )
