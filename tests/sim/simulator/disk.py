"""An in-memory Disk seam on which unsynced data may be lost, torn or corrupted by a power cut.

It gives only the guarantees of a real file system. A write is visible at once and durable after a sync; a name is
visible at once and durable after `fsync_dir` on its directory. A process exit loses nothing. A power cut keeps an
arbitrary subset of each file's unsynced sectors, and a prefix of each directory's changes. Blocking syncs take no
virtual time; asynchronous ones do, unless nothing has changed. A job does all its work at once, after a delay.
"""

import asyncio
import errno
import random
from collections import Counter, deque
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any, Final

from cluster.seams import Buffer, Unreadable, WouldBlock
from cluster.storage import free_deleted_segments
from tests.sim.simulator.loop import Process, ProcessExit

SECTOR: Final = 512
LARGE_DISK: Final = 1 << 40
#: How often an operation on a disk that hangs looks whether the disk responds again.
_HANG_S: Final = 1.0


class Inode:
    """One file: its visible content and its durable content."""

    def __init__(self) -> None:
        self.content = bytearray()
        self.durable = bytearray()
        #: The unsynced changes in order: (number, offset, data), or (number, size, None) for a truncation.
        self.pending: list[tuple[int, int, bytes | None]] = []
        #: The (start, end) ranges whose sync failed. They stay visible only while they are in the page cache.
        self.given_up: list[tuple[int, int]] = []
        #: The ranges that return read errors until they are overwritten.
        self.unreadable: list[tuple[int, int]] = []
        #: Bit rot: for each position, the bits that programs read wrongly until the byte is written again.
        self.rot: dict[int, int] = {}
        #: The space that the file occupies even without content.
        self.allocated = 0
        #: Whether the content is in the page cache.
        self.is_cached = True
        self.changes = 0
        self.lock: Process | None = None
        self.is_locked = False

    def change(self, offset: int, data: bytes | None) -> None:
        self.changes += 1
        self.pending.append((self.changes, offset, data))
        _apply(self.content, offset, data)
        if self.rot:
            self.rot = {at: bits for at, bits in self.rot.items() if at < offset or (data and at >= offset + len(data))}
        if self.given_up or self.unreadable:
            self.given_up = _without(self.given_up, offset, data)
            self.unreadable = _without(self.unreadable, offset, data)

    def sync(self, up_to: int) -> None:
        """Make the changes up to number `up_to` durable."""
        done = 0
        for number, offset, data in self.pending:
            if number > up_to:
                break
            _apply(self.durable, offset, data)
            done += 1
        del self.pending[:done]

    def fail_to_sync(self, up_to: int, *, for_good: bool) -> None:
        """Fail the sync of the changes up to number `up_to`: their data stays visible but never becomes durable.

        With `for_good`, their sectors become unreadable, except those that also held other data.
        """
        if for_good:
            self.given_up += _whole_sectors(
                (offset, offset + len(data)) for number, offset, data in self.pending if number <= up_to and data
            )
        for number, offset, data in self.pending:
            if number <= up_to:
                # The file size is metadata, which the file system writes independently.
                _apply(self.durable, max(offset + len(data), len(self.durable)) if data is not None else offset, None)
        self.pending = [change for change in self.pending if change[0] > up_to]
        for _, offset, data in self.pending:
            self.given_up = _without(self.given_up, offset, data)

    def sync_and_drop_cache(self) -> None:
        """Sync, and then make the visible content equal to the durable content."""
        assert not self.pending
        self._show_medium()

    def _show_medium(self) -> None:
        self.content = bytearray(self.durable)
        self.unreadable += self.given_up
        self.given_up = []

    def read(self, path: str, offset: int, length: int) -> bytes:
        for start, end in self.unreadable:
            if start < offset + length and offset < end:
                raise Unreadable(path, f"the medium has lost bytes {start} to {end}")
        data = self.content[offset : offset + length]
        data += bytes(max(min(length, self.allocated - offset) - len(data), 0))
        for at, bits in self.rot.items():
            if offset <= at < offset + len(data):
                data[at - offset] ^= bits
        return bytes(data)

    def lose_power(self, rng: random.Random) -> None:
        fate = rng.choice(POWER_CUT_EFFECTS)
        cut = rng.randint(0, len(self.pending)) if fate is _PowerCutEffect.PREFIX else len(self.pending)
        for place, (_, offset, data) in enumerate(self.pending):
            if fate is _PowerCutEffect.LOST or place > cut:
                continue
            if data is None:
                if rng.random() < 0.5:
                    _apply(self.durable, offset, None)
            elif fate is _PowerCutEffect.PREFIX:
                _apply(self.durable, offset, data if place < cut else data[: rng.randint(0, len(data))])
            else:
                self._scatter(rng, offset, data, noise=fate is _PowerCutEffect.NOISE)
        self._show_medium()
        self.pending = []
        self.lock, self.is_locked = None, False

    def _scatter(self, rng: random.Random, offset: int, data: bytes, *, noise: bool) -> None:
        """Keep a random subset of a write's sectors. The others may read as zeros or garbage."""
        at = 0
        while at < len(data):
            size = min(SECTOR - (offset + at) % SECTOR, len(data) - at)
            dice = rng.random()
            if dice < 0.5:
                _apply(self.durable, offset + at, data[at : at + size])
            elif noise and dice < 0.6 and offset + at >= len(self.durable):
                _apply(self.durable, offset + at, rng.randbytes(size))
            at += size


