"""The state of a cluster at one moment, as rows for display. No I/O."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from client.admin.health import ControllerState, Health, PartitionState
from cluster.errors import KafkaError
from cluster.ids import TopicPartition

IN_SERVICE: Final = "in service"


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeRow:
    """A broker, a controller or both. A role's state is None if the node does not have that role."""

    id: int
    address: str | None
    rack: str | None
    #: IN_SERVICE, "not responding" or "down".
    broker: str | None
    controller: ControllerState | None
    leads: int
    holds: int
    #: The size of the broker's replicas, and the free space on its fullest disk. None if unknown.
    size_bytes: int | None
    free_bytes: int | None


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicaRow:
    """One replica of a partition."""

    id: int
    in_sync: bool
    #: The number of offsets by which the replica's last known log end trails the high watermark. None if unknown.
    lag: int | None


@dataclass(frozen=True, slots=True, kw_only=True)
class PartitionRow:
    """One partition. `leader` is -1 if it has none, and `high_watermark` is the last known value."""

    topic: str
    partition: int
    internal: bool
    leader: int
    epoch: int
    high_watermark: int | None
    replicas: tuple[ReplicaRow, ...]
    state: PartitionState
    #: The size of the leader's log, as in `topic describe`, or None if unknown.
    size_bytes: int | None


@dataclass(frozen=True, kw_only=True)
class Snapshot:
    """One sample. Offsets that could not be looked up keep the values of an earlier sample."""

    #: Milliseconds since the Unix epoch.
    time_ms: int
    health: Health
    high_watermarks: Mapping[TopicPartition, int]
    #: Broker id -> the log end offsets of its replicas.
    log_ends: Mapping[int, Mapping[TopicPartition, int]]

    @cached_property
    def nodes(self) -> list[NodeRow]:
        health = self.health
        brokers = {broker.node_id: broker for broker in (*health.cluster.brokers, *health.cluster.fenced)}
        controllers = {voter.node_id: (voter, state) for voter, state in (*health.observers(), *health.controllers())}
        partitions, missing = health.partitions, health.missing_brokers
        leads = Counter(row.leader for row in self.partitions)
        holds = Counter(replica for partition in partitions for replica in partition.replicas)
        rows = []
        for node_id in sorted({*brokers, *controllers, *missing}):
            broker = brokers.get(node_id)
            voter, controller_state = controllers.get(node_id, (None, None))
            endpoint = broker.endpoint if broker else voter and voter.endpoint
            broker_state = "not responding" if node_id in health.unresponsive else IN_SERVICE
            rows.append(
                NodeRow(
                    id=node_id,
                    address=str(endpoint) if endpoint else None,
                    rack=broker.rack if broker else None,
                    broker="down" if node_id in missing else broker_state if broker else None,
                    controller=controller_state,
                    leads=leads[node_id],
                    holds=holds[node_id],
                    size_bytes=health.size_bytes(node_id),
                    free_bytes=health.free_bytes(node_id),
                )
            )
        return rows

    @cached_property
    def partitions(self) -> list[PartitionRow]:
        """All partitions, sorted by topic and number."""
        # Without a controller, the metadata keeps naming a dead leader.
        rows, dead = [], self.health.silent_brokers if self.health.has_no_controller else frozenset()
        for topic in self.health.topics:
            for partition in topic.partitions.values():
                key = TopicPartition(topic.name, partition.partition)
                replicas = (
                    ReplicaRow(id=node_id, in_sync=node_id in partition.isr, lag=self._lag(node_id, key))
                    for node_id in partition.replicas
                )
                rows.append(
                    PartitionRow(
                        topic=topic.name,
                        partition=partition.partition,
                        internal=topic.is_internal,
                        leader=-1 if partition.leader_id in dead else partition.leader_id,
                        epoch=partition.leader_epoch,
                        high_watermark=self.high_watermarks.get(key),
                        replicas=tuple(replicas),
                        state=self.health.partition_state(topic.name, partition),
                        size_bytes=self._sizes.get(partition.leader_id, {}).get(key),
                    )
                )
        return rows

    def _lag(self, node_id: int, partition: TopicPartition) -> int | None:
        high_watermark, log_end = self.high_watermarks.get(partition), self.log_ends.get(node_id, {}).get(partition)
        return None if high_watermark is None or log_end is None else max(0, high_watermark - log_end)

    @cached_property
    def _sizes(self) -> dict[int, dict[TopicPartition, int]]:
        """Broker id -> the size of each of its replicas."""
        return {
            node_id: {key: log.size_bytes for each in dirs for key, log in each.replicas.items() if not log.is_future}
            for node_id, dirs in self.health.log_dirs.items()
            if not isinstance(dirs, KafkaError)
        }
