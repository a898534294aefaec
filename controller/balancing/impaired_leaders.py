"""Choose other leaders for the partitions whose leader has reported that it cannot serve them well. No I/O.

The successor is in sync and has no such impairment. So no acknowledged record is at risk, and nothing moves while all
replicas are impaired.
"""

from collections.abc import Collection

from cluster.ids import TopicPartition
from cluster.metadata.image import MetadataImage, PartitionImage
from cluster.metadata.messages import Heartbeat, Impairments


class ImpairedBrokers:
    def __init__(self) -> None:
        #: What the last heartbeat of each broker has said. A broker without an entry is no successor.
        self._reports: dict[int, Impairments | None] = {}

    def on_heartbeat(self, heartbeat: Heartbeat) -> bool:
        """Return whether the broker was impaired, and now reports something else."""
        before = self._reports.get(heartbeat.broker_id)
        self._reports[heartbeat.broker_id] = heartbeat.impairments
        return before not in (None, heartbeat.impairments)

    def is_worse_than_leader(self, broker_id: int, state: PartitionImage) -> bool:
        return bool(self._why_impaired(broker_id, state)) and not self._why_impaired(state.leader, state)

    def choose_successors(
        self, image: MetadataImage, excluded: Collection[int]
    ) -> dict[tuple[int, str], list[TopicPartition]]:
        """Return the partitions that should get another leader, by that leader and the reason."""
        active = {each for each, broker in image.brokers.items() if broker.active and each in self._reports}
        moves: dict[tuple[int, str], list[TopicPartition]] = {}
        if not any(self._reports[each] for each in active):
            return moves
        candidates = active.difference(excluded)
        for topic, number, state in image.partitions():
            if reason := self._why_impaired(state.leader, state):
                fit = [each for each in state.isr if each in candidates and not self._why_impaired(each, state)]
                if fit:
                    moves.setdefault((fit[0], reason), []).append(TopicPartition(topic.name, number))
        return moves

    def _why_impaired(self, broker_id: int, state: PartitionImage) -> str:
        report = self._reports.get(broker_id)
        if report is None:
            return ""
        if report.is_out_of_descriptors:
            return f"broker {broker_id} is out of file descriptors"
        return f"broker {broker_id} has no object store" if report.lacks_store and state.is_tiered else ""