class _PowerCutEffect(Enum):
    """The effect of a power cut on unsynced data."""

    LOST = auto()
    PREFIX = auto()
    SCATTERED = auto()
    NOISE = auto()


#: The first leaves no trace of what was lost.
POWER_CUT_EFFECTS = tuple(_PowerCutEffect)


class Folder:
    """One directory. `changes` holds its unsynced name changes."""

    def __init__(self) -> None:
        self.entries: dict[str, Inode | Folder] = {}
        self.durable: dict[str, Inode | Folder] = {}
        #: Each change maps names to their new targets; None removes the name.
        self.changes: list[dict[str, Inode | Folder | None]] = []
        #: The number of durable changes.
        self.synced = 0

    def change(self, change: "dict[str, Inode | Folder | None]") -> None:
        self.changes.append(change)
        _rename(self.entries, change)

    @property
    def made(self) -> int:
        """The total number of changes."""
        return self.synced + len(self.changes)

    def used_bytes(self) -> int:
        total = 0
        for node in self.entries.values():
            total += max(len(node.content), node.allocated) if isinstance(node, Inode) else node.used_bytes()
        return total

    def sync(self, up_to: int) -> None:
        """Make the changes up to number `up_to` durable."""
        count = max(up_to - self.synced, 0)
        for change in self.changes[:count]:
            _rename(self.durable, change)
        del self.changes[:count]
        self.synced += count

    def lose_power(self, rng: random.Random) -> None:
        for change in self.changes[: rng.randint(0, len(self.changes))]:
            _rename(self.durable, change)
        self.entries = dict(self.durable)
        self.changes = []
        for name in sorted(self.entries):
            self.entries[name].lose_power(rng)


def _rename(entries: "dict[str, Inode | Folder]", change: "dict[str, Inode | Folder | None]") -> None:
    for name, target in change.items():
        if target is None:
            entries.pop(name, None)
        else:
            entries[name] = target


def _touches(change: tuple[int, int, bytes | None], offset: int, length: int) -> bool:
    _, at, data = change
    return at < offset + length and (data is None or at + len(data) > offset)


def _apply(content: bytearray, offset: int, data: bytes | None) -> None:
    """Write `data` at `offset`, or set the size to `offset` if `data` is None."""
    if len(content) < offset:
        content.extend(bytes(offset - len(content)))
    if data is None:
        del content[offset:]
    else:
        content[offset : offset + len(data)] = data


