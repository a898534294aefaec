"""The streams between the controllers of a quorum.

Each voter has one outgoing stream to every peer, which is reconnected when it breaks, and one incoming stream from it.
Frames are delivered in order and at most once. A broken stream loses only a suffix of its frames, and the break is
always reported. All queues are bounded: an incoming stream is paused while too many of its frames are unprocessed, and
a peer that stops reading is disconnected.

A controller connects to the voters, to its contacts, and to every controller that has connected to it, because it may
not know yet that this one is a voter. Peers are identified by their Net name. A peer with a different founding id (the
random id chosen when a cluster is bootstrapped) is rejected, and so is a second process with a connected peer's id.
"""

import asyncio
import logging
import re
from collections import deque
from collections.abc import Callable, Mapping, Sequence

from google.protobuf.message import DecodeError

from cluster.diagnostics.outage import WarningSchedule, majority
from cluster.ids import Endpoint, controller_name
from cluster.net.failures import cancel_and_wait
from cluster.rpc.raft_pb2 import Frame, Greeting, Message
from cluster.seams import Clock, Net, NetError, Rng, Spawner, Stream, Task, Unavailable
from cluster.tasks.backoff import RetryDelays, with_jitter
from cluster.timeouts import ATTEMPT_MS
from controller.raft.settings import RaftSettings
from controller.raft.voter import Connected, Disconnected, Event, IncomingStreamClosed, Received
from controller.raft.voter_set import VoterSet, initial_set

METHOD = "blumfeld.raft.Raft/Stream"

#: Bytes reserved for a frame's overhead. A single message always fits in a frame.
_FRAME_RESERVE_BYTES = 1024
#: The maximum number of controllers outside the set of voters that may be connected.
_NON_VOTERS_MAX = 32
_NAME = re.compile(r"controller-(0|[1-9][0-9]{0,9})")

log = logging.getLogger(__name__)


class _Link:
    """The state of the outgoing stream to one peer."""

    def __init__(self) -> None:
        self.stream: Stream | None = None
        #: Where `stream` leads.
        self.address: Endpoint | None = None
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

    def enqueue(self, frame: bytes) -> None:
        self.queue.append(frame)
        self.queue_bytes += len(frame)
        self.wake.set()


class _Inbox:
    """The state of the incoming stream from one peer, and what the peer has said about itself."""

    def __init__(self) -> None:
        self.stream: Stream | None = None
        #: The number and the size of the unprocessed frames.
        self.frames = 0
        self.size_bytes = 0
        self.has_capacity = asyncio.Event()
        self.has_capacity.set()
        self.founding_id = b""
        #: None if the peer runs a release that sends no greeting.
        self.greeting: Greeting | None = None
        #: The rules that the peer announced on its last stream. None before its first.
        self.rules: int | None = None
        self.refuses_unclean_elections = False
        #: Whether the last stream ended so soon after a frame that neither side can have closed it for silence.
        self.has_hung_up = False
        #: Schedules the warnings about refused streams.
        self.refusals = WarningSchedule()


