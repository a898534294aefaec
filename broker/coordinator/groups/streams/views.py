"""What clients see of a Streams group: its description, and the partitions behind each endpoint. No I/O."""

import zlib
from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from broker.coordinator.groups.streams.state import StreamsGroupState
from broker.coordinator.groups.streams.tasks import Task, Tasks, tasks_to_wire
from broker.coordinator.groups.streams.topology import Layout, inputs_of, with_count
from cluster.wire.messages.streams_groups import (
    DescribedStreamsGroup,
    DescribedStreamsMember,
    DescribedSubtopology,
    DescribedTasks,
    DescribedTopology,
    EndpointToPartitions,
    EndpointTopic,
    UserEndpoint,
)


class Endpoints(NamedTuple):
    """The partitions that each endpoint serves, for interactive queries."""

    #: Differs from Kafka: a checksum and not a counter, so that it stays valid when the coordinator moves.
    epoch: int
    entries: list[EndpointToPartitions]


class EndpointCache:
    """Computes the endpoints of one group. Most changes concern one member, so the other endpoints are reused."""

    def __init__(self) -> None:
        self._layout: Layout | None = None
        #: For each endpoint: the tasks of its members, its entry, and that entry as text.
        self._entries: dict[tuple[str, int], tuple[list[Tasks], EndpointToPartitions, str]] = {}

    def endpoints(self, state: StreamsGroupState, layout: Layout) -> Endpoints:
        known = self._entries if layout is self._layout else {}
        self._layout, self._entries = layout, {}
        # Differs from Kafka, which sends an entry for each member: Kafka Streams keeps only the last entry of an
        # endpoint, and would not find the partitions of the other threads of that instance.
        assigned: dict[tuple[str, int], list[Tasks]] = defaultdict(list)
        for member_id, member in state.members.items():
            if (endpoint := member.user_endpoint) is not None:
                assigned[endpoint.host, endpoint.port].append(state.assignment_of(member_id).assigned)
        subtopologies = state.topology.subtopologies if state.topology else ()
        inputs = {each.subtopology_id: inputs_of(each) for each in subtopologies}
        for address, tasks in sorted(assigned.items()):
            cached = known.get(address)
            if cached is None or cached[0] != tasks:
                entry = _endpoint_entry(address, tasks, inputs, layout)
                cached = tasks, entry, repr(entry)
            self._entries[address] = cached
        entries = [entry for _, entry, _ in self._entries.values()]
        text = f"[{', '.join(text for _, _, text in self._entries.values())}]"
        # Members start with epoch 0, which stands for no endpoints.
        return Endpoints(zlib.crc32(text.encode()) % (2**31 - 1) + 1 if entries else 0, entries)


def _endpoint_entry(
    address: tuple[str, int], of_members: list[Tasks], inputs: Mapping[str, Iterable[str]], layout: Layout
) -> EndpointToPartitions:
    def partitions(tasks: Iterable[Task]) -> list[EndpointTopic]:
        by_topic: dict[str, list[int]] = defaultdict(list)
        for task in sorted(tasks):
            for topic in inputs.get(task.subtopology, ()):
                if task.partition < layout.partition_counts.get(topic, 0):
                    by_topic[topic].append(task.partition)
        return [EndpointTopic(topic=topic, partitions=numbers) for topic, numbers in by_topic.items()]

    return EndpointToPartitions(
        user_endpoint=UserEndpoint(host=address[0], port=address[1]),
        active_partitions=partitions({task for tasks in of_members for task in tasks.active}),
        standby_partitions=partitions({task for tasks in of_members for task in tasks.standby}),
    )


def describe(state: StreamsGroupState, layout: Layout, group_state: str) -> DescribedStreamsGroup:
    topology = None
    if state.topology is not None:
        counts = layout.partition_counts
        subtopologies = [
            DescribedSubtopology(
                subtopology_id=each.subtopology_id,
                source_topics=sorted(each.source_topics),
                repartition_sink_topics=sorted(each.repartition_sink_topics),
                state_changelog_topics=[with_count(topic, counts) for topic in each.state_changelog_topics],
                repartition_source_topics=[with_count(topic, counts) for topic in each.repartition_source_topics],
            )
            for each in state.topology.subtopologies
        ]
        topology = DescribedTopology(epoch=state.topology.epoch, subtopologies=subtopologies)
    return DescribedStreamsGroup(
        group_id=state.group_id,
        group_state=group_state,
        group_epoch=state.metadata.epoch,
        assignment_epoch=state.target_epoch,
        topology=topology,
        assignor_name="sticky",
        members=[_describe_member(state, member_id) for member_id in sorted(state.members)],
    )


def _describe_member(state: StreamsGroupState, member_id: str) -> DescribedStreamsMember:
    member, current = state.members[member_id], state.assignment_of(member_id)
    return DescribedStreamsMember(
        member_id=member_id,
        member_epoch=current.epoch,
        instance_id=member.instance_id,
        rack_id=member.rack_id,
        client_id=member.client_id,
        client_host=member.client_host,
        topology_epoch=member.topology_epoch,
        process_id=member.process_id,
        user_endpoint=member.user_endpoint,
        client_tags=member.client_tags,
        assignment=_describe_tasks(current.assigned),
        target_assignment=_describe_tasks(state.targets.get(member_id, Tasks())),
    )


def _describe_tasks(tasks: Tasks) -> DescribedTasks:
    return DescribedTasks(active_tasks=tasks_to_wire(tasks.active), standby_tasks=tasks_to_wire(tasks.standby))
