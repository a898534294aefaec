"""The members of a Streams group, and their coordinator."""

from broker.coordinator.effects import Caller, size_bytes
from broker.coordinator.groups.streams.config import StreamsConfig
from broker.coordinator.groups.streams.tasks import Tasks, tasks_from_wire, tasks_to_wire
from cluster.wire.messages.streams_groups import StreamsGroupHeartbeatRequest, Subtopology, TopicInfo, Topology
from tests.unit.broker.coordinator.groups.consumer_rig import GROUP, REBALANCE_MS, Box, Rig

CALLER = Caller("client", "/host", 9)
TOPOLOGY = Topology(
    subtopologies=[
        Subtopology(subtopology_id="0", source_topics=["in"], state_changelog_topics=[TopicInfo(name="log")])
    ]
)


def make_rig(partitions=4, delay_ms=0, standbys=0, **config):
    rig, default = Rig({"in": partitions, "log": partitions}, **config), StreamsConfig()
    rig.context.streams = StreamsConfig(
        initial_rebalance_delay_ms=default.initial_rebalance_delay_ms._replace(default=delay_ms),
        standby_replicas=default.standby_replicas._replace(default=standbys),
    )
    return rig


class Member:
    """A client. Like Kafka's, it reports its tasks after they have changed or a response was lost."""

    def __init__(self, rig, member_id, process_id=None, endpoint=None, instance_id=None):
        self.instance_id = instance_id
        self.rig, self.member_id, self.process_id, self.endpoint = rig, member_id, process_id or member_id, endpoint
        self.epoch, self.tasks, self.reported, self.endpoints_epoch = 0, Tasks(), None, 0

    def heartbeat(self, *, lose_response=False, epoch=None, shutdown=False):
        request = StreamsGroupHeartbeatRequest(group_id=GROUP, member_id=self.member_id, instance_id=self.instance_id)
        request.member_epoch = self.epoch if epoch is None else epoch
        request.shutdown_application = shutdown
        request.endpoint_information_epoch = self.endpoints_epoch
        if request.member_epoch == 0:
            request.topology, request.process_id, request.user_endpoint = TOPOLOGY, self.process_id, self.endpoint
            request.rebalance_timeout_ms = REBALANCE_MS
        if self.reported != self.tasks:
            request.active_tasks, request.standby_tasks = map(tasks_to_wire, self.tasks)
        waiter = Box()
        for effects in self.rig.shard.streams.heartbeat(self.rig.now, CALLER, request, waiter):
            assert size_bytes(effects.records) <= self.rig.context.config.batch_bytes_max
            self.rig._run([effects])
        self.result, response = waiter.response, waiter.response.response
        self.reported = None if lose_response else self.tasks
        if not lose_response and (response.error_code or request.member_epoch < 0):
            self.epoch, self.tasks, self.reported = 0, Tasks(), None
        elif not lose_response:
            self.epoch, self.endpoints_epoch = response.member_epoch, response.endpoint_information_epoch
            if response.active_tasks is not None:
                self.tasks = Tasks(tasks_from_wire(response.active_tasks), tasks_from_wire(response.standby_tasks))
        return response
