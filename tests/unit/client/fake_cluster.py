"""A cluster of fake brokers on loopback, with our own codec, in-memory logs and scripted faults.

Like a real broker, each fake handles the requests of a connection one at a time. With `script`, a test can replace the
response to the next request of an API, drop the request, or close the connection.
"""

import asyncio
import ssl
import sys
from collections import defaultdict, deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from types import TracebackType
from typing import Any, Self

from cluster.errors import ErrorCode
from cluster.ids import ZERO_UUID, Endpoint, TopicPartition, Uuid
from cluster.records.batch import checksum_matches, iterate_batches, parse_header, stamp
from cluster.records.record import decode_records
from cluster.wire.codec import records_view
from cluster.wire.headers import encode_response
from cluster.wire.messages import (
    acls,
    cluster_admin,
    configs,
    features,
    fetch,
    groups,
    list_offsets,
    log_dirs,
    metadata,
    offsets,
    produce,
    quorum,
    quotas,
    scram,
    topics,
    transactions,
)
from cluster.wire.messages.api_versions import (
    API_VERSIONS,
    ApiVersion,
    ApiVersionsResponse,
    FinalizedFeatureKey,
    SupportedFeatureKey,
)
from cluster.wire.messages.sasl import SASL_AUTHENTICATE, SASL_HANDSHAKE, SaslHandshakeResponse
from cluster.wire.registry import APIS
from cluster.wire.requests import decode_request, decode_request_header
from cluster.wire.schema import Api, Request, Response
from tests.sim.simulator.host import SimRng
from tests.unit.client.fake_groups import FakeGroups
from tests.unit.client.fake_logins import FakeLogin, FakeLogins
from tests.unit.client.fake_rights import FakeRights
from tests.unit.client.fake_transactions import FakeTransactions

SERVED: tuple[Api, ...] = (
    produce.PRODUCE,
    fetch.FETCH,
    list_offsets.LIST_OFFSETS,
    metadata.METADATA,
    API_VERSIONS,
    cluster_admin.DESCRIBE_CLUSTER,
    cluster_admin.UNREGISTER_BROKER,
    cluster_admin.ALTER_PARTITION_REASSIGNMENTS,
    cluster_admin.LIST_PARTITION_REASSIGNMENTS,
    log_dirs.DESCRIBE_LOG_DIRS,
    quorum.DESCRIBE_QUORUM,
    topics.CREATE_TOPICS,
    topics.DELETE_TOPICS,
    topics.DELETE_RECORDS,
    topics.CREATE_PARTITIONS,
    transactions.INIT_PRODUCER_ID,
    transactions.ADD_PARTITIONS_TO_TXN,
    transactions.ADD_OFFSETS_TO_TXN,
    transactions.TXN_OFFSET_COMMIT,
    transactions.END_TXN,
    transactions.LIST_TRANSACTIONS,
    transactions.DESCRIBE_TRANSACTIONS,
    transactions.DESCRIBE_PRODUCERS,
    transactions.WRITE_TXN_MARKERS,
    configs.DESCRIBE_CONFIGS,
    configs.INCREMENTAL_ALTER_CONFIGS,
    groups.FIND_COORDINATOR,
    groups.JOIN_GROUP,
    groups.SYNC_GROUP,
    groups.HEARTBEAT,
    groups.LEAVE_GROUP,
    groups.LIST_GROUPS,
    groups.DESCRIBE_GROUPS,
    groups.DELETE_GROUPS,
    offsets.OFFSET_COMMIT,
    offsets.OFFSET_FETCH,
    features.UPDATE_FEATURES,
    SASL_HANDSHAKE,
    SASL_AUTHENTICATE,
    acls.DESCRIBE_ACLS,
    acls.CREATE_ACLS,
    acls.DELETE_ACLS,
    scram.DESCRIBE_USER_SCRAM_CREDENTIALS,
    scram.ALTER_USER_SCRAM_CREDENTIALS,
    quotas.DESCRIBE_CLIENT_QUOTAS,
    quotas.ALTER_CLIENT_QUOTAS,
)


