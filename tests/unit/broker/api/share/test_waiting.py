"""How long a share fetch waits: when the record locks are used up, the stored state was replaced, or a read fails."""

import math
from dataclasses import replace

import pytest

from broker.api.share.fetch import ShareFetchApi
from broker.replication.leadership import ACKS_ALL
from broker.requests.responses import DeferredResponse, RequestContext
from broker.share.partition import ShareServices
from broker.share.sessions import ShareSessions
from broker.share.settings import DeliveryDefaults
from cluster.config.properties import BrokerProperties
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.messages.share_fetch import (
    AcknowledgementBatch,
    AcknowledgeType,
    ShareFetchRequest,
    ShareTopic,
    ShareTopicPartition,
)
from cluster.wire.messages.share_state import ReadStateResult
from tests.fakes.clocks import WALL_MS, ManualClock
from tests.unit.broker.api import rig
from tests.unit.broker.network.wire_rig import on_loop

LOCKS_MAX = 100
BATCH_SIZE = LOCKS_MAX // 2
MAX_WAIT_MS = 500


class StoredAtOnce:
    """A share coordinator whose partitions start at offset 0."""

    def __init__(self):
        self.state = ReadStateResult(start_offset=0, create_timestamp=1)

    async def read(self, group_id, key, leader_epoch):
        return self.state

    async def write(self, group_id, key, state):
        assert state.create_timestamp == self.state.create_timestamp
        self.state.start_offset = state.start_offset
        return ErrorCode.NONE


class Queue:
    """One share partition, whose members fetch one batch at a time."""

    def __init__(self, directory, locks_max=LOCKS_MAX):
        image = rig.cluster_image({"jobs": [rig.partition_image(replicas=(1,))]})
        controller = rig.ScriptedController(replace(image, features={"share.version": 1}))
        replicas = rig.Replicas(directory, controller)
        self._partition = replicas.add("jobs", 0)
        self._clock = ManualClock()
        self._epochs = {}
        #: How many more reads of the log succeed.
        self.reads_left = math.inf
        self.coordinator = StoredAtOnce()
        # With read_uncommitted, one scan is one read of the log.
        settings = {
            "group.share.partition.max.record.locks": str(locks_max),
            "blumfeld.share.kafka.defaults.enable": "true",
        }
        defaults = DeliveryDefaults(BrokerProperties.of(settings))
        services = ShareServices(
            self.coordinator, None, defaults, self._read_log, controller, self._clock, rig.LoopSpawner()
        )
        self._api = ShareFetchApi(
            broker_id=rig.BROKER_ID,
            sessions=ShareSessions(replicas=replicas, services=services, sessions_max=10),
            services=services,
            max_bytes=2**20,
            unsent_bytes=lambda: 0,
            may_read_topic=None,
        )

    def _read_log(self, read):
        if not self.reads_left:
            raise KafkaError(ErrorCode.KAFKA_STORAGE_ERROR)
        self.reads_left -= 1
        return read()

    def append(self, batches, value="job", size=BATCH_SIZE):
        for _ in range(batches):
            self._partition.leading().append(rig.batch(*[value] * size), ACKS_ALL, WALL_MS)

    async def advance(self, by_ms=0):
        self._clock.advance(by_ms)
        for _ in range(3):
            await rig.turn()
            self._clock.advance(0)

    async def fetch(self, member_id, accepted_from=None, max_records=BATCH_SIZE):
        """Return a list to which the response adds its acquired offsets, or its error."""
        epoch = self._epochs[member_id] = self._epochs.get(member_id, -1) + 1
        partition = ShareTopicPartition()
        if accepted_from is not None:
            partition.acknowledgement_batches = [
                AcknowledgementBatch(
                    first_offset=accepted_from,
                    last_offset=accepted_from + BATCH_SIZE - 1,
                    acknowledge_types=[AcknowledgeType.ACCEPT],
                )
            ]
        request = ShareFetchRequest(
            group_id="workers",
            member_id=member_id,
            share_session_epoch=epoch,
            max_wait_ms=MAX_WAIT_MS,
            max_records=max_records,
            topics=[ShareTopic(topic_id=rig.topic_id("jobs"), partitions=[partition])],
        )
        result = self._api.share_fetch(request, RequestContext(2, "client", "PLAINTEXT", "10.0.0.9:1"))
        responses = []

        def on_response(response):
            (part,) = response.responses[0].partitions
            assert (response.error_code, part.acknowledge_error_code) == (0, 0)
            acquired = [(each.first_offset, each.last_offset) for each in part.acquired_records]
            responses.append(part.error_code or acquired)

        if isinstance(result, DeferredResponse):
            result.deliver_to(on_response)
        else:
            on_response(result)
        await self.advance()
        return responses


