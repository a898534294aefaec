"""The streams between the voters of a quorum.

Each voter has one outgoing stream to every peer, which is reconnected when it breaks, and one incoming stream from it.
Frames are delivered in order and at most once. A broken stream loses only a suffix of its frames, and the break is
always reported. All queues are bounded: an incoming stream is paused while too many of its frames are unprocessed, and
a peer that stops reading is disconnected.

Streams are accepted only from configured voters, identified by their Net name. A peer with a different founding id (the
random id chosen when a cluster is bootstrapped) is rejected.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Mapping, Sequence

from google.protobuf.message import DecodeError

from cluster.ids import Endpoint
from cluster.rpc.raft_pb2 import Frame, Message
from cluster.seams import Clock, Net, NetError, Rng, Spawner, Stream, Task
from controller.raft.settings import RaftSettings
from controller.raft.voter import Connected, Disconnected, Event, IncomingStreamClosed, Received

METHOD = "raft.Raft/Stream"

#: Bytes reserved for a frame's overhead. A single message always fits in a frame.
_FRAME_RESERVE_BYTES = 1024

log = logging.getLogger(__name__)


def voter_name(node_id: int) -> str:
    """Return the name of a voter's Net."""
    return f"controller-{node_id}"


class _Link:
    """The state of the outgoing stream to one peer."""

    def __init__(self) -> None:
        self.stream: Stream | None = None
        #: The last stream reported to the voter. Messages meant for it must not be sent on a newer stream.
        self.reported_stream: Stream | None = None
        self.queue: deque[bytes] = deque()
        self.queue_bytes = 0
        #: Set when there is something to send, or the stream broke.
        self.wake = asyncio.Event()
        #: Set to skip the rest of the reconnect backoff.
        self.dial_now = asyncio.Event()
        self.task: Task | None = None
        #: The last connection error.
        self.last_error = "not tried yet"


class _Inbox:
    """Counts the unprocessed frames from one peer."""

    def __init__(self) -> None:
        self.frames = 0
        self.has_capacity = asyncio.Event()
        self.has_capacity.set()


