"""Store the state machine's snapshot in the file `snapshot`, and reassemble a snapshot received in chunks.

An unreadable snapshot is never treated as missing: the voter could otherwise become leader with an empty state.
The state itself is opaque to this module.
"""

from struct import Struct
from typing import Final

import crc32c

from cluster.seams import Disk, File, Unreadable
from cluster.structures.value_class import value_class
from controller.raft.barrier import (
    Barrier,
    StorageDamaged,
    StorageFailed,
    recovery_advice,
    rename_into_place,
    write_temporary,
)
from controller.raft.voter_set import VoterSet, decode_voters, encode_voters

_MAGIC: Final = b"BLRAFTS1"
#: In this format the set of voters precedes the state. Releases that cannot change the voters refuse it.
_MAGIC_WITH_VOTERS: Final = b"BLRAFTS2"
_HEADER: Final = Struct("<8sIQQQ")  # magic, checksum of the rest, last index, last term, length of the body
_VOTERS_HEADER: Final = Struct("<QI")  # index of the entry that held the set, length of the set
_CHECKSUM: Final = Struct("<I")
_CHECKSUM_AT: Final = 12


@value_class(frozen=True, slots=True, kw_only=True)
class Snapshot:
    """The state after the entry (last_index, last_term) was applied."""

    last_index: int
    last_term: int
    state: bytes
    #: None while the log holds no set of voters.
    voters: VoterSet | None = None


def encode_snapshot(snapshot: Snapshot) -> bytes:
    """Return the content of the snapshot file, which is also the format sent to other voters."""
    magic, prefix = _MAGIC, b""
    if snapshot.voters is not None:
        voters = encode_voters(snapshot.voters.addresses)
        magic, prefix = _MAGIC_WITH_VOTERS, _VOTERS_HEADER.pack(snapshot.voters.index, len(voters)) + voters
    length = len(prefix) + len(snapshot.state)
    head = _HEADER.pack(magic, 0, snapshot.last_index, snapshot.last_term, length) + prefix
    checksum = crc32c.crc32c(snapshot.state, crc32c.crc32c(head[_CHECKSUM_AT:]))
    return head[:8] + _CHECKSUM.pack(checksum) + head[_CHECKSUM_AT:] + snapshot.state


def decode_snapshot(data: bytes) -> Snapshot:
    """Parse the output of `encode_snapshot`. Raises ValueError if `data` is incomplete or corrupt."""
    if len(data) < _HEADER.size:
        raise ValueError(f"a snapshot of {len(data)} bytes is shorter than its header")
    magic, checksum, last_index, last_term, length = _HEADER.unpack_from(data)
    if magic not in (_MAGIC, _MAGIC_WITH_VOTERS):
        raise ValueError("not a snapshot")
    if length != len(data) - _HEADER.size:
        raise ValueError(f"the snapshot's state has {len(data) - _HEADER.size} bytes instead of {length}")
    if crc32c.crc32c(memoryview(data)[_CHECKSUM_AT:]) != checksum:
        raise ValueError("the snapshot's checksum is wrong")
    if magic == _MAGIC:
        return Snapshot(last_index=last_index, last_term=last_term, state=data[_HEADER.size :])
    start = _HEADER.size + _VOTERS_HEADER.size
    if len(data) < start:
        raise ValueError("the snapshot lacks its set of voters")
    voters_index, voters_length = _VOTERS_HEADER.unpack_from(data, _HEADER.size)
    end = start + voters_length
    if end > len(data) or not 0 < voters_index <= last_index:
        raise ValueError("the snapshot's set of voters is invalid")
    voters = decode_voters(data[start:end], voters_index)
    return Snapshot(last_index=last_index, last_term=last_term, state=data[end:], voters=voters)


class SnapshotStore:
    """Stores a voter's single snapshot on its disk."""

    def __init__(self, disk: Disk, path: str, size_bytes_max: int) -> None:
        self._disk = disk
        self._path = path
        self._size_bytes_max = size_bytes_max
        #: How often the file was replaced.
        self.saves = 0
        #: The last entry of the snapshot that was loaded or saved last.
        self._last_index = 0

    def load(self) -> Snapshot | None:
        """Return the stored snapshot, or None if there is none. Raises StorageDamaged if it is corrupt. Blocks."""
        try:
            if not self._disk.exists(self._path):
                return None
            file = self._disk.open(self._path)
            try:
                size = file.size()
                if size > self._size_bytes_max + _HEADER.size:
                    raise self._corrupt(f"{size} bytes exceed {self._size_bytes_max}")
                data = file.pread(size, 0)
            finally:
                file.close()
        except Unreadable as error:
            raise self._corrupt("the disk cannot read it") from error
        except OSError as error:
            raise StorageFailed(f"reading {self._path}: {error}") from error
        try:
            snapshot = decode_snapshot(data)
        except ValueError as error:
            raise self._corrupt(str(error)) from error
        self._last_index = snapshot.last_index
        return snapshot

    def is_intact(self) -> bool:
        """Return whether the disk holds the current snapshot with its checksum. Blocks, and may run as a job."""
        try:
            size = min(self._disk.file_size(self._path), self._size_bytes_max + _HEADER.size)
            return decode_snapshot(self._disk.read_uncached(self._path, size, 0)).last_index == self._last_index
        except (FileNotFoundError, Unreadable, ValueError):
            return False

    def _corrupt(self, reason: str) -> StorageDamaged:
        damage = f"raft snapshot {self._disk.full_path(self._path)}: {reason}"
        return StorageDamaged(damage, recovery_advice(self._disk, self._path))

    def save(self, snapshot: Snapshot) -> Barrier:
        """Replace the snapshot atomically. The old snapshot is kept until the new one is durable."""
        content = encode_snapshot(snapshot)
        if len(content) > self._size_bytes_max + _HEADER.size:
            raise StorageFailed(f"a state of {len(snapshot.state)} bytes exceeds {self._size_bytes_max}")
        yield from write_temporary(self._disk, self._path, [content])
        yield from rename_into_place(self._disk, self._path)
        self.saves += 1
        self._last_index = snapshot.last_index

    def open(self) -> File:
        """Open the snapshot for sending. The open file is unaffected by later saves. Raises StorageFailed."""
        try:
            return self._disk.open(self._path)
        except OSError as error:
            raise StorageFailed(f"opening {self._path}: {error}") from error


class IncomingSnapshot:
    """Reassembles one snapshot from chunks, which must arrive in order and from the same leader and term."""

    def __init__(self, size_bytes_max: int) -> None:
        self._size_bytes_max = size_bytes_max + _HEADER.size
        self._source: tuple[int, ...] = ()
        self._size = 0
        self._received = 0
        self._chunks: list[bytes] = []

    def clear(self) -> None:
        self._source = ()
        self._received = 0
        self._chunks = []

    def add(self, source: tuple[int, ...], offset: int, size: int, data: bytes) -> bytes | None:
        """Add a chunk. Return the whole snapshot file after the last chunk, otherwise None.

        `source` identifies the leader, term and snapshot. If the chunk is not the expected one, this drops all received
        chunks and raises ValueError.
        """
        if offset == 0:
            self.clear()
            self._source, self._size = source, size
        is_expected = source == self._source and size == self._size and offset == self._received
        if not is_expected or size > self._size_bytes_max or offset + len(data) > size or not data:
            self.clear()
            raise ValueError(f"unexpected chunk at offset {offset} of a {size}-byte snapshot from {source}")
        self._chunks.append(data)
        self._received += len(data)
        if self._received < size:
            return None
        whole = b"".join(self._chunks)
        self.clear()
        return whole
