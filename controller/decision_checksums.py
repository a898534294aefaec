"""Compare what the controllers have made of the same commands, and stop one that a majority contradicts.

Raft makes the commands equal, but not the records that each controller computes from them. A checksum covers the
records of one command without their causes, whose wording may change with the release.

Only the last commands have checksums, so a stopped controller leaves a file that makes its later starts fail.
"""

import asyncio
import logging
from collections import Counter, deque
from collections.abc import Mapping
from typing import Final

import crc32c

from cluster.diagnostics.outage import majority
from cluster.ids import Endpoint, controller_name
from cluster.metadata.messages import CHECKSUMS, ChecksumsRequest, ChecksumsResponse, DecisionChecksum
from cluster.metadata.records import Cause, CausedRecord
from cluster.metadata.serde import codec
from cluster.seams import Clock, Disk, Net, Quorum, Unavailable
from cluster.storage import replace_file
from cluster.structures.bounded_dicts import evict_oldest
from cluster.timeouts import ATTEMPT_MS
from controller.machine import RECENT_DECISIONS_MAX, RecentDecision
from controller.raft.barrier import StorageCorrupt

log = logging.getLogger(__name__)

#: In the controller's directory. Only its presence counts; its text is for the operator.
MARKER_FILE: Final = "wrong-metadata"
INTERVAL_MS: Final = 1000
#: How many records are encoded between two pauses.
_STEP_RECORDS: Final = 200
_NO_CAUSE: Final = Cause(event="", rule="")

_CURE: Final = (
    "Give it the release of the other controllers, delete its directory __cluster_metadata, and start it: it then "
    "copies the metadata from them"
)


class DecisionsDiverged(StorageCorrupt):
    """A majority of the voters has computed other records from a command than this controller."""

    def __init__(self, node_id: int, index: int, others: list[int]) -> None:
        super().__init__(
            f"controller {node_id} has decided command {index} differently from controllers "
            f"{' and '.join(map(str, others))}, so its metadata is wrong, and it is stopping. {_CURE}"
        )


def refuse_wrong_metadata(disk: Disk) -> None:
    """Raise StorageCorrupt if the controller whose directory is `disk` was stopped for wrong metadata."""
    if disk.exists(MARKER_FILE):
        raise StorageCorrupt(
            "this controller was stopped because it has decided a command differently from the others, so its metadata "
            f"is wrong ({disk.full_path(MARKER_FILE)} has the details). {_CURE}"
        )


def find_differences(
    own: Mapping[int, DecisionChecksum], theirs: Mapping[int, ChecksumsResponse]
) -> dict[DecisionChecksum, list[int]]:
    """Return the peers' checksums that contradict this controller's for the same command, each with its peers."""
    differences: dict[DecisionChecksum, list[int]] = {}
    for peer, response in sorted(theirs.items()):
        for each in response.checksums:
            mine = own.get(each.index)
            if mine is not None and mine.command == each.command and mine.records != each.records:
                differences.setdefault(each, []).append(peer)
    return differences


class DecisionChecksums:
    """Serves this controller's checksums, and compares them with its peers'. It takes its work from `decisions`."""

    def __init__(self, quorum: Quorum, net: Net, disk: Disk, clock: Clock, decisions: deque[RecentDecision]) -> None:
        self._disk = disk
        self._quorum = quorum
        self._net = net
        self._clock = clock
        self._decisions = decisions
        #: By index, in ascending order.
        self._own: dict[int, DecisionChecksum] = {}
        #: No further checksum will be added up to this index.
        self._last_index = 0
        #: For each peer, the index up to which no checksum of it differs.
        self._agreed_indexes: Counter[int] = Counter()
        self._reported: set[int] = set()
        net.serve_call(CHECKSUMS, self._serve)

    async def run(self) -> None:
        """Runs until cancelled. Raises DecisionsDiverged."""
        while True:
            await self._clock.sleep_ms(INTERVAL_MS)
            await self._compute_checksums()
            await self._compare()

    async def _compute_checksums(self) -> None:
        encode = codec(CausedRecord).encode
        encoded_count = 0
        # Entries that are not commands, or that a snapshot has replaced, get no checksum.
        applied_index = self._quorum.applied_index
        for _ in range(len(self._decisions)):
            decision = self._decisions.popleft()
            checksum = 0
            for item in decision.records:
                checksum = crc32c.crc32c(encode(CausedRecord(record=item.record, cause=_NO_CAUSE)), checksum)
                encoded_count += 1
                if encoded_count % _STEP_RECORDS == 0:
                    await self._clock.sleep_ms(1)
            self._own[decision.index] = DecisionChecksum(
                index=decision.index, command=decision.command_checksum, records=checksum
            )
            if len(self._own) > RECENT_DECISIONS_MAX:
                evict_oldest(self._own)
        self._last_index = applied_index

    async def _serve(self, _peer: str, data: bytes) -> bytes:
        after_index = codec(ChecksumsRequest).decode(data).after_index
        checksums = tuple(each for index, each in self._own.items() if index > after_index)
        return codec(ChecksumsResponse).encode(ChecksumsResponse(checksums=checksums, last_index=self._last_index))

    async def _compare(self) -> None:
        quorum = self._quorum
        addresses = {
            peer: address
            for peer, address in quorum.addresses().items()
            if peer != quorum.node_id
            and peer in quorum.voter_ids
            and quorum.announced_rules(peer)
            and quorum.announced_address(peer) is not None
            and self._agreed_indexes[peer] < self._last_index
        }
        results = await asyncio.gather(*(self._request(peer, address) for peer, address in addresses.items()))
        responses = {peer: each for peer, each in zip(addresses, results, strict=True) if each is not None}
        differing: set[int] = set()
        for checksum, peers in find_differences(self._own, responses).items():
            if len(peers) >= majority(len(quorum.voter_ids)):
                error = DecisionsDiverged(quorum.node_id, checksum.index, peers)
                self._leave_marker(error)
                raise error
            differing.update(peers)
            for peer in sorted(set(peers) - self._reported):
                self._reported.add(peer)
                log.error(
                    "controllers %d and %d have decided command %d differently. The one that a majority of the voters "
                    "contradicts will stop, so start all controllers",
                    quorum.node_id,
                    peer,
                    checksum.index,
                )
        for peer in sorted(responses.keys() - differing):
            self._agreed_indexes[peer] = min(self._last_index, responses[peer].last_index)
            self._reported.discard(peer)

    def _leave_marker(self, error: DecisionsDiverged) -> None:
        """This blocks the event loop on purpose, because the controller must serve nothing more."""
        try:
            # An empty file needs no space, and so can be created on a full disk.
            self._disk.open(MARKER_FILE, create=True).close()
            self._disk.fsync_dir("")
            replace_file(self._disk, MARKER_FILE, f"{error}\n".encode())
        except OSError as failure:
            log.error("%s cannot be written: %s", self._disk.full_path(MARKER_FILE), failure)

    async def _request(self, peer: int, address: Endpoint) -> ChecksumsResponse | None:
        request = codec(ChecksumsRequest).encode(ChecksumsRequest(after_index=self._agreed_indexes[peer]))
        try:
            return codec(ChecksumsResponse).decode(
                await self._net.call(address, CHECKSUMS, request, ATTEMPT_MS, receiver=controller_name(peer))
            )
        except (Unavailable, ValueError):
            return None