#: A larger size prefix means that the client is using another protocol.
_REQUEST_SIZE_MAX = 100 * 2**20


class InjectedFault(Enum):
    """A fault that replaces the response to a request."""

    SILENCE = auto()
    CLOSE = auto()
    #: Execute the request, then close the connection without responding.
    CLOSE_AFTER = auto()


Answer = Callable[["FakeBroker", Any], Response]


@dataclass
class FakeLog:
    """The log of one partition, stored as whole batches with offsets assigned."""

    leader: int
    leader_epoch: int = 0
    start: int = 0
    end: int = 0
    batches: list[bytearray] = field(default_factory=list)
    aborted: list[tuple[int, int]] = field(default_factory=list)
    #: The next expected sequence number, by (producer id, epoch).
    sequences: dict[tuple[int, int], int] = field(default_factory=dict)
    duplicates: dict[tuple[int, int, int, int], int] = field(default_factory=dict)
    #: The end offset of each truncated leader epoch.
    diverged: dict[int, int] = field(default_factory=dict)
    last_stable: int | None = None

    def append(self, batch: bytearray) -> int:
        """Append the batch and return its base offset, or a negated error code."""
        header = parse_header(batch)
        if not checksum_matches(batch, header):
            return -ErrorCode.CORRUPT_MESSAGE
        if header.producer_id >= 0:
            producer = (header.producer_id, header.producer_epoch)
            known = self.duplicates.get((*producer, header.base_sequence, header.record_count))
            if known is not None:
                return known
            if self.sequences.get(producer, 0) != header.base_sequence:
                return -ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
            self.sequences[producer] = header.base_sequence + header.record_count
            self.duplicates[(*producer, header.base_sequence, header.record_count)] = self.end
        base = self.end
        stamp(batch, base, self.leader_epoch)
        self.batches.append(batch)
        self.end += header.last_offset_delta + 1
        return base

    def records(self) -> list[tuple[bytes | None, bytes | None]]:
        return [
            (record.key, record.value)
            for batch in self.batches
            for record in decode_records(batch, parse_header(batch))
        ]

    def read(self, offset: int, end: int | None = None) -> bytes:
        offsets = range(offset, sys.maxsize if end is None else end)
        return b"".join(batch for batch in self.batches if parse_header(batch).last_offset in offsets)


@dataclass
class FakeTopic:
    name: str
    topic_id: Uuid
    logs: list[FakeLog]
    configs: dict[str, str] = field(default_factory=dict)
    replication_factor: int = 1
    is_internal: bool = False


