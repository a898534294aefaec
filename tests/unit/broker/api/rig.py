"""Test doubles for a broker's APIs: real partitions on real logs, a manual clock and a scripted controller."""

import asyncio
from collections.abc import Callable, Coroutine, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple, TypeVar, cast

from broker.api.transactions.init_producer_id import ProducerIdsApi
from broker.coordinator.effects import Waiter
from broker.coordinator.transactions.txn_verifier import TransactionalProducer
from broker.log.append.validator import AppendOrigin
from broker.log.config import LogConfig
from broker.log.deletion.policy import scratch_policy
from broker.log.files import FileCache
from broker.log.partition_log import AppendInfo
from broker.log.read.reader import LogSlice
from broker.metadata.producer_ids import ProducerIds
from broker.quotas.client_quotas import ClientQuotas
from broker.replication import copied_logs
from broker.replication.config import ReplicationConfig
from broker.replication.leadership import ACKS_ALL
from broker.replication.partition import Partition
from broker.replication.roles import LeaderRole
from broker.replication.topic_configs import TopicConfigs
from broker.requests.registry import ApiTable
from broker.requests.responses import ClientSoftware, DeferredResponse, RequestContext
from cluster.config.properties import BrokerProperties
from cluster.errors import ErrorCode, KafkaError
from cluster.host.disk import HostDisk
from cluster.ids import Endpoint, TopicPartition, Uuid
from cluster.metadata.commands import CommandOf
from cluster.metadata.image import BrokerImage, MetadataImage, PartitionImage, TopicImage
from cluster.metadata.messages import StatusResponse
from cluster.metadata.records import Listener, ResourceType
from cluster.metadata.releases import V0_3
from cluster.metadata.results import CommandResult
from cluster.net.certificates import read_stores
from cluster.records.record import NewRecord, build_batch
from cluster.seams import Task
from cluster.wire.schema import Request, Response
from tests.fakes.clocks import WALL_MS, ManualClock
from tests.unit.broker import unprotected
from tests.unit.broker.log.logs import create_log

ResultT = TypeVar("ResultT")

BROKER_ID = 1
CLUSTER_ID = "abcdefghijklmnopqrstuv"


class LoopSpawner:
    """Spawns tasks on the running loop. `join` re-raises their exceptions."""

    def __init__(self) -> None:
        self.tasks: list[asyncio.Task[None]] = []

    def spawn(self, coroutine: Coroutine[Any, Any, None], name: str) -> Task:
        task = asyncio.get_running_loop().create_task(coroutine, name=name)
        self.tasks.append(task)
        return task

    async def cancel_all(self) -> None:
        for task in self.tasks:
            task.cancel()
        await asyncio.gather(*self.tasks, return_exceptions=True)

    async def join(self) -> None:
        await asyncio.gather(*self.tasks)


class Nobody:
    """A transaction coordinator that owns no partitions."""

    partitions = ()

    def submit(self, key: str, event: object, waiter: Waiter) -> None:
        waiter.fail(ErrorCode.NOT_COORDINATOR)

    def query(self, key: str, query: object, waiter: Waiter) -> None:
        waiter.fail(ErrorCode.NOT_COORDINATOR)

    def query_partition(self, partition: int, query: object, waiter: Waiter) -> None:
        raise AssertionError("there is none")


class Replicas:
    """The replicas of one broker: the partitions in `image` that have a local log."""

    def __init__(self, directory: Path, controller: "ScriptedController") -> None:
        self._disk = HostDisk(str(directory))
        self._files = FileCache(self._disk, scratch_policy())
        self._controller = controller
        self.found: dict[tuple[str, int], Partition] = {}
        self.storage_errors: list[OSError] = []

    @property
    def disk(self) -> HostDisk:
        return self._disk

    def add(self, topic: str, number: int, config: LogConfig | None = None, *, min_isr: int = 1) -> Partition:
        """Add a replica with the role that the metadata image gives it."""
        image = self._controller.image.topic(topic)
        assert image is not None
        log = create_log(self._files, TopicPartition(topic, number), image.topic_id, config or LogConfig())
        partition = unprotected.partition(
            topic=topic,
            topic_id=image.topic_id,
            partition=number,
            broker_id=BROKER_ID,
            log=log,
            config=ReplicationConfig(min_insync_replicas=min_isr, group_commit=False, replica_lag_time_max_ms=1000),
        )
        partition.on_image(image.partitions[number], 0)
        self.found[topic, number] = partition
        return partition

    def partition(self, topic: str, number: int) -> Partition:
        found = self.found.get((topic, number))
        if found is None:
            image = self._controller.image.topic(topic)
            known = image is not None and 0 <= number < len(image.partitions)
            raise KafkaError(
                ErrorCode.NOT_LEADER_OR_FOLLOWER if known else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "not here"
            )
        return found

    def partition_by_id(self, topic_id: Uuid, number: int) -> Partition:
        topic = self._controller.image.topics.get(topic_id)
        if topic is None:
            raise KafkaError(ErrorCode.UNKNOWN_TOPIC_ID, "no such id")
        return self.partition(topic.name, number)

    def append(
        self,
        partition: Partition,
        records: bytearray | memoryview,
        acks: int,
        wall_ms: int,
        *,
        transaction_verified: bool = False,
        origin: AppendOrigin = AppendOrigin.CLIENT,
    ) -> AppendInfo:
        return partition.leading().append(
            records, acks, wall_ms, transaction_verified=transaction_verified, origin=origin
        )

    def append_as_coordinator(self, partition: Partition, batches: bytearray | memoryview, wall_ms: int) -> AppendInfo:
        return partition.leading().append(batches, ACKS_ALL, wall_ms, origin=AppendOrigin.COORDINATOR)

    def follow_log_start(self, partition: Partition, offset: int) -> None:
        copied_logs.follow_log_start(partition, offset)

    def append_restored(self, partition, batches, previous_end_offset, log_start_offset):
        return copied_logs.append_restored(partition, batches, previous_end_offset, log_start_offset)

    def read(
        self, partition: Partition, offset: int, max_bytes: int, limit_offset: int, *, min_one_batch: bool
    ) -> LogSlice:
        return partition.log.read(offset, max_bytes, limit_offset, min_one_batch=min_one_batch)

    def set_aside_bytes(self) -> int:
        return 0

    def offline_problem(self) -> str:
        return ""

    def partitions(self) -> Iterator[Partition]:
        yield from self.found.values()

    is_disk_full = False

    def on_storage_error(self, error: OSError) -> None:
        self.storage_errors.append(error)


