"""A share group whose workers use the client library's `ShareConsumer`. `share_model` checks their responses."""

import asyncio
import random
from contextlib import suppress
from functools import partial

from client.admin.admin import Admin, ConfigChange, ConfigResource, NewTopic, ResourceType
from client.config import client_config, share_consumer_config
from client.network.client import Channel, Cluster
from client.share.consumer import ShareConsumer
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition, format_uuid
from cluster.metadata.topic_names import SHARE_GROUP_STATE
from cluster.wire.messages.share_fetch import OPEN_EPOCH, AcknowledgeType, ShareFetchRequest
from tests.sim.injection.fates import MemberFates
from tests.sim.injection.strikes import Strikes
from tests.sim.queues.share_dead_letters import DEAD_LETTER_TOPIC, DeadLetters
from tests.sim.queues.share_model import Session, ShareModel
from tests.sim.scenario import SHARE_DELIVERY_LIMIT, SHARE_LOCK_MS, FaultKind
from tests.sim.settings.differing_inputs import ALL_CLOCKS_WRONG
from tests.sim.simulator.clients import creatable
from tests.sim.simulator.host import SimClock, SimRng
from tests.sim.simulator.loop import Violation
from tests.sim.simulator.world import bootstrap

_LOCK_S = SHARE_LOCK_MS / 1000
#: The longest outlasts a failover.
_RETRY_DELAYS_MS = (0, 100, 1500)


def _settings(name):
    return {
        "bootstrap.servers": ",".join(map(str, bootstrap())),
        "client.id": name,
        "request.timeout.ms": 4000,
        "default.api.timeout.ms": 8000,
        "socket.connection.setup.timeout.ms": 1000,
        "metadata.max.age.ms": 3000,
    }


class _WatchedCluster(Cluster):
    """Reports the requests and responses of share sessions to the model."""

    def __init__(self, config, world, seed, model, on_step):
        super().__init__(config, clock=SimClock(world.loop), rng=SimRng(seed))
        self._world = world
        self._model = model
        self._on_step = on_step
        self._sessions = {}

    async def connection(self, node_id, channel=Channel.MAIN):
        connection = await super().connection(node_id, channel)
        if channel is Channel.FETCH and "call" not in vars(connection):
            connection.call = partial(self._call, node_id, connection.call)
        return connection

    async def _call(self, node_id, call, request, **options):
        observer, model, sent_s = self._world.observer, self._model, self._world.loop.time()
        if request.share_session_epoch == OPEN_EPOCH:
            self._sessions[node_id] = Session(self.config.client_id)
        session = self._sessions.get(node_id) or Session(self.config.client_id)
        acknowledged = {
            (topic.topic_id, part.partition_index): part for topic in request.topics for part in topic.partitions
        }
        if getattr(request, "is_unseen", False):
            for key, part in acknowledged.items():
                for record, _ in self._acknowledgements(key, part):
                    observer.count("share unseen")
                    model.on_unseen(session, record)
            return await call(request, **options)
        for key, part in acknowledged.items():
            for record, kind in self._acknowledgements(key, part):
                model.on_acknowledging(session, record, kind)
        self._on_step("acknowledge" if any(part.acknowledgement_batches for part in acknowledged.values()) else "fetch")
        leaderships = {key: observer.leadership(key) for key in self._partitions()}
        response = await call(request, **options)
        if response.error_code:
            return response
        now_s, is_fetch = self._world.loop.time(), isinstance(request, ShareFetchRequest)
        model.on_response(session, sent_s)
        for key, part in (
            ((topic.topic_id, part.partition_index), part) for topic in response.responses for part in topic.partitions
        ):
            if key in acknowledged and not (part.acknowledge_error_code if is_fetch else part.error_code):
                for record, kind in self._acknowledgements(key, acknowledged[key]):
                    observer.count(f"share {kind.name.lower()}")
                    model.on_confirmed(session, record, kind, sent_s, now_s)
            for acquired in part.acquired_records if is_fetch else ():
                partition = self._named(key)
                before = leaderships.get(partition)
                is_true = before is not None and before[0] == node_id and before == observer.leadership(partition)
                observer.count(f"share delivery {acquired.delivery_count}")
                for offset in range(acquired.first_offset, acquired.last_offset + 1):
                    model.on_delivery(
                        session,
                        (partition, offset),
                        acquired.delivery_count,
                        before if is_true else None,
                        sent_s,
                        now_s,
                    )
        return response

    def _partitions(self):
        topic = self._world.observer.image.topic(self._world.scenario.sharing.topic)
        return [TopicPartition(topic.name, number) for number in range(len(topic.partitions))]

    def _named(self, key):
        return TopicPartition(self._world.scenario.sharing.topic, key[1])

    def _acknowledgements(self, key, part):
        for batch in part.acknowledgement_batches:
            (kind,) = batch.acknowledge_types
            for offset in range(batch.first_offset, batch.last_offset + 1):
                yield (self._named(key), offset), AcknowledgeType(kind)


