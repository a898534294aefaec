"""A leader whose responses may redirect clients."""

from types import SimpleNamespace

import pytest

from broker.api.discovery.redirects import Redirects
from broker.api.fetch.handler import FetchApi
from broker.api.fetch.list_offsets import OffsetsApi
from broker.api.fetch.sessions import FetchSessions
from broker.api.produce.handler import ProduceApi
from broker.api.slicings import slice_all
from broker.peer_state.table import TICK_MS
from broker.replication.isolation import Isolation
from broker.replication.leadership import ACKS_ALL
from broker.requests.registry import ApiTable
from broker.requests.responses import RequestContext
from cluster.metadata.image import MetadataImage
from cluster.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from tests.fakes.clocks import ManualClock
from tests.unit.broker.peer_state.rig import OVERDUE_MS, peer_table
from tests.unit.broker.replication.rig import TOPIC_ID, WALL_MS, image, records, replica


class Leader:
    """Broker 1 with one partition, of which one record is committed. No follower is connected."""

    def __init__(self, directory, state=None):
        self.clock = ManualClock()
        self.overdue_ms = 0
        self.partition = partition = replica(directory, 1)
        partition.on_image(state or image(1, 4), 0)
        partition.leading().append(records("a"), ACKS_ALL, WALL_MS)
        for follower in (2, 3):
            partition.leading().on_follower_end_offset(follower, 100 + follower, 1, 0)
        replicas = SimpleNamespace(
            partition=lambda *_: partition,
            partition_by_id=lambda *_: partition,
            append=lambda _, *args, **options: partition.leading().append(*args, **options),
            on_storage_error=pytest.fail,
        )
        shared = {"broker_id": 1, "replicas": replicas, "images": SimpleNamespace(image=MetadataImage())}
        sessions = FetchSessions(images=shared["images"], clock=self.clock, sessions_max=10)
        self.table = ApiTable(
            [
                ProduceApi(**shared, clock=self.clock, txn_verifier=None),
                OffsetsApi(replicas=replicas),
                FetchApi(
                    **shared,
                    clock=self.clock,
                    max_bytes=1 << 20,
                    unsent_bytes=lambda: 0,
                    rack_aware=False,
                    sessions=sessions,
                ),
            ]
        )
        self.peers = peer_table(self.clock)
        self.isolation = Isolation(lambda: [partition], self.peers)
        self.redirects = Redirects(
            isolation=self.isolation,
            replicas=replicas,
            heartbeat_overdue_ms=lambda: self.overdue_ms,
            clock=self.clock,
        )
        self.table.wrap_handlers(sessions.wrap)
        self.table.wrap_handlers(self.redirects.wrap)
        slice_all(self.table, self.clock, {})

    def tick(self):
        self.peers.on_tick(self.overdue_ms)
        self.redirects.check()

    def lose_controllers(self):
        self.overdue_ms = OVERDUE_MS
        self.wait(0)
        return self

    def wait(self, duration_ms):
        for step_ms in (*[TICK_MS] * (duration_ms // TICK_MS), duration_ms % TICK_MS):
            self.clock.advance(step_ms)
            self.tick()

    def stall(self, duration_ms):
        self.clock.advance(TICK_MS + duration_ms)
        self.tick()

    def send(self, request, version, client):
        context = RequestContext(version, None, "PLAINTEXT", client, close_callbacks={})
        return self.table[request.api.key].handle(request, context)

    def write(self, client="producer"):
        data = TopicProduceData(name="t", partition_data=[PartitionProduceData(index=0, records=records("b"))])
        response = self.send(ProduceRequest(acks=1, timeout_ms=1000, topic_data=[data]), 9, client)
        return response.responses[0].partition_responses[0].error_code

    def read(self, offset, version=12):
        return self.fetch(offset, version).responses[0].partitions[0]

    def fetch(self, offset, version, **options):
        topic = FetchTopic(partitions=[FetchPartition(partition=0, fetch_offset=offset, partition_max_bytes=1000)])
        topic.topic, topic.topic_id = ("t", topic.topic_id) if version < 13 else ("", TOPIC_ID)
        return self.send(FetchRequest(max_bytes=1000, topics=[topic], **options), version, "consumer")
