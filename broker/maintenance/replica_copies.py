"""The calls with which a broker asks another replica for its copy of a range of offsets, and for its history.

Any replica responds, whatever its role, and even if its own log could not be loaded. A broker that does not know a call
counts as unreachable: those before 0.3.0 know neither, and 0.3.0 sends no history.
"""

import struct
from collections.abc import Callable
from functools import partial
from typing import Final

from broker.log.damage import Copy, StoredLog, read_copy
from broker.log.history import History, Span, history_of
from broker.log.log_dir import LogDir
from broker.replication.cached_reads import when_cached
from cluster.ids import TopicIdPartition, TopicPartition, Uuid
from cluster.metadata.features import REPLICA_COPIES_MIN_LEVEL
from cluster.metadata.image import MetadataImage
from cluster.seams import Net, Unavailable

METHOD: Final = "broker.Broker/ReadCopy"
HISTORY_METHOD: Final = "broker.Broker/ReadHistory"
TIMEOUT_MS: Final = 3000
#: Topic id, partition, first offset, and the offset after the last.
_REQUEST: Final = struct.Struct("!16siqq")
#: `Copy.next_offset` and `Copy.damaged_until`. The batches follow.
_RESPONSE: Final = struct.Struct("!qq")
#: A history is the log start offset, followed by its spans.
_START: Final = struct.Struct("!q")
_SPAN: Final = struct.Struct("!iqq")


class ReplicaCopies:
    """Both sides of the calls. `on_damage(name, offset)` is called if this broker's own copy is found damaged."""

    def __init__(
        self,
        *,
        net: Net,
        logs: LogDir,
        image: Callable[[], MetadataImage],
        on_damage: Callable[[TopicPartition, int], None],
        on_storage_error: Callable[[OSError], None],
    ) -> None:
        self._net = net
        self._logs = logs
        self._image = image
        self._on_damage = on_damage
        self._on_storage_error = on_storage_error
        net.serve_call(METHOD, self._serve_copy)
        net.serve_call(HISTORY_METHOD, self._serve_history)

    def serves_none(self, broker_id: int) -> bool:
        """Return whether a broker runs a release before 0.3.0."""
        broker = self._image().brokers.get(broker_id)
        return broker is not None and broker.feature_level_max < REPLICA_COPIES_MIN_LEVEL

    async def request(self, broker_id: int, key: TopicIdPartition, first_offset: int, next_offset: int) -> Copy | None:
        """Return that broker's copy, or None if it does not respond."""
        response = await self._call(broker_id, METHOD, _REQUEST.pack(*key, first_offset, next_offset))
        if len(response) < _RESPONSE.size:
            return None
        return Copy(response[_RESPONSE.size :], *_RESPONSE.unpack_from(response))

    async def request_history(self, broker_id: int, key: TopicIdPartition) -> History | None:
        """Return the history of that broker's log, or None if it does not respond."""
        response = await self._call(broker_id, HISTORY_METHOD, _REQUEST.pack(*key, 0, 0))
        if len(response) < _START.size or (len(response) - _START.size) % _SPAN.size:
            return None
        spans = tuple(map(Span._make, _SPAN.iter_unpack(response[_START.size :])))
        return History(_START.unpack_from(response)[0], spans) if all(min(span) >= 0 for span in spans) else None

    async def _call(self, broker_id: int, method: str, request: bytes) -> bytes:
        """Return the response, which is empty if there is none."""
        broker = self._image().brokers.get(broker_id)
        try:
            return b"" if broker is None else await self._net.call(broker.node_endpoint, method, request, TIMEOUT_MS)
        except Unavailable:
            return b""

    # A handler returns an empty response if this broker cannot tell what it has.

    def _parse(self, caller: str, request: bytes) -> tuple[TopicPartition, Uuid, int, int] | None:
        if not caller.startswith("broker-") or len(request) != _REQUEST.size:
            return None
        topic_id, number, first_offset, next_offset = _REQUEST.unpack(request)
        topic = self._image().topics.get(Uuid(topic_id))
        if topic is None or not 0 <= number < len(topic.partitions):
            return None
        return TopicPartition(topic.name, number), topic.topic_id, first_offset, next_offset

    def _stored(self, name: TopicPartition, topic_id: Uuid) -> StoredLog | None:
        return self._logs.stored(name) if self._logs.belongs_to(name, topic_id) else None

    async def _serve_copy(self, caller: str, request: bytes) -> bytes:
        parsed = self._parse(caller, request)
        if parsed is None:
            return b""
        try:
            copy = await when_cached(self._logs.files, partial(self._read_copy, *parsed))
        except OSError as error:
            self._on_storage_error(error)
            return b""
        return _RESPONSE.pack(copy.next_offset, copy.damaged_until) + copy.batches

    def _read_copy(self, name: TopicPartition, topic_id: Uuid, first_offset: int, next_offset: int) -> Copy:
        stored = self._stored(name, topic_id)
        copy = Copy(b"", first_offset) if stored is None else read_copy(stored, first_offset, next_offset)
        if copy.damaged_until >= 0:
            self._on_damage(name, copy.next_offset)
        if copy.next_offset == first_offset:
            for replaced in self._logs.replaced.of(TopicIdPartition(topic_id, name.partition)):
                older = read_copy(replaced, first_offset, next_offset)
                if older.batches:
                    return older
        return copy

    async def _serve_history(self, caller: str, request: bytes) -> bytes:
        parsed = self._parse(caller, request)
        if parsed is None:
            return b""
        try:
            stored = self._stored(*parsed[:2])
        except OSError as error:
            self._on_storage_error(error)
            return b""
        history = History(0, ()) if stored is None else history_of(stored)
        return _START.pack(history.start_offset) + b"".join(_SPAN.pack(*span) for span in history.spans)