class FakeCluster:
    """`async with FakeCluster(3) as fake`. Brokers are numbered from 1; broker 1 is the controller."""

    def __init__(
        self,
        brokers: int = 1,
        versions: Mapping[Api, range] | None = None,
        *,
        tls: ssl.SSLContext | None = None,
        logins: FakeLogins | None = None,
    ) -> None:
        self.cluster_id = "fake"
        #: For clients in virtual time, so that their jitter is the same in each run.
        self.rng = SimRng(0)
        self.tls = tls
        self.logins = logins
        # Its commits have topic names, as those of Apache Kafka 4.0.
        self.versions = {api: api.versions for api in SERVED} | {offsets.OFFSET_COMMIT: range(1, 10)}
        self.versions |= dict(versions or {})
        self.acquires_parts_of_batches = False
        self.brokers = {node_id: FakeBroker(node_id, self) for node_id in range(1, brokers + 1)}
        self.topics: dict[str, FakeTopic] = {}
        self.groups = FakeGroups(lambda: (self.brokers[1].endpoint.host, self.brokers[1].endpoint.port))
        self.rights = FakeRights()
        #: Transaction state. Broker 1 is also the transaction coordinator.
        self.transactions = FakeTransactions()
        self.auto_create = False
        self.num_partitions = 1
        #: The configs that CreateTopics reports for a topic that does not set them.
        self.topic_defaults = {"min.insync.replicas": "1"}
        #: The ConfigSource of `topic_defaults`.
        self.defaults_source = 5
        #: None if the brokers' files lack default.replication.factor.
        self.replication_factor = None
        #: Brokers that DescribeCluster reports as fenced. Metadata still lists them, as in a real cluster.
        self.fenced: set[int] = set()
        #: Milliseconds since each controller last responded, by id. The first entry is the active controller.
        self.controllers = dict.fromkeys(self.brokers, 0)
        #: (node id, request), in the order of arrival.
        self.requests: list[tuple[int, Request[Any]]] = []
        self.scripts: dict[Api, deque[Answer | InjectedFault]] = defaultdict(deque)
        self.appended = asyncio.Event()
        self.next_producer_id = 1000

    async def __aenter__(self) -> Self:
        for broker in self.brokers.values():
            await broker.start()
        return self

    async def __aexit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        for broker in self.brokers.values():
            await broker.stop()

    @property
    def bootstrap_servers(self) -> str:
        return ",".join(str(broker.endpoint) for broker in self.brokers.values())

    def add_topic(self, name: str, partitions: int = 1, *, leader: int | None = None, rf: int = 1) -> FakeTopic:
        ids = sorted(self.brokers)
        self.topics[name] = FakeTopic(
            name,
            Uuid((len(self.topics) + 1).to_bytes(16, "big")),
            [FakeLog(leader or ids[number % len(ids)]) for number in range(partitions)],
            replication_factor=rf,
        )
        return self.topics[name]

    def script(self, api: Api, *steps: Answer | InjectedFault) -> None:
        """Queue one step for each of the next requests of `api`. Later requests get the normal response."""
        self.scripts[api].extend(steps)

    def requests_of(self, api: Api) -> list[Any]:
        """Return the requests of `api` received so far."""
        return [request for _, request in self.requests if request.api is api]

    def topic_of(self, name: str, topic_id: Uuid) -> FakeTopic | None:
        if topic_id != ZERO_UUID:
            return next((topic for topic in self.topics.values() if topic.topic_id == topic_id), None)
        return self.topics.get(name)


class FakeBroker:
    def __init__(self, node_id: int, cluster: FakeCluster) -> None:
        self.node_id = node_id
        self.cluster = cluster
        self.endpoint = Endpoint("127.0.0.1", 0)
        self.connections = 0
        #: If true, the broker accepts connections but never responds.
        self.is_paused = False
        #: The SASL state of each connection, if the cluster requires authentication.
        self.logins: list[FakeLogin] = []
        self._server: asyncio.Server | None = None
        self._tasks: set[asyncio.Task[None]] = set()

    async def start(self) -> None:
        self._server = await asyncio.start_server(self._serve, "127.0.0.1", self.endpoint.port, ssl=self.cluster.tls)
        self.endpoint = Endpoint("127.0.0.1", self._server.sockets[0].getsockname()[1])

    async def stop(self) -> None:
        """Close the port and every connection, as a crash would."""
        assert self._server is not None
        self._server.close()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._tasks.add(task)
        self.connections += 1
        login = None
        if self.cluster.logins is not None:
            login = FakeLogin(self.cluster.logins)
            self.logins.append(login)
        try:
            while True:
                size = int.from_bytes(await reader.readexactly(4), "big")
                if size > _REQUEST_SIZE_MAX:
                    break
                if not await self._answer(await reader.readexactly(size), writer, login):
                    break
        except (asyncio.IncompleteReadError, ConnectionError, asyncio.CancelledError):
            pass
        finally:
            self._tasks.discard(task)
            writer.transport.abort()

    async def _answer(self, frame: bytes, writer: asyncio.StreamWriter, login: FakeLogin | None) -> bool:
        """Handle one request and return whether the connection stays open."""
        if self.is_paused:
            return True
        header = decode_request_header(frame)
        api = APIS[header.api_key]
        version = header.api_version
        if api is API_VERSIONS and version not in self.cluster.versions[api]:
            supported = self.cluster.versions[api]
            refusal = ApiVersionsResponse(
                error_code=ErrorCode.UNSUPPORTED_VERSION,
                api_keys=[ApiVersion(api_key=18, min_version=supported.start, max_version=supported.stop - 1)],
            )
            writer.writelines(encode_response(refusal, 0, header.correlation_id))
            return True
        assert version in self.cluster.versions[api], f"{api} v{version} was never offered"
        request: Request[Any] = decode_request(api.request, version, frame, header.body_offset)
        self.cluster.requests.append((self.node_id, request))
        scripts = self.cluster.scripts[api]
        step = scripts.popleft() if scripts else None
        if step is InjectedFault.CLOSE:
            return False
        if step is InjectedFault.SILENCE:
            return True
        if login is not None and not login.admits(api):
            return False
        if callable(step):
            response = step(self, request)
        elif login is not None and api in (SASL_HANDSHAKE, SASL_AUTHENTICATE):
            response = login.answer(request)
        else:
            others = {**self.cluster.groups.handlers, **self.cluster.rights.handlers}
            handler = _HANDLERS.get(api) or others[api]
            handled = handler(self, request)
            response = await handled if asyncio.iscoroutine(handled) else handled
        if step is InjectedFault.CLOSE_AFTER:
            return False
        if isinstance(request, produce.ProduceRequest) and request.acks == 0:
            return not any(each.error_code for topic in response.responses for each in topic.partition_responses)
        writer.writelines(encode_response(response, version, header.correlation_id))
        return True


