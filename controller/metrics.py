"""The metrics of one controller, with the names that Prometheus's JMX exporter gives Kafka's in Strimzi's setup."""

from collections.abc import Callable, Iterator

from cluster.diagnostics.metrics import Metric, counter, gauge
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import NO_LEADER, MetadataEntry, PartitionChangeRecord, RecoveryState
from cluster.seams import Quorum


class ControllerMetrics:
    """Only the active controller reports the state of the cluster, so that a sum over all nodes is correct."""

    def __init__(self, quorum: Quorum, is_active: Callable[[], bool]) -> None:
        self._quorum = quorum
        self._is_active = is_active
        self._unclean_elections = 0

    def on_entry(self, entry: MetadataEntry) -> None:
        if self._is_active():
            self._unclean_elections += sum(
                isinstance(item.record, PartitionChangeRecord)
                and item.record.recovery_state is RecoveryState.RECOVERING
                for item in entry.records
            )

    def collect(self, image: MetadataImage) -> Iterator[Metric]:
        is_active = self._is_active()
        yield gauge("kafka_controller_kafkacontroller_activecontrollercount", "1 if active.", int(is_active))
        yield from _cluster_state(image if is_active else MetadataImage())
        yield counter(
            "kafka_controller_controllerstats_uncleanleaderelections_total",
            "Elections by this controller of a replica that may have lacked committed records.",
            self._unclean_elections,
        )
        quorum = self._quorum
        state = "leader" if quorum.is_leader else "unattached" if quorum.leader_id is None else "follower"
        if state == "follower" and quorum.node_id not in quorum.voter_ids:
            state = "observer"
        prefix = "kafka_server_raftmetrics_"
        yield Metric(f"{prefix}current_state", "gauge", "The role in the quorum.", ("current_state",), [(state, 1)])
        leader_id = -1 if quorum.leader_id is None else quorum.leader_id
        yield gauge(f"{prefix}current_leader", "The id of the quorum's leader, or -1.", leader_id)
        yield gauge(f"{prefix}current_epoch", "The Raft term.", quorum.term)
        yield gauge(f"{prefix}high_watermark", "The index after the last applied entry.", quorum.applied_index + 1)


def _cluster_state(image: MetadataImage) -> Iterator[Metric]:
    partitions = [partition for topic in image.topics.values() for partition in topic.partitions]
    fenced = sum(broker.fenced for broker in image.brokers.values())
    offline = sum(partition.leader == NO_LEADER for partition in partitions)
    not_preferred = sum(partition.leader != partition.preferred_leader for partition in partitions)
    for name, help, value in (
        ("activebrokercount", "Unfenced brokers.", len(image.brokers) - fenced),
        ("fencedbrokercount", "Registered brokers that are down or starting.", fenced),
        ("globaltopiccount", "Topics.", len(image.topics)),
        ("globalpartitioncount", "Partitions.", len(partitions)),
        ("offlinepartitionscount", "Partitions without a leader.", offline),
        ("preferredreplicaimbalancecount", "Partitions that their preferred replica does not lead.", not_preferred),
    ):
        yield gauge(f"kafka_controller_kafkacontroller_{name}", f"{help} 0 on a standby controller.", value)
