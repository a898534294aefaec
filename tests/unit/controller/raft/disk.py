"""An in-memory disk that can lose unsynced data, tear writes, fail, and kill the process on demand.

It gives only a file system's guarantees. A write is visible immediately and durable after `sync`. A name is visible
immediately and durable after `fsync_dir`. `power_loss` decides randomly which other changes survive.
"""

import asyncio
import random
from collections.abc import Sequence

from cluster.host.jobs import run_now
from cluster.seams import Buffer

SECTOR = 512


class Killed(BaseException):
    """The process died in the middle of a call to the disk."""


class _Inode:
    def __init__(self) -> None:
        self.content = bytearray()
        self.durable = b""
        #: Writes and truncations since the last sync: (offset, data) or (size, None).
        self.pending: list[tuple[int, bytes | None]] = []

    def apply(self, offset: int, data: bytes | None) -> None:
        if data is None:
            del self.content[offset:]
            self.content.extend(bytes(offset - len(self.content)))
        else:
            if len(self.content) < offset:
                self.content.extend(bytes(offset - len(self.content)))
            self.content[offset : offset + len(data)] = data

    def power_loss(self, rng: random.Random, scatter: bool) -> None:
        """Keep a prefix of the unsynced data, or with `scatter` any sectors of it."""
        self.content = bytearray(self.durable)
        keep = rng.randint(0, len(self.pending))
        for number, (offset, data) in enumerate(self.pending):
            if data is None:
                if number < keep:
                    self.apply(offset, None)
            elif scatter:
                for start in range(0, len(data), SECTOR):
                    if rng.random() < 0.5:
                        self.apply(offset + start, data[start : start + SECTOR])
            elif number < keep:
                self.apply(offset, data)
            elif number == keep:
                self.apply(offset, data[: rng.randint(0, len(data))])
        self.durable = bytes(self.content)
        self.pending = []


class MemoryFile:
    def __init__(self, disk: "MemoryDisk", path: str, inode: _Inode) -> None:
        self.path = path
        self._disk = disk
        self._inode = inode

    def size(self) -> int:
        return len(self._inode.content)

    def pread(self, length: int, offset: int) -> bytes:
        return bytes(self._inode.content[offset : offset + length])

    def load(self, length: int, offset: int) -> None:
        return None

    def pwrite(self, buffers: Sequence[Buffer], offset: int) -> int:
        data = b"".join(buffers)
        self._disk.spend(len(data))
        self._inode.apply(offset, data)
        self._inode.pending.append((offset, data))
        self._disk.step()
        return len(data)

    def truncate(self, size: int) -> None:
        self._inode.apply(size, None)
        self._inode.pending.append((size, None))
        self._disk.step()

    def sync(self) -> None:
        if self._disk.sync_error is not None:
            raise self._disk.sync_error
        self._inode.durable = bytes(self._inode.content)
        self._inode.pending = []
        self._disk.syncs += 1
        self._disk.step()

    def sync_and_drop_cache(self, start: int = 0) -> None:
        self.sync()

    async def sync_async(self) -> None:
        if self._disk.sync_s:
            await asyncio.sleep(self._disk.sync_s)
        self.sync()

    def close(self) -> None:
        pass


class MemoryDisk:
    """A `Disk` with `free` bytes of space. Call number `die_at` takes effect and then raises Killed."""

    def __init__(self) -> None:
        self.names: dict[str, _Inode] = {}
        self._durable_names: dict[str, _Inode] = {}
        self.folders = {""}
        self.free = 1 << 40
        self.syncs = 0
        self.steps = 0
        self.die_at = -1
        #: What an asynchronous sync takes.
        self.sync_s = 0.0
        self.sync_error: OSError | None = None

    def step(self) -> None:
        self.steps += 1
        if self.steps == self.die_at:
            raise Killed

    def spend(self, length: int) -> None:
        if length > self.free:
            raise OSError(28, "no space left on device")
        self.free -= length

    def open(self, path: str, *, create: bool = False) -> MemoryFile:
        if path not in self.names:
            if not create:
                raise FileNotFoundError(path)
            self.names[path] = _Inode()
        return MemoryFile(self, path, self.names[path])

    def lock(self, path: str) -> MemoryFile:
        return self.open(path, create=True)

    def exists(self, path: str) -> bool:
        return path in self.names or path in self.folders

    def listdir(self, path: str) -> list[str]:
        return sorted(name.rpartition("/")[2] for name in self.names if name.rpartition("/")[0] == path)

    def is_dir(self, path: str) -> bool:
        return path in self.folders

    def file_size(self, path: str) -> int:
        return self.open(path).size()

    def mkdir(self, path: str) -> None:
        self.folders.add(path)

    def rename(self, source: str, target: str) -> None:
        if source in self.folders:
            self.folders = self.folders - {source} | {target}
            for name in [name for name in self.names if name.startswith(f"{source}/")]:
                self.names[target + name.removeprefix(source)] = self.names.pop(name)
        else:
            self.names[target] = self.names.pop(source)
        self.step()

    def unlink(self, path: str) -> None:
        del self.names[path]

    def rmdir(self, path: str) -> None:
        self.folders.remove(path)

    def fsync_dir(self, path: str) -> None:
        self._durable_names = dict(self.names)
        self.step()

    async def fsync_dir_async(self, path: str) -> None:
        self.fsync_dir(path)

    def read_uncached(self, path: str, length: int, offset: int) -> bytes:
        return self.open(path).pread(length, offset)

    def start(self, work):
        return run_now(work)

    def full_path(self, path: str) -> str:
        return f"/disk/{path}"

    def free_bytes(self) -> int:
        return self.free

    def has_capacity(self, size: int) -> bool:
        return size <= self.free_bytes()

    def size_bytes(self) -> int:
        return 1 << 40

    # Fault injection

    def power_loss(self, rng: random.Random, scatter: bool) -> None:
        inodes = dict.fromkeys([*self._durable_names.values(), *self.names.values()])
        if rng.random() < 0.5:
            self.names = dict(self._durable_names)
        self._durable_names = dict(self.names)
        for inode in inodes:
            inode.power_loss(rng, scatter)
        self.die_at = -1

    def read(self, path: str) -> bytes:
        return bytes(self.names[path].content)

    def put(self, path: str, content: bytes) -> None:
        """Make `content` the durable content of the file at `path`."""
        inode = self.names[path] = _Inode()
        inode.content, inode.durable = bytearray(content), content
        self._durable_names[path] = inode

    def wipe(self) -> None:
        self.names, self._durable_names = {}, {}
