"""Share consumers in virtual time, against brokers in memory that keep their records in real delivery windows."""

import asyncio
import functools

from broker.share.acknowledgements import parse_acknowledgements
from broker.share.settings import DeliverySettings
from broker.share.window import DeliveryWindow
from client.config import share_consumer_config
from client.network.client import Cluster
from client.share.consumer import ShareConsumer
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Endpoint, Uuid
from cluster.records.record import NewRecord, build_batch
from cluster.wire.messages import groups, metadata, share_fetch, share_groups
from cluster.wire.messages.consumer_groups import Assignment, TopicPartitions
from tests.fakes import virtual_loop
from tests.fakes.clocks import LoopClock
from tests.sim.simulator.host import SimRng

TOPIC_ID = Uuid(b"t" * 16)


def in_virtual_time(test):
    @functools.wraps(test)
    def run(*args, **kwargs):
        virtual_loop.run(lambda: test(*args, **kwargs))

    return run


class Broker:
    """The leader of one partition of `jobs`, whose number is also the broker's id."""

    def __init__(self, number, values, settings, at_risk_count):
        self.number = number
        self.values = list(values)
        self.window = DeliveryWindow(settings, 0)
        self.at_risk_count = at_risk_count
        self.delivery_count_limit = settings.delivery_count_limit if at_risk_count else 0
        #: How long a request takes to arrive, and its response to return.
        self.delay_s = 0.001
        self.requests = []
        self._sessions = {}

    def release(self, member_id):
        self.window.release_member(member_id, 0)
        self.window.stored_version = self.window.version

    async def serve(self, request):
        await asyncio.sleep(self.delay_s)
        self.requests.append(request)
        self._sessions[request.member_id] = request
        code = self._acknowledge(request)
        if request.share_session_epoch == share_fetch.CLOSE_EPOCH:
            self.release(request.member_id)
        if isinstance(request, share_fetch.ShareFetchRequest):
            part = await self._fetch(request)
            part.acknowledge_error_code = code
            topic = share_fetch.FetchedShareTopic(topic_id=TOPIC_ID, partitions=[part])
            response = share_fetch.ShareFetchResponse(
                responses=[topic],
                acquisition_lock_timeout_ms=30_000,
                at_risk_count=self.at_risk_count,
                delivery_count_limit=self.delivery_count_limit,
                held_back=[] if self.at_risk_count else None,
            )
        else:
            part = share_fetch.AcknowledgedPartition(partition_index=self.number, error_code=code)
            topic = share_fetch.AcknowledgedTopic(topic_id=TOPIC_ID, partitions=[part])
            response = share_fetch.ShareAcknowledgeResponse(responses=[topic])
        await asyncio.sleep(self.delay_s)
        return response

    def _acknowledge(self, request):
        batches = [
            each for topic in request.topics for part in topic.partitions for each in part.acknowledgement_batches
        ]
        is_unseen = bool(self.at_risk_count) and getattr(request, "is_unseen", False)
        try:
            parsed = parse_acknowledgements(batches, allows_renewal=True)
            self.window.acknowledge(request.member_id, parsed, 0, is_unseen=is_unseen)
        except KafkaError as error:
            return error.code
        self.window.stored_version = self.window.version
        return ErrorCode.NONE

    async def _fetch(self, request):
        """Wait for records, until the member's next request."""
        part = share_fetch.FetchedSharePartition(partition_index=self.number)
        for _ in range(request.max_wait_ms // 5):
            wanted = self.window.next_fetch(request.max_records)
            if self._sessions.get(request.member_id) is not request:
                break
            if wanted.start < len(self.values):
                last = min(wanted.stop, len(self.values)) - 1
                part.acquired_records, _ = self.window.acquire(request.member_id, wanted.start, last, 0)
                part.records = bytes(build_batch(NewRecord(None, value, 0) for value in self.values))
                break
            await asyncio.sleep(0.005)
        return part


class _Connection:
    def __init__(self, link, node_id):
        self._link = link
        self._node_id = node_id
        self.endpoint = Endpoint("broker", node_id)

    def version_for(self, api):
        return 2

    def start(self, request, **options):
        task = asyncio.create_task(self._link.serve(self._node_id, request))
        self._link.in_flight.append(task)
        return task

    async def call(self, request, **options):
        return await self.start(request)


class _Link(Cluster):
    """A worker's connections."""

    def __init__(self, config, brokers, rng):
        super().__init__(config, clock=LoopClock(), rng=rng)
        self._brokers = brokers
        self.in_flight = []
        self.member_id = ""

    async def connection(self, node_id, channel=None):
        return _Connection(self, node_id)

    async def any_connection(self):
        return _Connection(self, 0)

    _metadata_connection = any_connection

    async def serve(self, node_id, request):
        numbers = range(len(self._brokers))
        match request:
            case metadata.MetadataRequest():
                partitions = [metadata.MetadataResponsePartition(partition_index=n, leader_id=n) for n in numbers]
                jobs = metadata.MetadataResponseTopic(name="jobs", topic_id=TOPIC_ID, partitions=partitions)
                unknown = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
                return metadata.MetadataResponse(
                    brokers=[metadata.MetadataResponseBroker(node_id=n, host="broker", port=n) for n in numbers],
                    topics=[
                        jobs
                        if each.name == "jobs"
                        else metadata.MetadataResponseTopic(name=each.name, error_code=unknown)
                        for each in request.topics
                    ],
                )
            case groups.FindCoordinatorRequest():
                return groups.FindCoordinatorResponse(node_id=0, host="broker", port=0)
            case share_groups.ShareGroupHeartbeatRequest():
                self.member_id = request.member_id
                rows = [TopicPartitions(topic_id=TOPIC_ID, partitions=list(numbers))]
                return share_groups.ShareGroupHeartbeatResponse(
                    member_epoch=1,
                    heartbeat_interval_ms=5000,
                    assignment=Assignment(topic_partitions=rows if "jobs" in request.subscribed_topic_names else []),
                )
        return await self._brokers[node_id].serve(request)


class Queue:
    """The topic `jobs`, with one broker for each list of values. Without `undoes`, the brokers are like Kafka's."""

    def __init__(self, *partitions, undoes=True, **settings):
        settings = DeliverySettings(**settings)
        at_risk_count = max(settings.delivery_count_limit - 1, 2) if undoes else 0
        self.brokers = [Broker(number, values, settings, at_risk_count) for number, values in enumerate(partitions)]
        self._links = {}
        self._rng = SimRng(0)

    def worker(self, topic="jobs", value_deserializer=None, **settings):
        settings |= {"bootstrap_servers": "broker:1", "group_id": "workers"}
        link = _Link(share_consumer_config(settings), self.brokers, self._rng)
        consumer = ShareConsumer(settings, cluster=link, value_deserializer=value_deserializer)
        consumer.subscribe(topic)
        self._links[consumer] = link
        return consumer

    async def crash(self, consumer):
        """End a worker so that nothing more of it reaches the brokers, which release its records."""
        link = self._links[consumer]
        link.serve = lambda node_id, request: asyncio.Event().wait()
        for task in link.in_flight:
            task.cancel()
        for broker in self.brokers:
            broker.release(link.member_id)
        await consumer.close(timeout_ms=0)

    def held(self):
        return [broker.window.held_count for broker in self.brokers]

    def given_up(self):
        return [broker.window.given_up_count for broker in self.brokers]