class StreamTransport:
    """Carries Raft messages over streams. Calls `wake` whenever `take_events` has new events."""

    def __init__(
        self,
        *,
        node_id: int,
        voters: Mapping[int, Endpoint],
        net: Net,
        clock: Clock,
        rng: Rng,
        spawner: Spawner,
        settings: RaftSettings,
        wake: Callable[[], None],
    ) -> None:
        self._node_id = node_id
        self._net = net
        self._clock = clock
        self._rng = rng
        self._spawner = spawner
        self._settings = settings
        self._wake = wake
        self._endpoints = {peer: voters[peer] for peer in sorted(voters) if peer != node_id}
        self._names = {voter_name(peer): peer for peer in self._endpoints}
        self._links = {peer: _Link() for peer in self._endpoints}
        self._inboxes = {peer: _Inbox() for peer in self._endpoints}
        self._incoming: dict[int, Stream] = {}
        self._events: deque[tuple[Event, Stream | None]] = deque()
        self._founding_id = b""
        #: The last founding id received from each peer.
        self._peer_founding_ids: dict[int, bytes] = {}
        self._is_running = False
        net.serve_stream(METHOD, self._serve)

    def start(self) -> None:
        self._is_running = True
        for peer, link in self._links.items():
            link.task = self._spawner.spawn(self._dial(peer, link), f"raft-dial-{peer}")

    def stop(self) -> None:
        """Close all streams and stop reconnecting."""
        self._is_running = False
        for link in self._links.values():
            if link.task is not None:
                link.task.cancel()
            if link.stream is not None:
                link.stream.abort()
        for stream in self._incoming.values():
            stream.abort()

    def set_founding_id(self, founding_id: bytes) -> None:
        """Set this voter's founding id, send it to the peers, and disconnect peers that have a different one."""
        if founding_id == self._founding_id:
            return
        self._founding_id = founding_id
        for link in self._links.values():
            if link.stream is not None:
                link.queue.append(_founding_id_frame(founding_id))
                link.queue_bytes += len(link.queue[-1])
                link.wake.set()
        for peer in self.foreign_peers:
            if peer in self._incoming:
                self._incoming[peer].abort()

    @property
    def foreign_peers(self) -> list[int]:
        """The peers with a different founding id, whose logs are unrelated to this voter's."""
        own = self._founding_id
        return [
            peer
            for peer, founding_id in sorted(self._peer_founding_ids.items())
            if own and founding_id and founding_id != own
        ]

    # Interface to the voter

    def take_events(self) -> Sequence[Event]:
        """Return the events since the last call, in order."""
        events = []
        while self._events:
            event, stream = self._events.popleft()
            match event:
                case Connected(peer):
                    self._links[peer].reported_stream = stream
                case Received(peer, _):
                    inbox = self._inboxes[peer]
                    inbox.frames -= 1
                    inbox.has_capacity.set()
                case _:
                    pass
            events.append(event)
        return events

    def congested(self) -> frozenset[int]:
        """Return the peers whose send queue is too long to accept more entries."""
        limit = self._settings.outbox_bytes_max
        return frozenset(peer for peer, link in self._links.items() if link.queue_bytes > limit)

    def unreached(self) -> dict[int, str]:
        """Return the peers that have no outgoing stream, each with its last error."""
        return {peer: link.last_error for peer, link in self._links.items() if link.stream is None}

    def send(self, outbox: Mapping[int, Sequence[Message]]) -> None:
        """Queue the messages of one round. Messages meant for a stream that has since broken are dropped."""
        for peer, messages in outbox.items():
            link = self._links[peer]
            if link.stream is None or link.stream is not link.reported_stream:
                continue
            for frame in pack_frames(messages, self._net.max_message_bytes):
                link.queue.append(frame)
                link.queue_bytes += len(frame)
            if link.queue_bytes > 4 * self._settings.outbox_bytes_max:
                log.warning("raft: disconnecting controller %d, which is not reading its messages", peer)
                link.stream.abort()
            link.wake.set()

    def _report(self, event: Event, stream: Stream | None = None) -> None:
        self._events.append((event, stream))
        self._wake()

    # Incoming

    async def _serve(self, name: str, stream: Stream) -> None:
        peer = self._names.get(name)
        if peer is None or not self._is_running:
            log.warning("raft: rejecting %r, which is not a peer in this quorum", name)
            return
        previous = self._incoming.get(peer)
        self._incoming[peer] = stream
        if previous is not None:
            previous.abort()
        # The peer is up, so reconnect to it without waiting.
        self._links[peer].dial_now.set()
        try:
            await self._read(peer, stream)
        except NetError:
            pass
        except DecodeError as error:
            log.error("raft: undecodable frame from controller %d: %s", peer, error)
        finally:
            if self._incoming.get(peer) is stream:
                del self._incoming[peer]
                self._report(IncomingStreamClosed(peer))

    async def _read(self, peer: int, stream: Stream) -> None:
        inbox = self._inboxes[peer]
        while self._incoming.get(peer) is stream:
            data = await stream.recv()
            while inbox.frames >= self._settings.inbox_frames_max:
                inbox.has_capacity.clear()
                await inbox.has_capacity.wait()
            frame = Frame.FromString(data)
            if self._incoming.get(peer) is not stream or not self._accepts_founding_id(peer, frame.founding):
                return
            inbox.frames += 1
            self._report(Received(peer, list(frame.messages)))

    def _accepts_founding_id(self, peer: int, founding_id: bytes) -> bool:
        """Record the founding id that `peer` sent, if any, and return whether to accept its frames."""
        if founding_id and founding_id != self._peer_founding_ids.get(peer):
            self._peer_founding_ids[peer] = founding_id
            if peer in self.foreign_peers:
                log.error("raft: controller %d has a different founding id, so its messages are ignored", peer)
                self._wake()
        return peer not in self.foreign_peers

    # Outgoing

    async def _dial(self, peer: int, link: _Link) -> None:
        settings = self._settings
        backoff_ms = settings.redial_min_ms
        while self._is_running:
            link.dial_now.clear()
            try:
                stream = await self._net.open(self._endpoints[peer], METHOD, settings.dial_timeout_ms)
            except NetError as error:
                link.last_error = str(error)
                if peer in self._incoming:
                    # The peer is up, so retry soon. gRPC may keep reporting an old connection error for a while.
                    backoff_ms = min(backoff_ms, settings.redial_live_peer_max_ms)
                await self._back_off(link, self._rng.randint(backoff_ms // 2, backoff_ms))
                backoff_ms = min(2 * backoff_ms, settings.redial_max_ms)
                continue
            backoff_ms = settings.redial_min_ms
            if self._founding_id:
                link.queue.append(_founding_id_frame(self._founding_id))
                link.queue_bytes += len(link.queue[-1])
            link.stream = stream
            self._report(Connected(peer), stream)
            try:
                await self._send_loop(link, stream)
            except NetError as error:
                link.last_error = str(error)
                log.info("raft: stream to controller %d broke: %s", peer, error)
            finally:
                stream.abort()
                link.stream = None
                link.queue.clear()
                link.queue_bytes = 0
                self._report(Disconnected(peer))
            await self._back_off(link, self._rng.randint(backoff_ms // 2, backoff_ms))

    async def _send_loop(self, link: _Link, stream: Stream) -> None:
        """Send queued frames until the stream breaks. The peer never sends on it; `recv` only detects the break."""
        link.wake.clear()
        watch = asyncio.ensure_future(stream.recv())
        watch.add_done_callback(lambda _: link.wake.set())
        try:
            while not watch.done():
                while link.queue:
                    frame = link.queue.popleft()
                    await stream.send(frame)
                    link.queue_bytes -= len(frame)
                    if link.queue_bytes < self._settings.outbox_bytes_max <= link.queue_bytes + len(frame):
                        self._wake()
                await link.wake.wait()
                link.wake.clear()
            watch.result()
        finally:
            watch.cancel()
            await asyncio.gather(watch, return_exceptions=True)

    async def _back_off(self, link: _Link, backoff_ms: int) -> None:
        timer = self._clock.call_later_ms(backoff_ms, link.dial_now.set)
        try:
            await link.dial_now.wait()
        finally:
            timer.cancel()


def _founding_id_frame(founding_id: bytes) -> bytes:
    return Frame(founding=founding_id).SerializeToString()


def pack_frames(messages: Sequence[Message], size_bytes_max: int) -> list[bytes]:
    """Pack `messages` into as few frames as possible, each at most `size_bytes_max` unless one message is larger."""
    frames = []
    frame = Frame()
    remaining = size_bytes_max - _FRAME_RESERVE_BYTES
    for message in messages:
        # Allow five bytes for the length prefix and one for the tag.
        size = message.ByteSize() + 6
        if size > remaining and frame.messages:
            frames.append(frame.SerializeToString())
            frame = Frame()
            remaining = size_bytes_max - _FRAME_RESERVE_BYTES
        frame.messages.append(message)
        remaining -= size
    if frame.messages:
        frames.append(frame.SerializeToString())
    return frames