async def with_all_locks_held(directory, batches):
    queue = Queue(directory)
    queue.append(batches)
    assert await queue.fetch("oldest") == [[(0, 49)]]
    assert await queue.fetch("newest") == [[(50, 99)]]
    return queue


@on_loop
async def test_the_holder_of_the_oldest_record_gets_the_chance_to_acknowledge_it(tmp_path):
    queue = await with_all_locks_held(tmp_path, batches=3)
    idle, newest, oldest = [await queue.fetch(name) for name in ("idle", "newest", "oldest")]
    assert (idle, newest, oldest) == ([], [], [[]])
    await queue.fetch("oldest", accepted_from=0)
    assert (idle, newest) == ([[(100, 149)]], [])


@on_loop
async def test_a_fetch_is_shortened_only_once_records_wait_behind_the_locks(tmp_path):
    queue = await with_all_locks_held(tmp_path, batches=2)
    oldest = await queue.fetch("oldest")
    await queue.advance(100)
    assert oldest == []
    queue.append(1)
    await queue.advance()
    await queue.advance(50)
    assert oldest == [[]]


@pytest.mark.parametrize(("held_ms", "wait_ms"), [(10, 5), (400, 200), (10_000, MAX_WAIT_MS)])
@on_loop
async def test_the_fetches_of_a_slow_holder_back_off_up_to_their_own_limit(tmp_path, held_ms, wait_ms):
    queue = await with_all_locks_held(tmp_path, batches=3)
    await queue.advance(held_ms)
    oldest = await queue.fetch("oldest")
    await queue.advance(wait_ms - 1)
    # Other events must not extend the wait.
    await queue.fetch("idle")
    assert oldest == []
    await queue.advance(1)
    assert oldest == [[]]


@pytest.mark.parametrize(
    ("stored", "first"),
    [
        pytest.param(ReadStateResult(state_epoch=1, start_offset=0, create_timestamp=1), 0, id="seek"),
        pytest.param(ReadStateResult(start_offset=0, create_timestamp=2), 0, id="group created again, further back"),
        pytest.param(ReadStateResult(start_offset=50, create_timestamp=2), 50, id="group created again, same start"),
        pytest.param(ReadStateResult(start_offset=100, create_timestamp=2), 100, id="group created again, further on"),
    ],
)
@on_loop
async def test_a_new_member_sees_a_new_start_offset_though_an_old_session_is_still_open(tmp_path, stored, first):
    queue = Queue(tmp_path)
    queue.append(1)
    await queue.fetch("vanished")
    await queue.fetch("vanished", accepted_from=0)
    await queue.advance(MAX_WAIT_MS)
    queue.coordinator.state = stored
    queue.append(2)
    assert await queue.fetch("new") == [ErrorCode.NOT_LEADER_OR_FOLLOWER]
    assert await queue.fetch("new") == [[(first, first + 49)]]


@on_loop
async def test_the_records_before_a_failed_read_are_delivered(tmp_path):
    """Records that are acquired and not sent would reach the delivery limit unseen."""
    queue = Queue(tmp_path)
    # The first read takes only one of these batches.
    queue.append(2, "job" * 100)
    queue.reads_left = 1
    assert await queue.fetch("worker", max_records=LOCKS_MAX) == [[(0, 49)]]
    assert await queue.fetch("worker") == [ErrorCode.KAFKA_STORAGE_ERROR]


@on_loop
async def test_a_fetch_that_acquires_records_after_a_failed_read_has_no_error(tmp_path):
    """Clients drop the records of a partition that has an error."""
    queue = Queue(tmp_path)
    queue.append(1)
    queue.reads_left = 0
    assert await queue.fetch("worker") == [ErrorCode.KAFKA_STORAGE_ERROR]
    waiting = await queue.fetch("worker")
    assert waiting == []
    queue.reads_left = 1
    await queue.advance(MAX_WAIT_MS)
    assert waiting == [[(0, 49)]]


@pytest.mark.parametrize(("size", "first", "second"), [(200, (0, 199), (200, 399)), (1000, (0, 259), (260, 519))])
@on_loop
async def test_a_fetch_acquires_at_most_250_records_beyond_its_limit(tmp_path, size, first, second):
    """The last jobs of a large batch would outlast their locks, and run again."""
    queue = Queue(tmp_path, locks_max=2000)
    queue.append(2, size=size)
    assert [await queue.fetch(name, max_records=10) for name in "ab"] == [[[first]], [[second]]]