class Worker:
    """Accepts most records. It releases or rejects some, works long on some, and forgets some."""

    def __init__(self, world, process, plan, model, seed, on_step):
        self.process = process
        self._plan = plan
        self._random = random.Random(seed)
        settings = _settings(process.name) | {
            "group.id": plan.group_id,
            "max.poll.interval.ms": 2 * SHARE_LOCK_MS,
            "max.poll.records": self._random.choice((1, 5, 500)),
            "share.acquire.mode": self._random.choice(("record_limit", "batch_optimized")),
        }
        cluster = _WatchedCluster(share_consumer_config(settings), world, seed, model, on_step)
        self._consumer = ShareConsumer(settings, cluster=cluster)
        #: Once this returns True, the worker accepts every record, so that the backlog drains.
        self.is_diligent = lambda: False

    async def run(self):
        self._consumer.subscribe(self._plan.topic)
        async for record in self._consumer:
            rng = self._random.random()
            if self.is_diligent():
                record.accept()
            elif record.offset % 13 == 5 or rng < 0.15:
                record.release()
            elif rng < 0.18:
                record.reject()
            elif rng > 0.2:
                await asyncio.sleep(1.5 * _LOCK_S if rng > 0.98 else self._random.uniform(0.0, 0.02))
                record.accept()

    async def depart(self):
        await self._consumer.close(timeout_ms=3000)

    def is_gone(self):
        """Do nothing: the model needs a response to conclude that a session was alive."""


