"""Uses the observer to determine whether a client's request went to the group's current coordinator.

As in Kafka, a deposed coordinator responds from stale state until it learns of the change. The current coordinator must
know every commit that was acknowledged before the request was sent.
"""

import asyncio
from typing import Final
from weakref import WeakKeyDictionary

from broker.coordinator.routing import partition_for
from client.group.coordinator import Coordinator
from client.network.client import Channel, Cluster
from client.network.connection import Connection
from client.network.retry import Deadline
from cluster.ids import TopicIdPartition
from cluster.metadata.topic_names import CONSUMER_OFFSETS
from tests.sim.checks.invariants import Observer

#: The name of a coverage counter.
STALE_ANSWERS: Final = "stale answers of deposed coordinators"


def coordinates(observer: Observer, node: int | None, group_id: str) -> bool:
    """Return whether broker `node` leads the partition of `group_id`, in the current leader epoch."""
    topic = observer.image.topic(CONSUMER_OFFSETS)
    if topic is None:
        return False
    number = partition_for(group_id, len(topic.partitions))
    return observer.leader_of(TopicIdPartition(topic.topic_id, number)) == node


class WatchedCoordinator(Coordinator):
    """The client library's `Coordinator`, extended to record whether each task's last request reached the current
    one.
    """

    def __init__(self, cluster: Cluster, group_id: str, observer: Observer) -> None:
        super().__init__(cluster, group_id)
        self._watched_group = group_id
        self._observer = observer
        self._asked_true: WeakKeyDictionary[asyncio.Task[object], bool] = WeakKeyDictionary()

    async def connection(self, deadline: Deadline, channel: Channel = Channel.MAIN) -> Connection:
        connection = await super().connection(deadline, channel)
        self._asked_true[_this_task()] = coordinates(self._observer, self.node_id, self._watched_group)
        return connection

    @property
    def was_true(self) -> bool:
        """Return whether this task's last request went to the broker that coordinated the group at that moment."""
        return self._asked_true.get(_this_task(), False)


def _this_task() -> "asyncio.Task[object]":
    task = asyncio.current_task()
    assert task is not None, "requests are sent from a task"
    return task
