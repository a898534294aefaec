"""The clients and the operator of topics that remove records: by compaction, retention, DeleteRecords and giving up.

The replication invariants compare logs byte for byte, so they leave out these topics, and the internal ones, which are
compacted beside them. `stored_model.py` judges what readers get. F2: after the faults, every replica becomes whole.
"""

import asyncio
from contextlib import suppress
from itertools import count

from broker.maintenance.repair.loop import UNUSABLE_COPY
from client.errors import ClientError
from cluster.errors import ErrorCode
from cluster.ids import Endpoint
from cluster.metadata.topic_names import INTERNAL_TOPICS
from cluster.records.batch import iterate_batches
from cluster.records.record import NewRecord, build_batch
from cluster.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from cluster.wire.messages.groups import FindCoordinatorRequest
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from cluster.wire.messages.topics import (
    DAMAGED_RECORDS,
    CreatableTopicConfig,
    CreateTopicsRequest,
    DeleteRecordsPartition,
    DeleteRecordsRequest,
    DeleteRecordsTopic,
)
from cluster.wire.messages.transactions import EndTxnRequest, InitProducerIdRequest
from tests.sim.coordinators.copiers import committed_records
from tests.sim.injection.file_faults import exposed_partitions, is_whole, logs_of
from tests.sim.scenario import TopicPlan
from tests.sim.simulator.clients import NAMES_ONLY, creatable
from tests.sim.simulator.loop import Violation
from tests.sim.simulator.world import CLIENT_PORT
from tests.sim.storage.stored_model import Outcome, StoredModel
from tests.sim.tiering.tiering import remote_records

_PAUSE_S = (0.05, 0.4)


