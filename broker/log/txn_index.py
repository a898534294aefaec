"""The aborted transactions of a segment, in Kafka's .txnindex format.

The file exists only once there is an entry. read_committed consumers get the entries that overlap what they fetch.
The format has no checksum, so the entries are kept in memory once they have been read or written. Source: KIP-98.
"""

from contextlib import suppress
from struct import Struct
from typing import Final, NamedTuple

from broker.log.files import FileCache
from broker.log.scan import FileMissing
from cluster.storage import replace_file

_ENTRY: Final = Struct(">hqqqq")
_VERSION: Final = 0


class AbortedTxn(NamedTuple):
    """Offsets are inclusive; `last_offset` is that of the marker."""

    producer_id: int
    first_offset: int
    last_offset: int
    #: The partition's last stable offset just after this transaction was aborted.
    last_stable_offset: int


class TxnIndex:
    """The index in the file at `path`, which need not exist."""

    def __init__(self, files: FileCache, path: str, *, exists: bool) -> None:
        self._files = files
        self.path = path
        self.exists = exists
        #: The size of the entries. For those that are not read yet, whoever has found the file sets it.
        self.size = 0
        #: The whole entries of the file. None until they are read.
        self._content: bytearray | None = None if exists else bytearray()

    def _load(self) -> bytearray:
        if self._content is None:
            try:
                file = self._files.get(self.path)
            except FileNotFoundError:
                raise FileMissing(self.path) from None
            size = file.size()
            self._content = bytearray(file.pread(size - size % _ENTRY.size, 0))
        return self._content

    def entries(self) -> list[AbortedTxn]:
        """Return the entries in marker order, skipping those of another version and a partial one at the end."""
        return [AbortedTxn(*fields[1:]) for fields in _ENTRY.iter_unpack(self._load()) if fields[0] == _VERSION]

    def append(self, aborted: AbortedTxn) -> None:
        content, entry = self._load(), _ENTRY.pack(_VERSION, *aborted)
        # The marker is in the log already, so the entry must not get lost with a file that has vanished.
        with suppress(FileNotFoundError):
            if not self.exists:
                self._files.disk.open(self.path, create=True).close()
            self._files.get(self.path).pwrite((entry,), len(content))
        self.exists = True
        content += entry
        self.size = len(content)

    @property
    def is_available(self) -> bool:
        """Whether the entries are in memory or in their file."""
        return self._content is not None or self._files.disk.exists(self.path)

    @property
    def loaded_content(self) -> bytes:
        """The entries in their file's format, or nothing if they have not been read."""
        return bytes(self._content or b"")

    def truncate(self, offset: int) -> None:
        """Forget the transactions whose marker is at or above `offset`."""
        if self.exists:
            size = sum(entry.last_offset < offset for entry in self.entries()) * _ENTRY.size
            self._files.get(self.path).truncate(size)
            del self._load()[size:]
            self.size = size

    def forget(self, first_offset: int, next_offset: int) -> None:
        """Forget the transactions that lie within these offsets. Without its marker, a client never ends an abort."""
        entries = self.entries()
        kept = [each for each in entries if each.first_offset < first_offset or each.last_offset >= next_offset]
        if kept != entries:
            self.rewrite(kept)

    def rewrite(self, entries: list[AbortedTxn]) -> None:
        """Durably replace all entries."""
        content = b"".join(_ENTRY.pack(_VERSION, *entry) for entry in entries)
        self._files.discard(self.path)
        replace_file(self._files.disk, self.path, content)
        self.exists, self.size, self._content = True, len(content), bytearray(content)

    def remove(self) -> None:
        """Delete the index and its file."""
        if self.exists:
            self._files.discard(self.path)
            with suppress(FileNotFoundError):
                self._files.disk.unlink(self.path)
            self.exists, self.size = False, 0
            self._content = bytearray()