def answer_versions(broker: FakeBroker, request: Any) -> Response:
    if request.cluster_id and (request.cluster_id, request.node_id) != (broker.cluster.cluster_id, broker.node_id):
        return ApiVersionsResponse(error_code=ErrorCode.REBOOTSTRAP_REQUIRED)
    return ApiVersionsResponse(
        api_keys=[
            ApiVersion(api_key=api.key, min_version=versions.start, max_version=versions.stop - 1)
            for api, versions in broker.cluster.versions.items()
            if versions
        ],
        supported_features=[
            SupportedFeatureKey(name="transaction.version", max_version=2),
            SupportedFeatureKey(name="metadata.version", min_version=21, max_version=21),
        ],
        acquires_parts_of_batches=broker.cluster.acquires_parts_of_batches,
        finalized_features_epoch=1,
        finalized_features=[
            FinalizedFeatureKey(
                name="transaction.version", max_version_level=broker.cluster.transactions.version, min_version_level=0
            )
        ],
    )


def answer_handshake(broker: FakeBroker, request: Any) -> Response:
    return SaslHandshakeResponse(error_code=ErrorCode.ILLEGAL_SASL_STATE)


def answer_metadata(broker: FakeBroker, request: metadata.MetadataRequest) -> metadata.MetadataResponse:
    cluster = broker.cluster
    names = sorted(cluster.topics) if request.topics is None else [topic.name or "" for topic in request.topics]
    if cluster.auto_create and request.allow_auto_topic_creation:
        for name in names:
            if name not in cluster.topics:
                cluster.add_topic(name)
    return metadata.MetadataResponse(
        brokers=[
            metadata.MetadataResponseBroker(node_id=node_id, host=peer.endpoint.host, port=peer.endpoint.port)
            for node_id, peer in cluster.brokers.items()
        ],
        cluster_id=cluster.cluster_id,
        controller_id=1,
        topics=[_topic_metadata(cluster, name) for name in names],
    )


def answer_describe_cluster(broker: FakeBroker, request: cluster_admin.DescribeClusterRequest) -> Response:
    fenced = broker.cluster.fenced
    brokers = [
        cluster_admin.DescribeClusterBroker(
            broker_id=node_id, host=peer.endpoint.host, port=peer.endpoint.port, is_fenced=node_id in fenced
        )
        for node_id, peer in broker.cluster.brokers.items()
        if request.include_fenced_brokers or node_id not in fenced
    ]
    return cluster_admin.DescribeClusterResponse(cluster_id=broker.cluster.cluster_id, controller_id=1, brokers=brokers)