class VerificationParams(NamedTuple):
    """A verification request to the transaction coordinator."""

    producer: TransactionalProducer
    partition: TopicPartition
    join: bool
    done: Callable[[ErrorCode], None]


class FakeTxnVerifier:
    """Collects verification requests, which the test completes with `answer`."""

    def __init__(self) -> None:
        self.pending: list[VerificationParams] = []

    def verify(
        self,
        producer: TransactionalProducer,
        partition: TopicPartition,
        *,
        join: bool,
        done: Callable[[ErrorCode], None],
    ) -> None:
        self.pending.append(VerificationParams(producer, partition, join, done))

    def answer(self, code: ErrorCode = ErrorCode.NONE) -> VerificationParams:
        """Complete the oldest verification request with `code`."""
        query = self.pending.pop(0)
        query.done(code)
        return query


class ScriptedController:
    """A controller that records commands and returns the scripted results in order."""

    def __init__(self, image: MetadataImage) -> None:
        self.image = image
        self.broker_epoch = 7
        self.script: list[CommandResult | KafkaError] = []
        self.commands: list[CommandOf[Any]] = []
        self.timeouts: list[int] = []
        self.voter_changes = []
        self.addresses = {1: Endpoint("controller-1", 9093), 2: Endpoint("controller-2", 9093)}
        #: The status of the active controller, or None if there is no active controller.
        self.status: StatusResponse | None = None
        #: Called with each command before its result is returned, so that a test can apply the command's effect.
        self.on_command: Callable[[CommandOf[Any]], None] = lambda command: None

    async def submit(self, command: CommandOf[ResultT], timeout_ms: int, *, wait_applied: bool = False) -> ResultT:
        assert wait_applied, "clients hear of an outcome when every broker acts upon it"
        self.commands.append(command)
        self.timeouts.append(timeout_ms)
        await asyncio.sleep(0)
        self.on_command(command)
        response = self.script.pop(0)
        if isinstance(response, KafkaError):
            raise response
        return cast(ResultT, response)

    async def quorum_status(self, timeout_ms: int) -> StatusResponse:
        await asyncio.sleep(0)
        if self.status is None:
            raise KafkaError(ErrorCode.REQUEST_TIMED_OUT, "no controller is active")
        return self.status

    async def change_voters(self, request, timeout_ms):
        self.voter_changes.append(request)
        if self.script:
            raise self.script.pop(0)

    def refuse(self, code: ErrorCode, message: str = "no") -> None:
        self.script.append(KafkaError(code, message))


def broker_image(
    broker_id: int, *, fenced: bool = False, listeners: Sequence[str] = ("PLAINTEXT",), rack: str | None = None
) -> BrokerImage:
    """Return the image of a broker. Broker n listens on host-n, with one port per listener."""
    return BrokerImage(
        broker_id=broker_id,
        incarnation_id=Uuid(bytes([broker_id]) * 16),
        broker_epoch=broker_id * 10,
        listeners=tuple(
            Listener(name=name, host=f"host-{broker_id}", port=9092 + at) for at, name in enumerate(listeners)
        ),
        node_endpoint=Endpoint(f"host-{broker_id}", 1),
        rack=rack,
        feature_level_max=V0_3.level,
        fenced=fenced,
        in_controlled_shutdown=False,
    )


def topic_id(name: str) -> Uuid:
    return Uuid(name.encode().ljust(16, b"\1")[:16])


def partition_image(
    leader: int = BROKER_ID,
    *,
    replicas: tuple[int, ...] = (1, 2, 3),
    isr: tuple[int, ...] | None = None,
    epoch: int = 5,
) -> PartitionImage:
    return PartitionImage(
        replicas=replicas,
        isr=replicas if isr is None else isr,
        leader=leader,
        leader_epoch=epoch,
        partition_epoch=0,
    )