class ShareGroupLife(MemberFates):
    """The share group of a run. `strike` carries out a fault, and `new_process` returns a process for an admin."""

    def __init__(self, world, seed, strike, watch, new_process):
        super().__init__(world, world.scenario.sharing, seed, watch)
        self._strike = strike
        self._new_process = new_process
        self._retry_delay_ms = _RETRY_DELAYS_MS[world.scenario.seed % len(_RETRY_DELAYS_MS)]
        has_jumps = any(fault.kind is FaultKind.CLOCK_JUMP for fault in world.scenario.faults)
        self._model = ShareModel(
            _LOCK_S,
            SHARE_DELIVERY_LIMIT,
            self._retry_delay_ms / 1000,
            lambda: has_jumps or ALL_CLOCKS_WRONG in world.observer.coverage,
        )
        (topic,) = (each for each in world.scenario.topics if each.name == self.plan.topic)
        self._partitions = [TopicPartition(topic.name, number) for number in range(topic.partitions)]
        self._is_finishing = False

    async def prepare(self, timeout_s):
        """Make the group start at the beginning of its topic, and set its retry delay and dead-letter topic."""

        async def seek(admin):
            results = await admin.alter_share_group_offsets(self.plan.group_id, dict.fromkeys(self._partitions, 0))
            return not any(results.values())

        async def set_delay(admin):
            change = ConfigChange("blumfeld.share.retry.delay.ms", str(self._retry_delay_ms))
            await admin.alter_configs(ConfigResource(ResourceType.GROUP, self.plan.group_id), [change])
            return True

        if self._retry_delay_ms and not await self._until(set_delay, timeout_s):
            raise Violation(f"L0: the retry delay cannot be set within {timeout_s} s")
        if self.plan.has_dead_letters and not await self._until(self._set_up_dead_letters, timeout_s):
            raise Violation(f"L0: the dead-letter topic cannot be set up within {timeout_s} s")
        if not await self._until(seek, timeout_s):
            raise Violation(f"L0: the start offsets of the share group cannot be set within {timeout_s} s")
        key = f"{self.plan.group_id}:{format_uuid(self._world.observer.image.topic_ids[self.plan.topic])}:0"
        self._strikes = Strikes(
            self._world, self.plan.strikes, SHARE_GROUP_STATE, key, self._random, self._strike, self._count
        )

    async def _set_up_dead_letters(self, admin):
        plan = DEAD_LETTER_TOPIC
        configs = {each.name: each.value for each in creatable(plan).configs}
        topic = NewTopic(
            name=plan.name,
            partitions=plan.partitions,
            replication_factor=plan.replication_factor,
            configs=configs | {"errors.deadletterqueue.group.enable": "true"},
        )
        try:
            await admin.create_topic(topic)
        except KafkaError as error:
            if error.code is not ErrorCode.TOPIC_ALREADY_EXISTS:
                raise
        changes = (
            ConfigChange("errors.deadletterqueue.topic.name", plan.name),
            ConfigChange("errors.deadletterqueue.copy.record.enable", str(self.plan.copies_dead_letters).lower()),
        )
        await admin.alter_configs(ConfigResource(ResourceType.GROUP, self.plan.group_id), changes)
        return True

    async def finish(self, offsets_of, timeout_s):
        """Q4 and Q5, after the last write. `offsets_of` returns the offsets of a partition's records."""
        self._is_finishing = True
        progress = {}

        async def is_drained(admin):
            progress.update((each.partition, each) for each in await admin.list_share_group_offsets(self.plan.group_id))
            return all(key in progress and progress[key].lag == 0 for key in self._partitions)

        # Workers that take one record at a time need longer on slow disks, so only a lack of progress fails.
        earlier_starts = None
        while not await self._until(is_drained, timeout_s):
            starts = [progress[key].start_offset for key in self._partitions if key in progress]
            if starts == earlier_starts:
                raise Violation(f"Q4: no record was accepted or given up in {timeout_s} s: {progress}")
            earlier_starts = starts
        for key in self._partitions:
            self._model.check_complete(key, offsets_of(key), progress[key].given_up)
        if self.plan.has_dead_letters:
            dead_letters = DeadLetters(self._world.observer, self.plan, self._model)
            for key in self._partitions:
                dead_letters.check_complete(key, offsets_of(key), progress[key].given_up)

    async def _until(self, attempt, timeout_s):
        """Call `attempt` with an admin client until it returns True, and return whether that happened in time."""
        world, process = self._world, self._new_process()
        deadline_s = world.loop.time() + timeout_s
        succeeded = False

        async def run():
            nonlocal succeeded
            settings = _settings(process.name)
            cluster = Cluster(client_config(settings), clock=SimClock(world.loop), rng=SimRng(0))
            async with Admin(settings, cluster=cluster) as admin:
                while not succeeded and world.loop.time() < deadline_s:
                    with suppress(KafkaError):
                        succeeded = await attempt(admin)
                    await asyncio.sleep(0.3)

        await self._watch(process, run())
        return succeeded

    def _new_member(self, slot, process):
        worker = Worker(
            self._world, process, self.plan, self._model, self._random.randrange(1 << 30), self._strikes.on_step
        )
        worker.is_diligent = lambda: self._is_finishing
        return worker