def answer_describe_quorum(broker: FakeBroker, request: Any) -> Response:
    voters = [
        quorum.ReplicaState(
            replica_id=node_id,
            log_end_offset=5,
            last_fetch_timestamp=10**9 - silent_ms,
            last_caught_up_timestamp=10**9 - silent_ms,
        )
        for node_id, silent_ms in broker.cluster.controllers.items()
    ]
    log = quorum.QuorumPartitionDescription(leader_id=voters[0].replica_id, current_voters=voters)
    return quorum.DescribeQuorumResponse(topics=[quorum.QuorumTopicDescription(partitions=[log])])


def answer_log_dirs(broker: FakeBroker, request: Any) -> Response:
    return log_dirs.DescribeLogDirsResponse(
        results=[log_dirs.DescribeLogDirsResult(log_dir="/data", total_bytes=2**32, usable_bytes=2**31)]
    )


def answer_reassignments(broker: FakeBroker, request: cluster_admin.AlterPartitionReassignmentsRequest) -> Response:
    """Accept every reassignment without moving any replica."""
    return cluster_admin.AlterPartitionReassignmentsResponse(
        responses=[
            cluster_admin.ReassignableTopicResponse(
                name=topic.name,
                partitions=[
                    cluster_admin.ReassignablePartitionResponse(partition_index=each.partition_index)
                    for each in topic.partitions
                ],
            )
            for topic in request.topics
        ]
    )


def _topic_metadata(cluster: FakeCluster, name: str) -> metadata.MetadataResponseTopic:
    topic = cluster.topics.get(name)
    if topic is None:
        return metadata.MetadataResponseTopic(error_code=ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, name=name)
    ids = sorted(cluster.brokers)
    partitions = []
    for number, log in enumerate(topic.logs):
        replicas = [(number + step) % len(ids) + 1 for step in range(topic.replication_factor)]
        partitions.append(
            metadata.MetadataResponsePartition(
                error_code=ErrorCode.NONE if log.leader > 0 else ErrorCode.LEADER_NOT_AVAILABLE,
                partition_index=number,
                leader_id=log.leader,
                leader_epoch=log.leader_epoch,
                replica_nodes=replicas,
                isr_nodes=replicas,
            )
        )
    return metadata.MetadataResponseTopic(
        name=name, topic_id=topic.topic_id, is_internal=topic.is_internal, partitions=partitions
    )


def _log(broker: FakeBroker, topic: FakeTopic | None, number: int) -> FakeLog | ErrorCode:
    if topic is None or number >= len(topic.logs):
        return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    log = topic.logs[number]
    return log if log.leader == broker.node_id else ErrorCode.NOT_LEADER_OR_FOLLOWER


def answer_produce(broker: FakeBroker, request: produce.ProduceRequest) -> produce.ProduceResponse:
    responses = []
    for data in request.topic_data:
        topic = broker.cluster.topic_of(data.name, data.topic_id)
        replies = []
        for part in data.partition_data:
            response = produce.PartitionProduceResponse(index=part.index, base_offset=-1)
            log = _log(broker, topic, part.index)
            if isinstance(log, ErrorCode):
                response.error_code = log
            else:
                view = records_view(part.records)
                assert view is not None
                result = -_join(broker.cluster, request, TopicPartition(topic.name if topic else "", part.index), view)
                if result == 0:
                    result = log.append(bytearray(view))
                response.error_code, response.base_offset = (-result, -1) if result < 0 else (0, result)
            replies.append(response)
        responses.append(
            produce.TopicProduceResponse(name=data.name, topic_id=data.topic_id, partition_responses=replies)
        )
    broker.cluster.appended.set()
    broker.cluster.appended = asyncio.Event()
    return produce.ProduceResponse(responses=responses)


