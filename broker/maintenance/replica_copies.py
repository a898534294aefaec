"""The call with which a broker asks another replica for its copy of a range of offsets.

Any replica responds, whatever its role, and even if its own log could not be loaded. A broker of an earlier release
does not know the call, and counts as unreachable.
"""

import struct
from collections.abc import Callable
from typing import Final

from broker.log.damage import Copy, read_copy
from broker.log.log_dir import LogDir
from cluster.ids import TopicIdPartition, TopicPartition, Uuid
from cluster.metadata.image import MetadataImage
from cluster.seams import Net, Unavailable

METHOD: Final = "broker.Broker/ReadCopy"
TIMEOUT_MS: Final = 3000
#: Topic id, partition, first offset, and the offset after the last.
_REQUEST: Final = struct.Struct("!16siqq")
#: `Copy.next_offset` and `Copy.damaged_until`. The batches follow.
_RESPONSE: Final = struct.Struct("!qq")


class ReplicaCopies:
    """Both sides of the call. `on_damage(name, offset)` is called if this broker's own copy turns out to be damaged."""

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
        net.serve_call(METHOD, self._serve)

    async def request(self, broker_id: int, key: TopicIdPartition, first_offset: int, next_offset: int) -> Copy | None:
        """Return that broker's copy, or None if it does not respond."""
        broker = self._image().brokers.get(broker_id)
        if broker is None:
            return None
        request = _REQUEST.pack(key.topic_id, key.partition, first_offset, next_offset)
        try:
            response = await self._net.call(broker.node_endpoint, METHOD, request, TIMEOUT_MS)
        except Unavailable:
            return None
        if len(response) < _RESPONSE.size:
            return None
        return Copy(response[_RESPONSE.size :], *_RESPONSE.unpack_from(response))

    async def _serve(self, caller: str, request: bytes) -> bytes:
        """Return an empty response if this broker cannot tell what it has."""
        if not caller.startswith("broker-") or len(request) != _REQUEST.size:
            return b""
        topic_id, number, first_offset, next_offset = _REQUEST.unpack(request)
        topic = self._image().topics.get(Uuid(topic_id))
        if topic is None or not 0 <= number < len(topic.partitions):
            return b""
        name, copy = TopicPartition(topic.name, number), Copy(b"", first_offset)
        try:
            stored = self._logs.stored(name)
            if stored is not None and self._logs.belongs_to(name, topic.topic_id):
                copy = read_copy(stored, first_offset, next_offset)
        except OSError as error:
            self._on_storage_error(error)
            return b""
        if copy.damaged_until >= 0:
            self._on_damage(name, copy.next_offset)
        return _RESPONSE.pack(copy.next_offset, copy.damaged_until) + copy.batches
