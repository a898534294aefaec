"""Select the partitions whose leadership should return to the preferred replica. No I/O.

Source: KIP-460 and Kafka's leader balancer.
"""

from collections import Counter
from collections.abc import Callable, Collection

from cluster.ids import TopicPartition
from cluster.metadata.image import MetadataImage, PartitionImage

#: Maximum number of elections per pass. The next pass handles the rest.
MOVES_MAX = 1000


def partitions_to_move(
    image: MetadataImage,
    imbalance_percentage: int,
    held_back: Collection[int] = (),
    is_worse: Callable[[int, PartitionImage], bool] = lambda _broker, _state: False,
) -> tuple[TopicPartition, ...]:
    """Return the partitions whose preferred replica is eligible to lead but is not the leader.

    A broker's imbalance is the number of such partitions, as a percentage of all partitions that prefer this broker.
    Brokers whose imbalance is at most `imbalance_percentage` are skipped, and so are those in `held_back`.
    `is_worse` says whether a broker would serve a partition worse than its leader does.
    """
    preferred: Counter[int] = Counter()
    movable: dict[int, list[TopicPartition]] = {}
    for topic, number, partition in image.partitions():
        leader = partition.preferred_leader
        preferred[leader] += 1
        broker = image.brokers.get(leader)
        is_eligible = leader in partition.isr and broker is not None and broker.active
        if partition.leader != leader and is_eligible and not is_worse(leader, partition):
            movable.setdefault(leader, []).append(TopicPartition(topic.name, number))
    chosen: list[TopicPartition] = []
    for leader, partitions in sorted(movable.items()):
        if leader not in held_back and len(partitions) * 100 > imbalance_percentage * preferred[leader]:
            chosen += partitions
    return tuple(chosen[:MOVES_MAX])