class StoredTopics:
    """Does nothing unless the scenario has such topics."""

    def __init__(self, world, workload):
        self._world = world
        self._workload = workload
        self._observer = world.observer
        self._models = [StoredModel(plan) for plan in world.scenario.stored]
        self._clients = []
        self._operators = []
        if self._models:
            self._observer.lossy_topics.update(INTERNAL_TOPICS, (plan.name for plan in world.scenario.stored))

    def start(self, injector):
        self.start_clients()
        self._operators = [self._act(self._give_up, model, injector.files) for model in self._models]

    def start_clients(self):
        for model in self._models:
            work = [_write, self._read, *[_write_transactions] * model.plan.transactional_producers]
            work += [_delete_records] * model.plan.deletes_records
            self._clients += [self._act(each, model) for each in work]

    def calm(self):
        for task in self._clients:
            task.cancel()

    async def finish(self, timeout_s):
        """Raises Violation."""
        if not await self._world.wait_for(lambda: not self._check_replicas(), timeout_s, 0.5):
            raise Violation(f"F2: {timeout_s} s after all faults, {self._check_replicas()}")
        for task in self._operators:
            task.cancel()

    def _act(self, work, model, *arguments):
        client, process = self._workload.client()
        return self._world.act(work(client, model, *arguments), model.plan.name, process)

    def _check_replicas(self):
        """Judge the records of all replicas, or return why that is not possible yet."""
        models = {model.partition: model for model in self._models}
        logs = {name: logs_of(self._world, name) for name in exposed_partitions(self._world)}
        for name, replicas in logs.items():
            for node, log in replicas.items():
                if not is_whole(self._world, node, name):
                    return f"{name} is not whole on broker {node}: {log and log.damage()}"
        for name, replicas in logs.items():
            ends = {(log.last_stable_offset(log.high_watermark), log.log_end_offset) for log in replicas.values()}
            if name in models and len({offset for pair in ends for offset in pair}) > 1:
                return f"the last stable offsets and ends of {name} are {sorted(ends)}"
            try:
                found = {node: (log.log_start_offset, _records_in(log)) for node, log in replicas.items()}
            except OSError as error:
                return f"a replica cannot be read: {error}"
            if name in models:
                try:
                    found = {node: self._with_remote(name, *each) for node, each in found.items()}
                except KeyError as error:
                    return f"the store lacks the object {error}"
                models[name].check_replicas(found)
        return ""

    def _with_remote(self, name, local_start_offset, records):
        remote = self._observer.image.topic(name.topic).partitions[0].remote
        if remote is None or remote.is_empty:
            return local_start_offset, records
        local = [record for record in records if record.offset >= remote.start_offset]
        return remote.start_offset, remote_records(self._world.store, remote, local_start_offset) + local

    async def _read(self, client, model):
        """Read the topic from its start again and again."""
        offset = 0
        while True:
            await asyncio.sleep(client.random.uniform(*_PAUSE_S))
            start_offset = self._observe_logs(model)
            size = client.random.choice((1, 2000, 2000))
            wanted = FetchPartition(partition=0, fetch_offset=offset, partition_max_bytes=size)
            topics = (FetchTopic(topic=model.plan.name, partitions=(wanted,)),)
            request = FetchRequest(isolation_level=1, topics=topics, max_wait_ms=offset % 2 * model.plan.is_tiered)
            try:
                found = await _ask_leader(client, model, request, lambda each: each.responses[0].partitions[0])
            except ClientError:
                offset = start_offset
                continue
            data = bytes(found.records or b"")
            next_offset = max((header.next_offset for _, header in iterate_batches(data)), default=offset)
            records = list(committed_records(data, found.aborted_transactions or (), offset))
            model.check_start("a leader", found.log_start_offset)
            model.check_read("a leader", records, offset, next_offset)
            logs = logs_of(self._world, model.partition).values()
            if data and model.plan.is_tiered and all(log and offset < log.log_start_offset for log in logs):
                self._observer.count("reads from the store")
            offset = next_offset if data else found.log_start_offset

    def _observe_logs(self, model):
        """Note what the replicas have removed, and return their highest log start offset."""
        logs = logs_of(self._world, model.partition).values()
        entries = [log and log.listing.catalog.stored.logs.get(log.directory) for log in logs]
        starts = [entry.start_offset if entry else 0 for entry in entries] or [0]
        if model.plan.is_tiered:
            starts = [self._remote_start(node, model.partition) for node in self._world.machines]
        model.deleted_until = max(model.deleted_until, min(starts))
        if max(starts) > model.deletable_until:
            self._observer.count("reads after retention")
        if any(entry and entry.purge.offset for entry in entries):
            self._observer.count("reads after a purge")
        return max(starts)

    def _remote_start(self, node, name):
        broker = self._observer.brokers.get(node)
        topic = broker and broker.server.image.topic(name.topic)
        return remote.start_offset if topic and (remote := topic.partitions[0].remote) else 0

    async def _give_up(self, client, model, files):
        """Give up what a broker reports as lost or advises to force, but only after a fault that has left no copy."""
        while True:
            await asyncio.sleep(client.random.uniform(0.2, 1.5))
            lost = [
                (node, each)
                for node, broker in self._observer.brokers.items()
                if broker.server._maintenance is not None and model.partition in files.without_copy
                for each in broker.server._maintenance.repair.damaged_ranges()
                if each.partition == model.partition
                and (each.is_lost or _advises_force(broker.server._maintenance.repair, each))
            ]
            if lost:
                node, (_, first, end, _) = client.random.choice(lost)
                model.given_up.add(range(first, end))
                request = _deletion(model, DAMAGED_RECORDS, first_damaged_offset=first, last_damaged_offset=end - 1)
                with suppress(ClientError):
                    connection = await client.connection(Endpoint(f"node-{node}", CLIENT_PORT))
                    _checked((await connection.call(request)).topics[0].partitions[0])
                    self._observer.count("offsets given up")


def _advises_force(repair, damaged):
    return any(case.advice == UNUSABLE_COPY and damaged in case.without_copy for case in repair._cases.values())


async def _create(client, plan):
    wanted = creatable(
        TopicPlan(
            name=plan.name,
            partitions=1,
            replication_factor=3,
            min_insync_replicas=2,
            group_commit=True,
            segment_bytes=1024,
        )
    )
    compact = "compact,delete" if plan.has_retention or plan.deletes_records else "compact"
    configs = {
        "cleanup.policy": compact if plan.is_compacted else "delete",
        "min.cleanable.dirty.ratio": "0.1",
        "delete.retention.ms": "300",
        "retention.bytes": "4096" if plan.has_retention else "-1",
        "file.delete.delay.ms": client.random.choice(("0", "3000")),
    }
    if plan.is_tiered:
        limit, value = client.random.choice((("ms", "0"), ("ms", "1500"), ("bytes", "0"), ("bytes", "2048")))
        configs |= {"remote.storage.enable": "true", f"local.retention.{limit}": value}
    wanted.configs = (*wanted.configs, *(CreatableTopicConfig(name=k, value=v) for k, v in configs.items()))
    while client.world.observer.image.topic(plan.name) is None:
        with suppress(ClientError):
            await client.ask_anybody(CreateTopicsRequest(topics=(wanted,), timeout_ms=2000))
        await client.pause()


