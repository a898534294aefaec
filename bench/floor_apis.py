"""The responses of one node of the floor (floor.py): the least that franz-go needs to run the workloads."""

import asyncio
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable
from functools import partial
from mmap import mmap
from struct import Struct
from typing import Any, NamedTuple
from zlib import crc32

from floor_node import NODES, Node

from cluster.records.batch import HEADER_PREFIX
from cluster.wire.headers import encode_response
from cluster.wire.messages import api_versions, fetch, groups, list_offsets, metadata, offsets, produce, transactions
from cluster.wire.requests import decode_request, decode_request_header

TOPIC, OUTPUT = TOPICS = ("floor", "floor-output")
#: The logs of the coordinators come first. Those of a topic follow each other.
_STATE_LOG, _OFFSETS_LOG, _FIRST_TOPIC_LOG = 0, 1, 2
_BASE_OFFSET = Struct(">q")
_READABLE_BYTES = 64 * 2**20

Respond = Callable[[Any], None]


class _Records(NamedTuple):
    """The batches of a partition, and where each begins. The last position and offset are the end of the log."""

    data: memoryview
    positions: list[int]
    offsets: list[int]


class Apis:
    """Groups have one member, and a transaction writes to every partition of `OUTPUT`.

    With `is_readable`, the leader also keeps its batches in memory for fetches.
    """

    def __init__(self, node: Node, ports: list[int], partitions: int, *, is_readable: bool) -> None:
        self._node = node
        self._ports = ports
        self._partitions = partitions
        self._is_readable = is_readable
        self._records: dict[int, _Records] = defaultdict(
            lambda: _Records(memoryview(mmap(-1, _READABLE_BYTES)), [0], [0])
        )
        #: The waiting fetches, by each log that they read.
        self._fetches: dict[int, dict[Callable[[], None], None]] = defaultdict(dict)
        served = (
            (api_versions.API_VERSIONS, 3, self._api_versions),
            (metadata.METADATA, 9, self._metadata),
            (produce.PRODUCE, 12, self._produce),
            (fetch.FETCH, 12, self._fetch),
            (list_offsets.LIST_OFFSETS, 4, self._list_offsets),
            (groups.FIND_COORDINATOR, 3, self._find_coordinator),
            (groups.JOIN_GROUP, 3, self._join_group),
            (groups.SYNC_GROUP, 2, self._sync_group),
            (groups.HEARTBEAT, 2, lambda _, respond: respond(groups.HeartbeatResponse())),
            (offsets.OFFSET_FETCH, 7, self._offset_fetch),
            (offsets.OFFSET_COMMIT, 8, self._offset_commit),
            (transactions.INIT_PRODUCER_ID, 4, self._init_producer_id),
            (transactions.TXN_OFFSET_COMMIT, 5, self._txn_offset_commit),
            (transactions.END_TXN, 5, self._end_txn),
        )
        self._handlers = {api.key: (api, handle) for api, _, handle in served}
        self._versions = [api_versions.ApiVersion(api_key=api.key, max_version=version) for api, version, _ in served]

    def on_request(self, client: asyncio.Transport, frame: memoryview) -> None:
        key, version, correlation_id, _, body_offset = decode_request_header(frame)

        def respond(response: Any) -> None:
            if not client.is_closing():
                client.writelines(encode_response(response, version, correlation_id))

        api, handle = self._handlers[key]
        handle(decode_request(api.request, version, frame, body_offset), respond)

    def _log(self, topic: str, partition: int) -> int:
        return _FIRST_TOPIC_LOG + TOPICS.index(topic) * self._partitions + partition

    def _api_versions(self, _request: Any, respond: Respond) -> None:
        feature = api_versions.FinalizedFeatureKey(name="transaction.version", max_version_level=2, min_version_level=2)
        features = {"finalized_features_epoch": 1, "finalized_features": [feature]}
        respond(api_versions.ApiVersionsResponse(api_keys=self._versions, **features))

    def _metadata(self, request: Any, respond: Respond) -> None:
        brokers = [metadata.MetadataResponseBroker(node_id=n, host="127.0.0.1", port=self._ports[n]) for n in NODES]
        leaders = [
            metadata.MetadataResponsePartition(partition_index=index, leader_id=index % len(NODES))
            for index in range(self._partitions)
        ]
        topics = [metadata.MetadataResponseTopic(name=each.name, partitions=leaders) for each in request.topics or ()]
        respond(metadata.MetadataResponse(brokers=brokers, topics=topics))

    # Records.

    def _produce(self, request: Any, respond: Respond) -> None:
        (topic,) = request.topic_data
        batches = [(self._log(topic.name, data.index), data.records) for data in topic.partition_data]
        results = [produce.PartitionProduceResponse(index=data.index, base_offset=-1) for data in topic.partition_data]
        topics = [produce.TopicProduceResponse(name=topic.name, partition_responses=results)]

        def on_replicated() -> None:
            respond(produce.ProduceResponse(responses=topics))
            for log, batch in batches if self._is_readable else ():
                self._publish(log, batch)

        self._in_transaction(request.transactional_id, partial(self._node.append, batches, on_replicated))

    def _publish(self, log: int, batch: memoryview) -> None:
        data, positions, starts = self._records[log]
        data[positions[-1] : positions[-1] + len(batch)] = batch
        _BASE_OFFSET.pack_into(data, positions[-1], starts[-1])
        positions.append(positions[-1] + len(batch))
        starts.append(starts[-1] + HEADER_PREFIX.unpack_from(batch)[-1] + 1)
        for wake in tuple(self._fetches[log]):
            wake()

    def _fetch(self, request: Any, respond: Respond) -> None:
        wanted = {self._log(topic.topic, each.partition): each for topic in request.topics for each in topic.partitions}
        if not wanted or any(each.fetch_offset < self._records[log].offsets[-1] for log, each in wanted.items()):
            respond(self._read(request))
            return

        def wake() -> None:
            timer.cancel()
            for log in wanted:
                del self._fetches[log][wake]
            respond(self._read(request))

        timer = asyncio.get_running_loop().call_later(request.max_wait_ms / 1000, wake)
        for log in wanted:
            self._fetches[log][wake] = None

    def _read(self, request: Any) -> fetch.FetchResponse:
        topics = [
            fetch.FetchableTopicResponse(
                topic=topic.topic, partitions=[self._read_partition(topic.topic, each) for each in topic.partitions]
            )
            for topic in request.topics
        ]
        return fetch.FetchResponse(responses=topics)

    def _read_partition(self, topic: str, wanted: Any) -> fetch.PartitionData:
        data, positions, starts = self._records[self._log(topic, wanted.partition)]
        start = positions[bisect_right(starts, wanted.fetch_offset) - 1]
        return fetch.PartitionData(
            partition_index=wanted.partition,
            high_watermark=starts[-1],
            last_stable_offset=starts[-1],
            records=data[start : min(start + wanted.partition_max_bytes, positions[-1])],
        )

    def _list_offsets(self, request: Any, respond: Respond) -> None:
        """Every client reads from the beginning."""
        (topic,) = request.topics
        partitions = [
            list_offsets.ListOffsetsPartitionResponse(partition_index=each.partition_index, offset=0)
            for each in topic.partitions
        ]
        topics = [list_offsets.ListOffsetsTopicResponse(name=topic.name, partitions=partitions)]
        respond(list_offsets.ListOffsetsResponse(topics=topics))

    # Groups.

    def _find_coordinator(self, request: Any, respond: Respond) -> None:
        node = _coordinator(request.key, request.key_type)
        respond(groups.FindCoordinatorResponse(node_id=node, host="127.0.0.1", port=self._ports[node]))

    def _join_group(self, request: Any, respond: Respond) -> None:
        protocol = request.protocols[0]
        members = [groups.JoinGroupResponseMember(member_id="only", metadata=protocol.metadata)]
        names = {"protocol_name": protocol.name, "leader": "only", "member_id": "only"}
        respond(groups.JoinGroupResponse(generation_id=1, members=members, **names))

    def _sync_group(self, request: Any, respond: Respond) -> None:
        respond(groups.SyncGroupResponse(assignment=request.assignments[0].assignment))

    def _offset_fetch(self, request: Any, respond: Respond) -> None:
        (topic,) = request.topics
        partitions = [
            offsets.OffsetFetchResponsePartition(partition_index=index, committed_offset=-1)
            for index in topic.partition_indexes
        ]
        topics = [offsets.OffsetFetchResponseTopic(name=topic.name, partitions=partitions)]
        respond(offsets.OffsetFetchResponse(topics=topics))

    def _offset_commit(self, request: Any, respond: Respond) -> None:
        topics = _committed(request, offsets.OffsetCommitResponseTopic, offsets.OffsetCommitResponsePartition)
        self._append(_OFFSETS_LOG, partial(respond, offsets.OffsetCommitResponse(topics=topics)))

    def _append(self, log: int, then: Callable[[], None]) -> None:
        self._node.append_on(self._node.number, bytes([log]), then)

    # Transactions.

    def _init_producer_id(self, _request: Any, respond: Respond) -> None:
        respond(transactions.InitProducerIdResponse(producer_id=1))

    def _in_transaction(self, transactional_id: str | None, write: Callable[[], None]) -> None:
        """Call `write` once the transaction's coordinator, if there is one, has recorded the partitions."""
        if transactional_id is None:
            write()
        else:
            self._node.append_on(_coordinator(transactional_id, 1), bytes([_STATE_LOG]), write)

    def _txn_offset_commit(self, request: Any, respond: Respond) -> None:
        kinds = transactions.TxnOffsetCommitResponseTopic, transactions.TxnOffsetCommitResponsePartition
        response = transactions.TxnOffsetCommitResponse(topics=_committed(request, *kinds))
        self._in_transaction(request.transactional_id, partial(self._append, _OFFSETS_LOG, partial(respond, response)))

    def _end_txn(self, request: Any, respond: Respond) -> None:
        def on_decided() -> None:
            respond(transactions.EndTxnResponse(producer_id=1, producer_epoch=request.producer_epoch + 1))
            for node in NODES:
                logs = [self._log(OUTPUT, index) for index in range(node, self._partitions, len(NODES))]
                if node == _coordinator(request.transactional_id, 0):
                    logs.append(_OFFSETS_LOG)
                self._node.append_on(node, bytes(logs), lambda: None)

        self._append(_STATE_LOG, on_decided)


def _coordinator(key: str, key_type: int) -> int:
    return crc32(key.encode(), key_type) % len(NODES)


def _committed(request: Any, topic_class: type, partition_class: type) -> list[Any]:
    (topic,) = request.topics
    partitions = [partition_class(partition_index=each.partition_index) for each in topic.partitions]
    return [topic_class(name=topic.name, partitions=partitions)]