class StreamTransport:
    """Carries Raft messages over streams. Calls `wake` whenever `take_events` has new events.

    `configured` holds the addresses from the configuration, which override the stored ones, and this node's own.
    """

    def __init__(
        self,
        *,
        node_id: int,
        configured: Mapping[int, Endpoint],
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
        self._configured = configured
        self._voters = initial_set(configured)
        self._contacts: Mapping[int, Endpoint] = {}
        self._links: dict[int, _Link] = {}
        self._inboxes: dict[int, _Inbox] = {}
        self._events: deque[tuple[Event, Stream | None]] = deque()
        self._founding_id = b""
        self._is_running = False
        net.serve_stream(METHOD, self._serve)

    def start(self) -> None:
        self._is_running = True
        self._update_links()

    def stop(self) -> None:
        """Close all streams and stop reconnecting."""
        self._is_running = False
        for link in self._links.values():
            if link.task is not None:
                link.task.cancel()
            if link.stream is not None:
                link.stream.abort()
        for inbox in self._inboxes.values():
            if inbox.stream is not None:
                inbox.stream.abort()

    # Peers

    def set_quorum(self, founding_id: bytes, voters: VoterSet) -> None:
        """Set this node's founding id and voters, tell the peers, and disconnect peers with another founding id."""
        if founding_id == self._founding_id and voters is self._voters:
            return
        self._founding_id, self._voters = founding_id, voters
        for peer, link in self._links.items():
            if link.stream is not None:
                link.enqueue(self._greeting_frame(peer))
        for peer in self.foreign_peers:
            if (stream := self._inboxes[peer].stream) is not None:
                stream.abort()
        self._update_links()

    def set_contacts(self, contacts: Mapping[int, Endpoint]) -> None:
        """Set the controllers to connect to in addition to the voters."""
        self._contacts = contacts
        self._update_links()

    @property
    def foreign_peers(self) -> list[int]:
        """The peers with a different founding id, whose logs are unrelated to this voter's."""
        return [peer for peer, inbox in sorted(self._inboxes.items()) if self._is_foreign(inbox)]

    def foreign_majority(self, *, has_initial_voters: bool) -> list[int]:
        """Return the foreign peers that form the majority of a quorum in which this node is a voter, if any do.

        Once this node's voters have changed, the peers' own set does not count: they may be former voters that started
        a new cluster from an outdated list.
        """
        foreign = self.foreign_peers
        greetings = (self._inboxes[peer].greeting for peer in foreign if has_initial_voters)
        for voters in (self._voters.ids, *(greeting.voter_ids for greeting in greetings if greeting is not None)):
            among = [peer for peer in foreign if peer in voters]
            if self._node_id in voters and len(among) >= majority(len(voters)):
                return among
        return []

    def announced_address(self, peer: int) -> Endpoint | None:
        """Return the address that `peer` gives for itself, or None if it is not connected or gives none."""
        if peer == self._node_id:
            return self._configured[peer]
        inbox = self._inboxes.get(peer)
        if inbox is None or inbox.stream is None or inbox.greeting is None:
            return None
        return Endpoint(inbox.greeting.host, inbox.greeting.port)

    def has_hung_up(self, peer: int) -> bool:
        """See `Quorum.has_hung_up`."""
        return peer in self._inboxes and self._inboxes[peer].has_hung_up

    def announced_rules(self, peer: int) -> int | None:
        """See `Quorum.announced_rules`."""
        if peer == self._node_id:
            return self._settings.rules
        inbox = self._inboxes.get(peer)
        return None if inbox is None else inbox.rules

    def refuses_unclean_elections(self, peer: int) -> bool:
        """See `Quorum.refuses_unclean_elections`."""
        return peer in self._inboxes and self._inboxes[peer].refuses_unclean_elections

    def addresses(self) -> dict[int, Endpoint]:
        """Return the best known address of this node and of each peer, sorted by id."""
        candidates = {peer: self._candidates(peer) for peer in sorted({self._node_id, *self._links})}
        return {peer: addresses[0] for peer, addresses in candidates.items() if addresses}

    def _candidates(self, peer: int) -> list[Endpoint]:
        """Return the addresses at which `peer` may listen, the most likely first."""
        link = self._links.get(peer)
        connected = link.address if link is not None and link.stream is not None else None
        announced = self.announced_address(peer)
        if peer in self._configured:
            # The peer may have moved. A stored address may be that of the cluster from which this one was copied.
            known = [connected, self._configured[peer], announced]
        else:
            known = [connected, announced, self._contacts.get(peer), self._voters.addresses.get(peer)]
        return [address for address in dict.fromkeys(known) if address is not None]

    def _is_foreign(self, inbox: _Inbox) -> bool:
        return bool(self._founding_id and inbox.founding_id) and inbox.founding_id != self._founding_id

    def _is_wanted(self, peer: int) -> bool:
        is_known = peer in self._voters.ids or peer in self._contacts or self.announced_address(peer) is not None
        return self._is_running and is_known and peer != self._node_id

    def _update_links(self) -> None:
        """Connect to new peers, and disconnect from former ones."""
        for peer in sorted({*self._voters.ids, *self._contacts, *self._inboxes, *self._links}):
            link = self._links.get(peer)
            if link is None and self._is_wanted(peer):
                link = self._links[peer] = _Link()
                link.task = self._spawner.spawn(self._dial(peer, link), f"raft-dial-{peer}")
            elif link is not None and link.stream is not None and not self._is_wanted(peer):
                link.stream.abort()

    def _greeting_frame(self, peer: int) -> bytes:
        own = self._configured[self._node_id]
        greeting = Greeting(
            receiver_id=peer,
            host=own.host,
            port=own.port,
            voter_ids=self._voters.ids,
            rules=self._settings.rules,
            refuses_unclean_elections=self._settings.refuses_unclean_elections,
        )
        return Frame(founding=self._founding_id, greeting=greeting).SerializeToString()

    # Interface to the voter

    def take_events(self) -> Sequence[Event]:
        """Return the events since the last call, in order."""
        events = []
        while self._events:
            event, stream = self._events.popleft()
            match event:
                case Connected(peer) if peer in self._links:
                    self._links[peer].reported_stream = stream
                case Received(peer, _):
                    inbox = self._inboxes[peer]
                    inbox.frames = inbox.size_bytes = 0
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
        """Return the voters that have no outgoing stream, each with its last error."""
        links = sorted(self._links.items())
        return {peer: link.last_error for peer, link in links if link.stream is None and peer in self._voters.ids}

    def send(self, outbox: Mapping[int, Sequence[Message]]) -> None:
        """Queue the messages of one round. Messages meant for a stream that has since broken are dropped."""
        for peer, messages in outbox.items():
            link = self._links.get(peer)
            if link is None or link.stream is None or link.stream is not link.reported_stream:
                continue
            for frame in pack_frames(messages, self._net.max_message_bytes):
                link.enqueue(frame)
            if link.queue_bytes > 4 * self._settings.outbox_bytes_max:
                log.warning("raft: disconnecting controller %d, which is not reading its messages", peer)
                link.stream.abort()

    def _report(self, event: Event, stream: Stream | None = None) -> None:
        self._events.append((event, stream))
        self._wake()

    # Incoming

    async def _serve(self, name: str, stream: Stream) -> None:
        if not self._is_running:
            return
        match = _NAME.fullmatch(name)
        if match is None or (peer := int(match[1])) == self._node_id or peer >= 2**31:
            log.warning("raft: rejecting %r, which is not a peer in this quorum", name)
            return
        try:
            frame = Frame.FromString(await stream.recv())
            if (inbox := self._admit(peer, frame)) is not None:
                await self._read(peer, inbox, stream, frame)
        except NetError:
            pass
        except DecodeError as error:
            log.error("raft: undecodable frame from controller %d: %s", peer, error)

    def _admit(self, peer: int, first: Frame) -> _Inbox | None:
        """Return the inbox for a new stream from `peer`, or None to reject the stream."""
        is_voter = peer in self._voters.ids
        if not (first.greeting.receiver_id == self._node_id if first.HasField("greeting") else is_voter):
            return None
        if peer not in self._inboxes:
            non_voters = {other: inbox for other, inbox in self._inboxes.items() if other not in self._voters.ids}
            if not is_voter and len(non_voters) >= _NON_VOTERS_MAX:
                idle = [other for other, inbox in non_voters.items() if inbox.stream is None and not inbox.frames]
                if not idle:
                    return None
                del self._inboxes[idle[0]]
            self._inboxes[peer] = _Inbox()
        inbox, refusal = self._inboxes[peer], self._refusal(peer, first)
        if inbox.refusals.due(refusal is not None, self._clock.now_ms()) is not None:
            log.error("raft: a stream of controller %d is refused: %s", peer, refusal)
        return inbox if refusal is None else None

    def _refusal(self, peer: int, first: Frame) -> str | None:
        """Return why a stream that starts with `first` would endanger the quorum, or None."""
        if not first.HasField("greeting"):
            # It would count majorities among the voters of its configuration.
            return "it runs a release without kraft.version=1: upgrade it" if self._voters.index else None
        present, claimed = self.announced_address(peer), Endpoint(first.greeting.host, first.greeting.port)
        if present in (None, claimed):
            return None
        # If the peer has moved, its old stream breaks within the lease, and a later attempt succeeds.
        return f"a process at {claimed} claims its id, but it runs at {present}: give each node its own node.id"

    async def _read(self, peer: int, inbox: _Inbox, stream: Stream, frame: Frame) -> None:
        """Replace the stream of `inbox`, and report `frame` and all later ones until the stream ends."""
        settings = self._settings
        previous, inbox.stream, inbox.greeting = inbox.stream, stream, None
        inbox.has_hung_up, heard_ms = False, self._clock.now_ms()
        if previous is not None:
            previous.abort()
        try:
            if not self._accepts(peer, inbox, frame):
                return
            inbox.rules = frame.greeting.rules
            inbox.refuses_unclean_elections = frame.greeting.refuses_unclean_elections
            self._update_links()
            if peer in self._links:
                # The peer is up, so reconnect to it without waiting.
                self._links[peer].dial_now.set()
            while inbox.stream is stream and self._accepts(peer, inbox, frame):
                heard_ms = self._clock.now_ms()
                inbox.frames += 1
                inbox.size_bytes += frame.ByteSize()
                self._report(Received(peer, list(frame.messages)))
                frame = Frame.FromString(await stream.recv())
                while inbox.frames >= settings.inbox_frames_max or inbox.size_bytes >= settings.inbox_bytes_max:
                    inbox.has_capacity.clear()
                    await inbox.has_capacity.wait()
        finally:
            if inbox.stream is stream:
                inbox.stream = None
                inbox.has_hung_up = self._clock.now_ms() - heard_ms < settings.election_timeout_min_ms
                self._report(IncomingStreamClosed(peer))
                self._update_links()

    def _accepts(self, peer: int, inbox: _Inbox, frame: Frame) -> bool:
        """Record what `frame` says about its sender, and return whether to accept the sender's messages."""
        has_greeting = frame.HasField("greeting")
        if has_greeting:
            inbox.greeting = frame.greeting
        if (has_greeting or frame.founding) and frame.founding != inbox.founding_id:
            inbox.founding_id = frame.founding
            if self._is_foreign(inbox):
                log.error("raft: controller %d has a different founding id, so its messages are ignored", peer)
        return not self._is_foreign(inbox)

    # Outgoing

    async def _dial(self, peer: int, link: _Link) -> None:
        """Keep a stream to `peer` open for as long as it is wanted. Each attempt tries the next of its addresses."""
        settings = self._settings
        delays, attempts = RetryDelays(settings.redial_min_ms, settings.redial_max_ms), 0
        while self._is_wanted(peer):
            link.dial_now.clear()
            candidates = self._candidates(peer)
            try:
                if not candidates:
                    raise Unavailable("its address is unknown")
                address, attempts = candidates[attempts % len(candidates)], attempts + 1
                stream = await self._net.open(address, METHOD, ATTEMPT_MS, receiver=controller_name(peer))
            except NetError as error:
                link.last_error = str(error)
            else:
                link.address, opened_ms = address, self._clock.now_ms()
                await self._use(peer, link, stream)
                if self._clock.now_ms() - opened_ms >= settings.redial_max_ms:
                    # The peer did not reject the stream, so start with the same address.
                    delays.reset()
                    attempts -= 1
            if peer in self._inboxes and self._inboxes[peer].stream is not None:
                # The peer is up, so retry soon. gRPC may keep reporting an old connection error for a while.
                delays.shorten_to(settings.redial_live_peer_max_ms)
            await self._back_off(link, with_jitter(delays.next_ms(), self._rng))
        del self._links[peer]

    async def _use(self, peer: int, link: _Link, stream: Stream) -> None:
        """Send on `stream` until it breaks."""
        link.enqueue(self._greeting_frame(peer))
        link.stream = stream
        self._report(Connected(peer), stream)
        self._update_links()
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
            await cancel_and_wait(watch)

    async def _back_off(self, link: _Link, backoff_ms: int) -> None:
        timer = self._clock.call_later_ms(backoff_ms, link.dial_now.set)
        try:
            await link.dial_now.wait()
        finally:
            timer.cancel()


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