def _join(
    cluster: FakeCluster, request: produce.ProduceRequest, partition: TopicPartition, batch: memoryview
) -> ErrorCode:
    header = parse_header(batch)
    assert header.is_transactional == (request.transactional_id is not None)
    if request.transactional_id is None:
        return ErrorCode.NONE
    producer = (header.producer_id, header.producer_epoch)
    return cluster.transactions.produce(request.transactional_id, producer, partition)


async def answer_fetch(broker: FakeBroker, request: fetch.FetchRequest) -> fetch.FetchResponse:
    response, is_worth_it = _fetch_now(broker, request)
    if is_worth_it or request.max_wait_ms == 0:
        return response
    try:
        async with asyncio.timeout(request.max_wait_ms / 1000):
            await broker.cluster.appended.wait()
    except TimeoutError:
        pass
    return _fetch_now(broker, request)[0]


def _fetch_now(broker: FakeBroker, request: fetch.FetchRequest) -> tuple[fetch.FetchResponse, bool]:
    responses, is_worth_it = [], False
    for requested in request.topics:
        topic = broker.cluster.topic_of(requested.topic, requested.topic_id)
        replies = []
        for part in requested.partitions:
            log = _log(broker, topic, part.partition)
            response = fetch.PartitionData(partition_index=part.partition, high_watermark=-1)
            if isinstance(log, ErrorCode):
                response.error_code = log
            else:
                _fill(response, log, part, committed=request.isolation_level == 1)
            is_worth_it |= bool(response.error_code or response.records or response.diverging_epoch)
            replies.append(response)
        responses.append(
            fetch.FetchableTopicResponse(topic=requested.topic, topic_id=requested.topic_id, partitions=replies)
        )
    return fetch.FetchResponse(responses=responses), is_worth_it


def _fill(response: fetch.PartitionData, log: FakeLog, part: fetch.FetchPartition, *, committed: bool) -> None:
    response.high_watermark, response.log_start_offset = log.end, log.start
    response.last_stable_offset = log.end if log.last_stable is None else log.last_stable
    if part.current_leader_epoch not in (-1, log.leader_epoch):
        is_older = part.current_leader_epoch < log.leader_epoch
        response.error_code = ErrorCode.FENCED_LEADER_EPOCH if is_older else ErrorCode.UNKNOWN_LEADER_EPOCH
    elif part.last_fetched_epoch in log.diverged and part.fetch_offset > log.diverged[part.last_fetched_epoch]:
        response.diverging_epoch = fetch.EpochEndOffset(
            epoch=part.last_fetched_epoch, end_offset=log.diverged[part.last_fetched_epoch]
        )
    elif not log.start <= part.fetch_offset <= log.end:
        response.error_code = ErrorCode.OFFSET_OUT_OF_RANGE
    else:
        response.records = log.read(part.fetch_offset, log.last_stable if committed else None)
        if committed:
            response.aborted_transactions = [
                fetch.AbortedTransaction(producer_id=producer_id, first_offset=first)
                for producer_id, first in log.aborted
            ]


def answer_list_offsets(
    broker: FakeBroker, request: list_offsets.ListOffsetsRequest
) -> list_offsets.ListOffsetsResponse:
    results = []
    for requested in request.topics:
        responses = []
        for part in requested.partitions:
            log = _log(broker, broker.cluster.topics.get(requested.name), part.partition_index)
            response = list_offsets.ListOffsetsPartitionResponse(partition_index=part.partition_index)
            if isinstance(log, ErrorCode):
                response.error_code = log
            elif part.timestamp == -1:
                response.offset = log.end
            elif part.timestamp == -2:
                response.offset = log.start
            else:
                _first_since(response, log, part.timestamp)
            responses.append(response)
        results.append(list_offsets.ListOffsetsTopicResponse(name=requested.name, partitions=responses))
    return list_offsets.ListOffsetsResponse(topics=results)


def _first_since(response: list_offsets.ListOffsetsPartitionResponse, log: FakeLog, timestamp: int) -> None:
    for batch in log.batches:
        for _, header in iterate_batches(batch):
            for record in decode_records(batch, header):
                if record.timestamp >= timestamp:
                    response.offset, response.timestamp = record.offset, record.timestamp
                    return