def _changes(client):
    """Yield keys with values. A key is updated a few times, and is then left alone or deleted."""
    keys = {}
    for number in count():
        slot, dice = client.random.randrange(4), client.random.random()
        if slot in keys and dice < 0.3:
            yield keys.pop(slot), None
            continue
        if slot not in keys or dice < 0.45:
            keys[slot] = f"{client.name} {number}".encode()
        yield keys[slot], b"%060d" % number


async def _write(client, model):
    await _create(client, model.plan)
    changes = _changes(client)
    while True:
        outcome = Outcome(is_transaction=False, may_be_committed=True)
        with suppress(ClientError):
            await _produce(client, model, changes, outcome)
            outcome.is_committed = True


async def _write_transactions(client, model):
    changes, earlier = _changes(client), []
    while True:
        await asyncio.sleep(client.random.uniform(*_PAUSE_S))
        with suppress(ClientError):
            connection = await client.any_connection()
            found = _checked(await connection.call(FindCoordinatorRequest(key=client.name, key_type=1), version_max=3))
            coordinator = await client.connection(Endpoint(found.host, found.port))
            request = InitProducerIdRequest(transactional_id=client.name, transaction_timeout_ms=3000)
            response = _checked(await coordinator.call(request))
            while True:
                producer = {"producer_id": response.producer_id, "producer_epoch": response.producer_epoch}
                outcome, sequence = Outcome(is_transaction=True), 0
                for _ in range(client.random.choice((1, 2, 4))):
                    writes = await _produce(client, model, changes, outcome, base_sequence=sequence, **producer)
                    sequence += len(writes)
                    while earlier:
                        earlier.pop().end_offset = writes[0].offset
                earlier.append(outcome)
                commits = outcome.may_be_committed = client.random.random() < 0.6
                request = EndTxnRequest(transactional_id=client.name, committed=commits, **producer)
                response = _checked(await coordinator.call(request))
                outcome.is_committed = commits
                client.world.observer.count("stored transactions")


async def _produce(client, model, changes, outcome, **producer):
    await asyncio.sleep(client.random.uniform(*_PAUSE_S))
    writes = [model.begin(*next(changes), outcome) for _ in range(client.random.randint(1, 3))]
    records = [NewRecord(each.key, each.value, client.clock.wall_ms()) for each in writes]
    data = PartitionProduceData(index=0, records=build_batch(records, transactional=bool(producer), **producer))
    request = ProduceRequest(
        transactional_id=client.name if producer else None,
        acks=-1,
        timeout_ms=1000,
        topic_data=(TopicProduceData(name=model.plan.name, partition_data=(data,)),),
    )
    result = await _ask_leader(client, model, request, lambda each: each.responses[0].partition_responses[0])
    for offset, written in enumerate(writes, result.base_offset):
        model.place("an acknowledgement", written, offset)
    return writes


async def _delete_records(client, model):
    while True:
        await asyncio.sleep(client.random.uniform(1.0, 6.0))
        offset = int((max(model.at, default=-1) + 1) * min(client.random.uniform(0.1, 1.1), 1))
        model.deletable_until = max(model.deletable_until, offset)
        with suppress(ClientError):
            await _ask_leader(client, model, _deletion(model, offset), lambda each: each.topics[0].partitions[0])
            client.world.observer.count("records deleted")


def _deletion(model, offset, **damaged):
    partitions = (DeleteRecordsPartition(partition_index=0, offset=offset, **damaged),)
    return DeleteRecordsRequest(topics=(DeleteRecordsTopic(name=model.plan.name, partitions=partitions),))


async def _ask_leader(client, model, request, partition_of):
    try:
        connection, _ = await client.leader(model.partition)
        return _checked(partition_of(await connection.call(request, version_max=NAMES_ONLY)))
    except ClientError:
        client.forget_leader(model.partition)
        raise


def _checked(result):
    if result.error_code != ErrorCode.NONE:
        raise ClientError(ErrorCode(result.error_code), "the request was refused")
    return result


def _records_in(log):
    records, offset = [], log.log_start_offset
    while (piece := log.read(offset, 1 << 20)).data:
        records += committed_records(bytes(piece.data), log.aborted_transactions(offset, piece.next_offset), offset)
        offset = piece.next_offset
    return records