def _whole_sectors(ranges: Iterable[tuple[int, int]]) -> list[tuple[int, int]]:
    """Return the sectors that `ranges` cover completely."""
    joined: list[tuple[int, int]] = []
    for start, end in sorted(ranges):
        if joined and start <= joined[-1][1]:
            joined[-1] = (joined[-1][0], max(end, joined[-1][1]))
        else:
            joined.append((start, end))
    aligned = ((-(-start // SECTOR) * SECTOR, end // SECTOR * SECTOR) for start, end in joined)
    return [(start, end) for start, end in aligned if start < end]


def _without(ranges: list[tuple[int, int]], offset: int, data: bytes | None) -> list[tuple[int, int]]:
    """Remove from `ranges` the bytes overwritten by `data` at `offset`, or truncated there if `data` is None."""
    kept = [(start, min(end, offset)) for start, end in ranges if start < offset]
    if data is not None:
        kept += [(max(start, offset + len(data)), end) for start, end in ranges if end > offset + len(data)]
    return kept


@dataclass(slots=True, kw_only=True)
class Health:
    """The current faults of a machine's disk. Times are in seconds."""

    sync_s: tuple[float, float] = (0.0003, 0.004)
    #: The probability that a sync is fifty times as slow.
    hiccup: float = 0.003
    slowness: float = 1.0
    #: What every job, load and asynchronous sync takes at least.
    delay_s: float = 0.0
    #: Others have taken all space, and take all that is freed.
    full: bool = False
    #: The size of a disk that only its own files can fill; None for a disk that is large enough.
    capacity: int | None = None
    #: The next sync fails. As on Linux, that is said once: what it should have written looks written.
    sync_fails: bool = False
    #: Whether the sectors of the failed sync become unreadable.
    loses_sectors: bool = False
    #: Every change fails.
    is_dead: bool = False
    #: No job and no asynchronous sync ends.
    hangs: bool = False


class Medium:
    """One disk of a machine. Its content survives processes, and its durable content survives power cuts."""

    def __init__(self, seed: int) -> None:
        self.root = Folder()
        self.health = Health()
        self.syncs = 0
        #: How often the event loop made a call that would have waited for the device, by the name of the call.
        self.blocking_calls: Counter[str] = Counter()
        self._random = random.Random(seed)

    def lose_power(self) -> None:
        self.root.lose_power(self._random)

    def sync_delay_s(self) -> float:
        """Return the duration of a sync. Slowness and hiccups do not multiply, or a sync could outlast its fault by a
        minute.
        """
        health = self.health
        hiccup = 50 if self._random.random() < health.hiccup else 1
        return max(self._random.uniform(*health.sync_s) * max(health.slowness, hiccup), health.delay_s)

    def evict(self) -> None:
        """Empty the page cache, except for files with unsynced changes."""
        for inode in self.files().values():
            inode.is_cached = bool(inode.pending)

    def files(self) -> dict[str, Inode]:
        """Every file, by path."""
        found, directories = {}, [("", self.root)]
        while directories:
            prefix, directory = directories.pop()
            for name, node in sorted(directory.entries.items()):
                if isinstance(node, Folder):
                    directories.append((f"{prefix}{name}/", node))
                else:
                    found[prefix + name] = node
        return found

    def used_bytes(self) -> int:
        return self.root.used_bytes()

    def free_bytes(self) -> int:
        if self.health.full:
            return 0
        return LARGE_DISK if self.health.capacity is None else max(self.health.capacity - self.used_bytes(), 0)

    def partial(self, length: int) -> int:
        """Return how many bytes of a write a full disk accepts."""
        return self._random.randint(0, max(0, length - 1))

    def find(self, path: str) -> Inode | Folder | None:
        """Return the file or directory that is visible at `path`."""
        node: Inode | Folder | None = self.root
        for part in path.split("/") if path else []:
            if not isinstance(node, Folder):
                return None
            node = node.entries.get(part)
        return node

    def content(self, path: str, offset: int) -> bytes:
        """Return the visible bytes of a file from `offset` on, or none if it does not exist."""
        node = self.find(path)
        return bytes(node.content[offset:]) if isinstance(node, Inode) else b""

    def durable(self, path: str, offset: int, length: int) -> bytes:
        """Return a byte range of a file if all of it would survive a power cut, or else no bytes."""
        node: Inode | Folder | None = self.root
        for part in path.split("/"):
            if not isinstance(node, Folder):
                return b""
            node = node.durable.get(part)
        # The name may refer to another file by now, without that change being durable.
        if not isinstance(node, Inode) or node is not self.find(path):
            return b""
        if any(_touches(change, offset, length) for change in node.pending):
            return b""
        return bytes(node.durable[offset : offset + length])

    def gave_up(self, path: str, offset: int, length: int) -> bool:
        """Return whether a sync of these bytes failed, so that they are visible but will never be durable."""
        node = self.find(path)
        if not isinstance(node, Inode) or any(_touches(change, offset, length) for change in node.pending):
            return False
        return node.durable[offset : offset + length] != node.content[offset : offset + length]

    def durably_ends_at(self, path: str, size: int) -> bool:
        """Return whether the file would have exactly `size` bytes after a power cut."""
        node = self.find(path)
        if not isinstance(node, Inode) or len(node.durable) != size:
            return False
        # A write within the file, such as the repair of a batch, leaves its size as it is.
        return all(data is not None and offset + len(data) <= size for _, offset, data in node.pending)


class SimJob:
    """Work that is done at once when its delay has passed, or when it is waited for by blocking.

    `earlier` holds the unfinished jobs that must be done first.
    """

    def __init__(self, disk: "SimDisk", work: Callable[[], Any], earlier: "deque[SimJob]") -> None:
        self._disk = disk
        self._work: Callable[[], Any] | None = work
        self._earlier = earlier
        self._callbacks: list[Callable[[], None]] = []
        self._result: Any = None
        self._error: OSError | None = None
        self._loop = asyncio._get_running_loop()
        earlier.append(self)
        if self._loop is None:
            self._run()
        else:
            disk.jobs_started_s[self] = self._loop.time()
            self._loop.call_later(disk.medium.sync_delay_s(), self._run_if_alive)

    def _run_if_alive(self) -> None:
        if self._disk.medium.health.hangs:
            asyncio.get_running_loop().call_later(_HANG_S, self._run_if_alive)
        elif self._disk.process is None or self._disk.process.alive:
            self._run()

    def _run(self) -> None:
        while not self.done():
            self._earlier.popleft()._run_alone()

    def _run_alone(self) -> None:
        disk, work, self._work = self._disk, self._work, None
        assert work is not None
        disk.jobs_started_s.pop(self, None)
        before = disk.is_in_job, disk.reads_may_block
        disk.is_in_job = disk.reads_may_block = True
        try:
            self._result = work()
        except OSError as error:
            self._error = error
        finally:
            disk.is_in_job, disk.reads_may_block = before
        for callback in self._callbacks:
            self.on_done(callback)

    def done(self) -> bool:
        return self._work is None

    def finish(self) -> Any:
        if not self.done():
            self._disk.on_blocking_call("finish")
            self._run()
        if self._error is not None:
            raise self._error
        return self._result

    def on_done(self, callback: Callable[[], None]) -> None:
        if self.done():
            asyncio.get_running_loop().call_soon(callback)
        else:
            self._callbacks.append(callback)

    async def wait(self) -> Any:
        if not self.done():
            is_done = asyncio.Event()
            self.on_done(is_done.set)
            await is_done.wait()
        return self.finish()


class SimFile:
    """An open file of one process."""

    def __init__(self, disk: "SimDisk", path: str, inode: Inode) -> None:
        self.path = path
        self._disk = disk
        self._inode = inode
        self._is_open = True
        self._holds_lock = False

    def size(self) -> int:
        inode = self._used()
        return max(len(inode.content), inode.allocated)

    def pread(self, length: int, offset: int) -> bytes:
        inode = self._used()
        if not inode.is_cached:
            if not self._disk.reads_may_block:
                raise WouldBlock(self._load())
            self._disk.on_blocking_call("pread")
            inode.is_cached = True
        return inode.read(self.path, offset, length)

    def load(self, length: int, offset: int) -> SimJob | None:
        return None if self._used().is_cached else self._load()

    def _load(self) -> SimJob:
        return self._disk.start(lambda: setattr(self._inode, "is_cached", True))

    def file_range(self, length: int, offset: int) -> bytes:
        return self.pread(length, offset)

    def pwrite(self, buffers: Sequence[Buffer], offset: int) -> int:
        inode = self._used()
        self._disk.on_change()
        data = b"".join(buffers)
        medium = self._disk.medium
        growth = offset + len(data) - self.size()
        if growth > medium.free_bytes() and not (free_deleted_segments(self._disk) and growth <= medium.free_bytes()):
            fits = medium.partial(len(data)) if medium.health.full else medium.free_bytes()
            if fits:
                inode.change(offset, data[:fits])
            raise OSError(errno.ENOSPC, "no space left on device", self.path)
        if data:
            inode.change(offset, data)
        return len(data)

    def truncate(self, size: int) -> None:
        inode = self._used()
        self._disk.on_change()
        if size != len(inode.content):
            inode.change(size, None)

    def sync(self) -> None:
        inode = self._used()
        self._disk.on_change()
        self._disk.on_blocking_call("sync")
        self._sync(inode, inode.changes)

    def sync_and_drop_cache(self, start: int = 0) -> None:
        self.sync()
        self._inode.sync_and_drop_cache()

    async def sync_async(self) -> None:
        inode = self._used()
        self._disk.on_change()
        up_to = inode.changes
        await self._disk.wait_for_device(self._disk.medium.sync_delay_s() if inode.pending else 0)
        self._sync(inode, up_to)

    def start_sync(self) -> SimJob:
        inode = self._used()
        self._disk.on_change()
        loop, up_to = asyncio._get_running_loop(), inode.changes
        started_s = loop.time() if loop else 0

        def sync() -> float:
            self._sync(inode, up_to)
            return 1000 * (loop.time() - started_s) if loop else 0

        return SimJob(self._disk, sync, self._disk.started_syncs)

    async def write_back(self, length: int, offset: int) -> None:
        """Only take time: data that is written back may or may not survive a power cut."""
        self._used()
        await self._disk.wait_for_device(self._disk.medium.sync_delay_s())

    def close(self) -> None:
        self._is_open = False
        if self._holds_lock:
            self._holds_lock = False
            self._inode.is_locked = False

    def take_lock(self) -> None:
        inode = self._inode
        if inode.is_locked and (inode.lock is None or inode.lock.alive):
            raise BlockingIOError(errno.EWOULDBLOCK, "the lock is held", self.path)
        inode.is_locked, inode.lock = True, self._disk.process
        self._holds_lock = True

    def _sync(self, inode: Inode, up_to: int) -> None:
        medium = self._disk.medium
        medium.syncs += 1
        if medium.health.sync_fails:
            medium.health.sync_fails = False
            inode.fail_to_sync(up_to, for_good=medium.health.loses_sectors)
            raise OSError(errno.EIO, "input/output error", self.path)
        inode.sync(up_to)

    def _used(self) -> Inode:
        self._disk.check_alive()
        if not self._is_open:
            raise OSError(errno.EBADF, "the file is closed", self.path)
        return self._inode


class SimDisk:
    """One process's view of `medium`. Any access after the process has died raises ProcessExit."""

    def __init__(self, medium: Medium, process: Process | None = None) -> None:
        self.medium = medium
        self.process = process
        #: The number of changes until `on_countdown` is called, which may end the process. None disables it.
        self.countdown: int | None = None
        self.reads_may_block = True
        self.is_in_job = False
        self.jobs_started_s: dict[object, float] = {}
        self._ordered_jobs: deque[SimJob] = deque()
        self.started_syncs: deque[SimJob] = deque()

    def on_blocking_call(self, name: str) -> None:
        if not self.is_in_job:
            self.medium.blocking_calls[name] += 1

    async def wait_for_device(self, delay_s: float) -> None:
        token = object()
        self.jobs_started_s[token] = asyncio.get_running_loop().time()
        try:
            await asyncio.sleep(delay_s)
            while self.medium.health.hangs:  # noqa: ASYNC110 - a fault only sets the field
                await asyncio.sleep(_HANG_S)
        finally:
            del self.jobs_started_s[token]

    def check_alive(self) -> None:
        if self.process is not None and not self.process.alive:
            raise ProcessExit

    def on_change(self) -> None:
        """Called before each change; the process may die here, with the change not made."""
        if self.countdown is not None and self.process is not None:
            self.countdown -= 1
            if self.countdown <= 0:
                self.countdown = None
                self.process.crash()
        self.check_alive()
        if self.medium.health.is_dead:
            raise OSError(errno.EIO, "input/output error")

    # Disk

    def open(self, path: str, *, create: bool = False) -> SimFile:
        directory, name = self._parent(path)
        node = directory.entries.get(name)
        if node is None and create:
            self.on_change()
            node = Inode()
            directory.change({name: node})
        if node is None:
            raise FileNotFoundError(errno.ENOENT, "no such file", path)
        if isinstance(node, Folder):
            raise IsADirectoryError(errno.EISDIR, "is a folder", path)
        return SimFile(self, path, node)

    def lock(self, path: str) -> SimFile:
        file = self.open(path, create=True)
        file.take_lock()
        return file

    def exists(self, path: str) -> bool:
        return self._find(path) is not None

    def listdir(self, path: str) -> list[str]:
        return sorted(self._folder(path).entries)

    def is_dir(self, path: str) -> bool:
        return isinstance(self._find(path), Folder)

    def file_size(self, path: str) -> int:
        return self.open(path).size()

    def mkdir(self, path: str) -> None:
        directory = self.medium.root
        for part in _parts(path):
            node = directory.entries.get(part)
            if node is None:
                self.on_change()
                node = Folder()
                directory.change({part: node})
            if not isinstance(node, Folder):
                raise FileExistsError(errno.EEXIST, "is a file", path)
            directory = node

    def rename(self, source: str, target: str) -> None:
        directory, name = self._parent(source)
        target_folder, target_name = self._parent(target)
        node = directory.entries.get(name)
        if node is None:
            raise FileNotFoundError(errno.ENOENT, "no such file", source)
        self.on_change()
        self.on_blocking_call("rename")
        if directory is target_folder:
            directory.change({name: None, target_name: node})
        else:
            target_folder.change({target_name: node})
            directory.change({name: None})

    def unlink(self, path: str) -> None:
        directory, name = self._parent(path)
        if not isinstance(directory.entries.get(name), Inode):
            raise FileNotFoundError(errno.ENOENT, "no such file", path)
        self.on_change()
        self.on_blocking_call("unlink")
        directory.change({name: None})

    def rmdir(self, path: str) -> None:
        directory, name = self._parent(path)
        if self._folder(path).entries:
            raise OSError(errno.ENOTEMPTY, "folder not empty", path)
        self.on_change()
        directory.change({name: None})

    def fsync_dir(self, path: str) -> None:
        directory = self._folder(path)
        self.on_change()
        self.on_blocking_call("fsync_dir")
        directory.sync(directory.made)

    def read_uncached(self, path: str, length: int, offset: int) -> bytes:
        self.on_blocking_call("read_uncached")
        return self.open(path)._inode.read(path, offset, length)

    def start(self, work: Callable[[], Any]) -> SimJob:
        self.check_alive()
        return SimJob(self, work, deque())

    def start_in_order(self, work: Callable[[], Any]) -> SimJob:
        self.check_alive()
        return SimJob(self, work, self._ordered_jobs)

    def longest_job_ms(self) -> int:
        now_s = asyncio.get_running_loop().time()
        return int(1000 * (now_s - min(self.jobs_started_s.values(), default=now_s)))

    def page_cache_bytes(self) -> int:
        return 1 << 32

    async def run_concurrently(self, work: Sequence[Callable[[], None]]) -> None:
        for each in work:
            await asyncio.sleep(self.medium.sync_delay_s())
            self.check_alive()
            each()

    async def write_back(self) -> None:
        """Do nothing: data written back by the kernel may or may not survive a power cut anyway."""

    async def fsync_dir_async(self, path: str) -> None:
        directory = self._folder(path)
        self.on_change()
        up_to = directory.made
        await self.wait_for_device(self.medium.sync_delay_s())
        self.check_alive()
        directory.sync(up_to)

    def full_path(self, path: str) -> str:
        return f"/disk/{path}"

    def free_bytes(self) -> int:
        return self.medium.free_bytes()

    def allocate(self, path: str, size: int) -> bool:
        if size > self.free_bytes():
            return False
        self.open(path, create=True)._inode.allocated = size
        return True

    def allocated_bytes(self, path: str) -> int:
        return self.file_size(path)

    def has_capacity(self, size: int) -> bool:
        return size <= self.free_bytes()

    def used_bytes(self) -> int:
        return self.size_bytes() - self.free_bytes()

    def inodes(self) -> tuple[int, int]:
        return 0, 0

    def size_bytes(self) -> int:
        return self.medium.health.capacity or LARGE_DISK

    def _parent(self, path: str) -> tuple[Folder, str]:
        parts = _parts(path)
        return self._folder("/".join(parts[:-1])), parts[-1]

    def _folder(self, path: str) -> Folder:
        node = self._find(path)
        if not isinstance(node, Folder):
            raise FileNotFoundError(errno.ENOENT, "no such folder", path)
        return node

    def _find(self, path: str) -> Inode | Folder | None:
        self.check_alive()
        if path:
            _parts(path)
        return self.medium.find(path)


def _parts(path: str) -> list[str]:
    parts = path.split("/")
    assert not any(part in ("", ".", "..") for part in parts), f"path leaves the disk: {path!r}"
    return parts