def answer_create_topics(broker: FakeBroker, request: topics.CreateTopicsRequest) -> topics.CreateTopicsResponse:
    cluster = broker.cluster
    results = []
    for requested in request.topics:
        result = topics.CreatableTopicResult(name=requested.name)
        results.append(result)
        rf = (cluster.replication_factor or 1) if requested.replication_factor < 0 else requested.replication_factor
        if requested.name in cluster.topics:
            result.error_code, result.error_message = ErrorCode.TOPIC_ALREADY_EXISTS, "Topic exists."
        elif rf > len(cluster.brokers):
            result.error_code = ErrorCode.INVALID_REPLICATION_FACTOR
            result.error_message = f"Replication factor {rf} is larger than the {len(cluster.brokers)} brokers."
        else:
            count = cluster.num_partitions if requested.num_partitions < 0 else requested.num_partitions
            given = {config.name: config.value or "" for config in requested.configs}
            if not request.validate_only:
                topic = cluster.add_topic(requested.name, count, rf=rf)
                topic.configs = given
                result.topic_id = topic.topic_id
            result.num_partitions, result.replication_factor = count, rf
            result.configs = [
                topics.CreatableTopicConfigs(
                    name=name, value=value, config_source=1 if name in given else cluster.defaults_source
                )
                for name, value in (cluster.topic_defaults | given).items()
            ]
    return topics.CreateTopicsResponse(topics=results)


def answer_delete_topics(broker: FakeBroker, request: topics.DeleteTopicsRequest) -> topics.DeleteTopicsResponse:
    names = [state.name or "" for state in request.topics] or list(request.topic_names)
    return topics.DeleteTopicsResponse(
        responses=[
            topics.DeletableTopicResult(
                name=name,
                error_code=ErrorCode.NONE
                if broker.cluster.topics.pop(name, None)
                else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
            )
            for name in names
        ]
    )


def answer_delete_records(broker: FakeBroker, request: topics.DeleteRecordsRequest) -> topics.DeleteRecordsResponse:
    results = []
    for requested in request.topics:
        responses = []
        for part in requested.partitions:
            log = broker.cluster.topics[requested.name].logs[part.partition_index]
            response = topics.DeleteRecordsPartitionResult(partition_index=part.partition_index, low_watermark=-1)
            if part.offset > log.end:
                response.error_code = ErrorCode.OFFSET_OUT_OF_RANGE
            else:
                log.start = response.low_watermark = log.end if part.offset < 0 else part.offset
            responses.append(response)
        results.append(topics.DeleteRecordsTopicResult(name=requested.name, partitions=responses))
    return topics.DeleteRecordsResponse(topics=results)


def answer_create_partitions(
    broker: FakeBroker, request: topics.CreatePartitionsRequest
) -> topics.CreatePartitionsResponse:
    results = []
    for requested in request.topics:
        result = topics.CreatePartitionsTopicResult(name=requested.name)
        topic = broker.cluster.topics.get(requested.name)
        if topic is None:
            result.error_code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        elif requested.count <= len(topic.logs):
            result.error_code = ErrorCode.INVALID_PARTITIONS
        else:
            topic.logs += [FakeLog(topic.logs[0].leader) for _ in range(requested.count - len(topic.logs))]
        results.append(result)
    return topics.CreatePartitionsResponse(results=results)


def answer_init_producer_id(
    broker: FakeBroker, request: transactions.InitProducerIdRequest
) -> transactions.InitProducerIdResponse:
    if request.transactional_id is not None:
        return answer_transaction(broker, request)
    broker.cluster.next_producer_id += 1
    return transactions.InitProducerIdResponse(producer_id=broker.cluster.next_producer_id, producer_epoch=0)


def answer_transaction(broker: FakeBroker, request: Any) -> Any:
    if isinstance(request, transactions.ListTransactionsRequest) and broker.node_id != 1:
        return transactions.ListTransactionsResponse()
    return broker.cluster.transactions.answer(request)