def cluster_image(
    topics: Mapping[str, Sequence[PartitionImage]] | None = None,
    *,
    brokers: Sequence[BrokerImage] | None = None,
    topic_configs: Mapping[str, Mapping[str, str]] | None = None,
    broker_configs: Mapping[str, Mapping[str, str]] | None = None,
    mirrors: Mapping[str, Mapping[str, str]] | None = None,
    offset: int = 1,
) -> MetadataImage:
    """Return a metadata image, by default with three brokers."""
    if brokers is None:
        brokers = [broker_image(broker_id) for broker_id in (1, 2, 3)]
    topics = topics or {}
    configs = {(ResourceType.TOPIC, name): values for name, values in (topic_configs or {}).items()}
    configs |= {(ResourceType.BROKER, name): values for name, values in (broker_configs or {}).items()}
    return MetadataImage(
        offset=offset,
        cluster_id=CLUSTER_ID,
        brokers={broker.broker_id: broker for broker in brokers},
        topics={
            topic_id(name): TopicImage(topic_id=topic_id(name), name=name, partitions=tuple(partitions))
            for name, partitions in topics.items()
        },
        topic_ids={name: topic_id(name) for name in topics},
        configs=configs,
        mirrors=mirrors or {},
    )


class Broker:
    """A broker built from these test doubles. `ask` dispatches a request as a connection does, without encoding it."""

    def __init__(self, directory: Path, image: MetadataImage | None = None, settings: Mapping[str, str] | None = None):
        self.clock = ManualClock()
        self.spawner = LoopSpawner()
        self.unsent_bytes = 0
        self.is_disk_hung = False
        self.txn_verifier = FakeTxnVerifier()
        self.client_quotas = ClientQuotas()
        self.controller = ScriptedController(cluster_image() if image is None else image)
        self.replicas = Replicas(directory, self.controller)
        self.client_id, self.software = "test", ClientSoftware()
        self.software.identify("blumfeld-python")
        properties = BrokerProperties.of(settings or {})
        self.table: ApiTable = unprotected.apis(
            broker_id=BROKER_ID,
            replicas=self.replicas,
            controller=self.controller,
            properties=properties,
            topic_configs=TopicConfigs(properties, BROKER_ID),
            log_dir="/data",
            disk=self.replicas.disk,
            clock=self.clock,
            spawner=self.spawner,
            unsent_bytes=lambda: self.unsent_bytes,
            extra_handlers=(ProducerIdsApi(producer_ids=self.producer_ids(), transactions=Nobody()),),
            txn_verifier=self.txn_verifier,
            client_quotas=self.client_quotas,
            read_stores=lambda stores: asyncio.to_thread(read_stores, stores),
            is_disk_hung=lambda: self.is_disk_hung,
        )

    def producer_ids(self) -> ProducerIds:
        return ProducerIds(broker_id=BROKER_ID, controller=self.controller, spawner=self.spawner)

    def call(self, request: Request[Any], version: int, *, listener: str = "PLAINTEXT") -> Any:
        """Call the request's handler and return its raw result."""
        route = self.table[request.api.key]
        assert version in route.versions
        return route.handle(
            request, RequestContext(version, self.client_id, listener, "10.0.0.9:5000", software=self.software)
        )

    def ask(self, request: Request[Any], version: int, *, listener: str = "PLAINTEXT") -> Any:
        """Return the response of a handler that responds immediately."""
        response = self.call(request, version, listener=listener)
        assert isinstance(response, Response)
        return response

    def ask_later(self, request: Request[Any], version: int, *, listener: str = "PLAINTEXT") -> "Awaited":
        """Return the pending result of a handler that defers its response."""
        response = self.call(request, version, listener=listener)
        assert isinstance(response, DeferredResponse)
        return Awaited(response)

    async def await_answer(self, request: Request[Any], version: int, *, listener: str = "PLAINTEXT") -> Any:
        """Await and return the response of an asynchronous handler."""
        response = await self.call(request, version, listener=listener)
        assert isinstance(response, Response)
        return response


class Awaited:
    """Receives a deferred response."""

    def __init__(self, later: DeferredResponse[Any]) -> None:
        self.later = later
        self.responses: list[Any] = []
        later.deliver_to(self.responses.append)

    @property
    def response(self) -> Any:
        (response,) = self.responses
        return response


def batch(*values: str, **settings: Any) -> bytearray:
    """Return a record batch as a producer sends it."""
    return build_batch([NewRecord(None, value.encode(), WALL_MS) for value in values], **settings)


def commit(partition: Partition, *, behind: int = 0) -> None:
    """Advance every follower to `behind` records before the leader's log end offset."""
    role = partition.role
    assert isinstance(role, LeaderRole)
    for follower in tuple(role.followers):
        partition.leading().on_follower_end_offset(follower, follower * 10, partition.log.log_end_offset - behind, 0)


async def turn() -> None:
    """Run one iteration of the event loop."""
    await asyncio.sleep(0)