def answer_describe_configs(
    broker: FakeBroker, request: configs.DescribeConfigsRequest
) -> configs.DescribeConfigsResponse:
    results = []
    for requested in request.resources:
        result = configs.DescribeConfigsResult(
            resource_type=requested.resource_type, resource_name=requested.resource_name
        )
        topic = broker.cluster.topics.get(requested.resource_name)
        if topic is None and requested.resource_type == 2:
            result.error_code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        elif requested.resource_type == 4 and (factor := broker.cluster.replication_factor):
            name = "default.replication.factor"
            result.configs = [configs.DescribeConfigsResourceResult(name=name, value=str(factor), config_source=4)]
        elif topic is not None:
            defaults = {"min.insync.replicas": ("1", 5), "flush.messages": (str(2**63 - 1), 5)}
            values = defaults | {name: (value, 1) for name, value in topic.configs.items()}
            result.configs = [
                configs.DescribeConfigsResourceResult(name=name, value=value, config_source=source)
                for name, (value, source) in values.items()
                if requested.configuration_keys is None or name in requested.configuration_keys
            ]
        results.append(result)
    return configs.DescribeConfigsResponse(results=results)


def answer_alter_configs(
    broker: FakeBroker, request: configs.IncrementalAlterConfigsRequest
) -> configs.IncrementalAlterConfigsResponse:
    responses = []
    for requested in request.resources:
        topic = broker.cluster.topics[requested.resource_name]
        for change in requested.configs:
            if change.config_operation == 0:
                topic.configs[change.name] = change.value or ""
            else:
                topic.configs.pop(change.name, None)
        responses.append(
            configs.AlterConfigsResourceResponse(
                resource_type=requested.resource_type, resource_name=requested.resource_name
            )
        )
    return configs.IncrementalAlterConfigsResponse(responses=responses)


_HANDLERS: dict[Api, Callable[[FakeBroker, Any], Any]] = {
    API_VERSIONS: answer_versions,
    SASL_HANDSHAKE: answer_handshake,
    metadata.METADATA: answer_metadata,
    cluster_admin.DESCRIBE_CLUSTER: answer_describe_cluster,
    cluster_admin.UNREGISTER_BROKER: lambda *_: cluster_admin.UnregisterBrokerResponse(),
    cluster_admin.ALTER_PARTITION_REASSIGNMENTS: answer_reassignments,
    cluster_admin.LIST_PARTITION_REASSIGNMENTS: lambda *_: cluster_admin.ListPartitionReassignmentsResponse(),
    log_dirs.DESCRIBE_LOG_DIRS: answer_log_dirs,
    quorum.DESCRIBE_QUORUM: answer_describe_quorum,
    produce.PRODUCE: answer_produce,
    fetch.FETCH: answer_fetch,
    list_offsets.LIST_OFFSETS: answer_list_offsets,
    topics.CREATE_TOPICS: answer_create_topics,
    topics.DELETE_TOPICS: answer_delete_topics,
    topics.DELETE_RECORDS: answer_delete_records,
    topics.CREATE_PARTITIONS: answer_create_partitions,
    transactions.INIT_PRODUCER_ID: answer_init_producer_id,
    transactions.ADD_PARTITIONS_TO_TXN: answer_transaction,
    transactions.ADD_OFFSETS_TO_TXN: answer_transaction,
    transactions.TXN_OFFSET_COMMIT: answer_transaction,
    transactions.END_TXN: answer_transaction,
    transactions.LIST_TRANSACTIONS: answer_transaction,
    transactions.DESCRIBE_TRANSACTIONS: answer_transaction,
    transactions.DESCRIBE_PRODUCERS: answer_transaction,
    transactions.WRITE_TXN_MARKERS: answer_transaction,
    configs.DESCRIBE_CONFIGS: answer_describe_configs,
    configs.INCREMENTAL_ALTER_CONFIGS: answer_alter_configs,
}
