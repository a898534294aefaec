"""Contract tests for `Disk`. Each implementation runs the whole suite."""

import asyncio
import errno
import fcntl
import os
import random
import socket
import tempfile
import threading
from collections.abc import Callable
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest

from cluster.host import disk as host_disk
from cluster.host import page_cache
from cluster.host.disk import HostDisk, HostFileRange
from cluster.seams import Buffer, Disk, Payload, Unreadable, WouldBlock
from cluster.storage import TEMPORARY_SUFFIX, free_files, read_file, replace_file
from tests.sim.simulator.disk import Health, Medium, SimDisk

#: Factories for a new, empty disk, by implementation name.
DISKS: dict[str, Callable[[Path], Disk]] = {
    "host": lambda root: HostDisk(str(root / "disk")),
    "simulated": lambda _root: SimDisk(Medium(seed=1)),
}


@pytest.fixture(params=sorted(DISKS))
def disk(request: pytest.FixtureRequest, tmp_path: Path) -> Disk:
    return DISKS[request.param](tmp_path)


def test_a_file_is_created_only_with_the_create_flag(disk: Disk) -> None:
    for look in (disk.open, disk.file_size):
        with pytest.raises(FileNotFoundError):
            look("a")
    disk.open("a", create=True).close()
    assert disk.exists("a")
    assert disk.open("a").size() == 0


def test_creating_an_existing_file_keeps_its_content(disk: Disk) -> None:
    disk.open("a", create=True).pwrite([b"content"], 0)
    assert disk.open("a", create=True).pread(100, 0) == b"content"


def test_a_write_is_immediately_visible_through_every_handle(disk: Disk) -> None:
    one, other = disk.open("a", create=True), disk.open("a")
    assert one.pwrite([b"hello"], 0) == 5
    assert other.pread(5, 0) == b"hello"
    assert other.size() == disk.file_size("a") == 5


def test_buffers_of_every_type_are_written_consecutively(disk: Disk) -> None:
    file = disk.open("a", create=True)
    assert file.pwrite([b"ab", bytearray(b"cd"), memoryview(b"xefx")[1:3], b""], 3) == 6
    assert file.pread(100, 0) == b"\0\0\0abcdef"


def test_a_write_may_have_more_buffers_than_one_system_call_accepts(disk: Disk) -> None:
    file = disk.open("a", create=True)
    assert file.pwrite([b"xy"] * 3_000, 0) == 6_000
    assert file.pread(6_001, 0) == b"xy" * 3_000


def test_a_read_is_short_only_at_the_end(disk: Disk) -> None:
    file = disk.open("a", create=True)
    file.pwrite([b"0123456789"], 0)
    assert file.pread(4, 8) == b"89"
    assert file.pread(4, 10) == b""
    assert file.pread(0, 0) == b""


def test_truncate_shortens_or_extends_with_zeros(disk: Disk) -> None:
    file = disk.open("a", create=True)
    file.pwrite([b"0123456789"], 0)
    file.truncate(4)
    assert (file.size(), file.pread(10, 0)) == (4, b"0123")
    file.truncate(6)
    assert file.pread(10, 0) == b"0123\0\0"


def test_both_sync_methods_preserve_the_content(disk: Disk) -> None:
    file = disk.open("a", create=True)
    file.pwrite([b"x"], 0)
    file.sync()
    asyncio.run(file.sync_async())
    assert file.pread(2, 0) == b"x"


def test_settle_preserves_the_content(disk: Disk) -> None:
    file = disk.open("a", create=True)
    file.pwrite([b"x" * 200_000], 0)
    file.sync_and_drop_cache(100_000)
    file.pwrite([b"y"], 200_000)
    file.sync_and_drop_cache()
    assert disk.open("a").pread(300_000, 0) == b"x" * 200_000 + b"y"
    file.close()
    with pytest.raises(OSError):
        file.sync_and_drop_cache()


def test_data_lost_in_a_failed_simulated_sync_stays_readable_until_settle() -> None:
    """Linux reports a write-back error only once, and keeps serving the unwritten data from the page cache."""
    disk = SimDisk(Medium(seed=1))
    file = disk.open("a", create=True)
    file.pwrite([b"on disk"], 0)
    file.sync()
    file.pwrite([b", lost"], 7)
    disk.medium.health.sync_fails = True
    with pytest.raises(OSError):
        file.sync()
    file.sync()
    assert file.pread(99, 0) == b"on disk, lost"
    file.sync_and_drop_cache()
    assert file.pread(99, 0) == b"on disk" + bytes(6)


def test_files_are_synced_on_macos_too(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """macOS has no fdatasync. The test substitutes F_GETFD for F_FULLFSYNC."""
    monkeypatch.delattr(os, "fdatasync", raising=False)
    monkeypatch.delattr(os, "posix_fadvise", raising=False)
    monkeypatch.setattr(fcntl, "F_FULLFSYNC", fcntl.F_GETFD, raising=False)
    file = HostDisk(str(tmp_path)).open("a", create=True)
    synced, real_fcntl = [], fcntl.fcntl

    def recording_fcntl(descriptor, command, *arguments):
        if command == fcntl.F_FULLFSYNC:
            synced.append(os.fstat(descriptor).st_ino)
        return real_fcntl(descriptor, command, *arguments)

    monkeypatch.setattr(fcntl, "fcntl", recording_fcntl)
    for sync in (file.sync, file.sync_and_drop_cache, lambda: asyncio.run(file.sync_async())):
        synced.clear()
        file.pwrite([b"x"], 0)
        sync()
        assert (tmp_path / "a").stat().st_ino in synced


def test_a_file_may_be_closed_during_a_sync(disk: Disk) -> None:
    async def close_during_sync() -> None:
        file = disk.open("a", create=True)
        file.pwrite([b"x" * 100_000], 0)
        syncs = [asyncio.ensure_future(file.sync_async()) for _ in range(3)]
        await asyncio.sleep(0)
        file.close()
        await asyncio.gather(*syncs)

    asyncio.run(close_during_sync())
    assert disk.open("a").size() == 100_000


def test_close_is_idempotent_and_using_a_closed_file_raises(disk: Disk) -> None:
    file = disk.open("a", create=True)
    file.close()
    file.close()
    with pytest.raises(OSError):
        file.pread(1, 0)
    with pytest.raises(OSError):
        file.pwrite([b"x"], 0)
    with pytest.raises(OSError):
        file.sync()
    with pytest.raises(OSError):
        asyncio.run(file.sync_async())


def test_an_open_file_stays_readable_after_unlink(disk: Disk) -> None:
    file = disk.open("a", create=True)
    file.pwrite([b"still here"], 0)
    disk.unlink("a")
    assert not disk.exists("a")
    assert file.pread(100, 0) == b"still here"


def test_a_rename_replaces_a_file(disk: Disk) -> None:
    disk.open("old", create=True).pwrite([b"old"], 0)
    disk.open("new", create=True).pwrite([b"new"], 0)
    disk.rename("new", "old")
    assert disk.open("old").pread(9, 0) == b"new"
    assert not disk.exists("new")


def test_a_directory_is_renamed_with_its_contents(disk: Disk) -> None:
    disk.mkdir("a/b")
    disk.open("a/b/file", create=True).pwrite([b"x"], 0)
    disk.rename("a", "c")
    assert disk.open("c/b/file").pread(9, 0) == b"x"
    assert not disk.exists("a")


def test_a_missing_path_cannot_be_renamed_unlinked_or_listed(disk: Disk) -> None:
    with pytest.raises(FileNotFoundError):
        disk.rename("a", "b")
    with pytest.raises(FileNotFoundError):
        disk.unlink("a")
    with pytest.raises(FileNotFoundError):
        disk.listdir("a")


def test_directories_are_created_with_parents_and_listed_in_order(disk: Disk) -> None:
    disk.mkdir("a/b")
    disk.mkdir("a/b")
    for name in ("z", "a", "m"):
        disk.open(f"a/{name}", create=True).close()
    assert disk.listdir("a") == ["a", "b", "m", "z"]
    assert disk.listdir("") == ["a"]
    assert disk.is_dir("a/b")
    assert not disk.is_dir("a/z")
    assert not disk.is_dir("nothing")


def test_only_an_empty_directory_can_be_removed(disk: Disk) -> None:
    disk.mkdir("a")
    disk.open("a/file", create=True).close()
    with pytest.raises(OSError) as caught:
        disk.rmdir("a")
    assert caught.value.errno == errno.ENOTEMPTY
    disk.unlink("a/file")
    disk.rmdir("a")
    assert not disk.exists("a")


def test_fsync_dir_accepts_existing_directories_and_the_empty_path_as_root(disk: Disk) -> None:
    disk.mkdir("a")
    disk.fsync_dir("a")
    disk.fsync_dir("")
    with pytest.raises(FileNotFoundError):
        disk.fsync_dir("b")


def test_directories_can_be_synced_asynchronously(disk: Disk) -> None:
    async def sync() -> None:
        disk.mkdir("a")
        await asyncio.gather(disk.fsync_dir_async("a"), disk.fsync_dir_async(""))
        with pytest.raises(FileNotFoundError):
            await disk.fsync_dir_async("b")

    asyncio.run(sync())


def test_a_lock_is_exclusive_until_closed(disk: Disk) -> None:
    lock = disk.lock("lock")
    with pytest.raises(BlockingIOError):
        disk.lock("lock")
    lock.close()
    disk.lock("lock").close()


@pytest.mark.parametrize("path", ["../x", "a/../../x", "/etc", "a//b", ".", "a/./b"])
def test_absolute_and_non_normalized_paths_are_rejected(disk: Disk, path: str) -> None:
    with pytest.raises(AssertionError):
        disk.open(path, create=True)


def test_a_new_disk_reports_free_space(disk: Disk) -> None:
    assert disk.size_bytes() >= disk.free_bytes() > 0
    assert disk.has_capacity(1 << 20)
    assert disk.listdir("") == []


@pytest.mark.parametrize("durable", [True, False])
def test_replace_file_writes_the_new_content_and_leaves_no_temporary_file(disk: Disk, durable: bool) -> None:
    disk.mkdir("a")
    replace_file(disk, "a/file", b"a longer first content", durable=durable)
    replace_file(disk, "a/file", b"second", durable=durable)
    assert read_file(disk, "a/file", 100) == b"second"
    assert disk.listdir("a") == ["file"]


def test_replace_file_ignores_a_stale_temporary_file(disk: Disk) -> None:
    disk.open("file" + TEMPORARY_SUFFIX, create=True).pwrite([b"half of something much longer"], 0)
    replace_file(disk, "file", b"whole")
    assert read_file(disk, "file", 100) == b"whole"


def test_a_file_is_read_whole_or_not_at_all(disk: Disk) -> None:
    replace_file(disk, "file", b"12345")
    assert read_file(disk, "file", 5) == b"12345"
    assert read_file(disk, "file", 4) is None
    assert read_file(disk, "nothing", 4) is None


def test_simulated_sync_delay_on_a_slow_disk_is_bounded() -> None:
    """A minute-long sync caused false reports of groups that never stabilize and replicas that never join the ISR."""
    medium = Medium(seed=1)
    medium.health = Health(sync_s=(0.04, 0.04), hiccup=1.0, slowness=100.0)
    assert medium.sync_delay_s() == pytest.approx(4.0)


def test_all_jobs_in_a_batch_run_even_if_one_fails(disk: Disk) -> None:
    done = []

    def work(number: int) -> None:
        done.append(number)
        if number == 3:
            raise OSError(errno.EIO, "the disk failed")

    with pytest.raises(OSError, match="the disk failed"):
        asyncio.run(disk.run_concurrently([partial(work, number) for number in range(8)]))
    assert 3 in done
    asyncio.run(disk.run_concurrently([partial(done.append, "last")]))
    assert done[-1] == "last"


# File ranges that are sent without being read into memory (zero-copy).


def read_all(unread: Payload, step: int) -> bytes:
    if isinstance(unread, Buffer):
        return bytes(unread)
    pieces = []
    while len(unread):
        pieces.append(unread.read(step))
    return b"".join(pieces)


def test_a_file_range_stays_readable_after_the_file_is_deleted(disk: Disk) -> None:
    file = disk.open("a", create=True)
    file.pwrite([b"0123456789"], 0)
    unread = file.file_range(5, 2)
    assert len(unread) == 5
    file.close()
    disk.rename("a", "b")
    disk.unlink("b")
    assert read_all(unread, 2) == b"23456"


def test_a_read_error_names_the_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = HostDisk(str(tmp_path)).open("a", create=True)
    file.pwrite([b"0123456789"], 0)
    unread = file.file_range(5, 2)

    def fail(*_arguments: object) -> bytes:
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    monkeypatch.setattr(os, "pread", fail)
    with pytest.raises(Unreadable, match=r"^a: the disk cannot read it at byte 3$"):
        file.pread(5, 3)
    with pytest.raises(Unreadable, match=r"^a: the disk cannot read it at byte 2$"):
        unread.read(5)


def test_a_file_range_is_sent_as_the_socket_becomes_writable(tmp_path: Path) -> None:
    content = random.Random(1).randbytes(5_000_000)
    file = HostDisk(str(tmp_path)).open("a", create=True)
    file.pwrite([content], 0)
    unread = file.file_range(len(content) - 7, 7)
    assert isinstance(unread, HostFileRange)
    here, there = socket.socketpair()
    with here, there:
        here.setblocking(False)
        received = bytearray()
        while len(unread):
            left = len(unread)
            sent = unread.send(here.fileno())
            assert len(unread) == left - sent
            if not sent:
                received += there.recv(1 << 20)
        here.close()
        while more := there.recv(1 << 20):
            received += more
    assert received == content[7:]


def test_the_number_of_open_file_ranges_is_bounded(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("cluster.host.disk.FILE_RANGES_MAX", HostFileRange.count + 2)
    file = HostDisk(str(tmp_path)).open("a", create=True)
    file.pwrite([b"0123456789"], 0)
    waiting = [file.file_range(3, 0) for _ in range(3)]
    assert [type(each) for each in waiting] == [HostFileRange, HostFileRange, bytes]
    assert [read_all(each, 3) for each in waiting] == [b"012"] * 3
    del waiting
    assert isinstance(file.file_range(3, 0), HostFileRange)


def test_a_freed_file_takes_no_space_although_it_is_still_open(tmp_path):
    disk = HostDisk(str(tmp_path))
    held = disk.open("a", create=True)
    held.pwrite([bytes(5000)], 0)
    free_files(disk, "", ["a", "missing"])
    assert held.size() == 0
    held.close()


def test_ordered_jobs_run_in_order_and_deliver_their_results_and_errors(disk):
    async def scene():
        disk.open("0", create=True).close()
        renames = [disk.start_in_order(partial(disk.rename, str(n), str(n + 1))) for n in range(50)]
        failing, listing = (
            disk.start_in_order(partial(disk.unlink, "0")),
            disk.start_in_order(partial(disk.listdir, "")),
        )
        is_done = asyncio.Event()
        renames[20].on_done(is_done.set)
        renames[10].finish()
        assert all(job.done() for job in renames[:11])
        assert await listing.wait() == ["50"]
        await is_done.wait()
        with pytest.raises(FileNotFoundError):
            await failing.wait()
        assert disk.longest_job_ms() == 0

    asyncio.run(scene())


def test_a_job_runs_at_once_without_an_event_loop(disk):
    assert disk.start(partial(disk.mkdir, "a")).done()
    assert disk.is_dir("a")


@pytest.mark.parametrize(
    ("length", "offset"), [(0, 0), (1, 0), (5000, 4095), (4096, 4096), (100_000, 9000), (5, 20_000)]
)
def test_a_read_past_the_cache_returns_what_any_read_does(disk, length, offset):
    file = disk.open("a", create=True)
    file.pwrite([random.Random(1).randbytes(10_000)], 0)
    assert disk.read_uncached("a", length, offset) == file.pread(length, offset)


def test_a_read_that_must_not_block_succeeds_once_its_range_is_loaded(disk):
    async def scene():
        content, file = random.Random(1).randbytes(3_000_000), disk.open("a", create=True)
        file.pwrite([content], 0)
        await file.write_back(len(content), 0)
        file.sync_and_drop_cache()
        if isinstance(disk, SimDisk):
            disk.medium.evict()
        disk.reads_may_block = False
        try:
            file.pread(1_000_000, 1_500_000)
        except WouldBlock as blocked:
            await blocked.job.wait()
        else:
            pytest.skip("this file system does not drop its cache, or does not tell what is cached")
        assert file.pread(1_000_000, 1_500_000) == content[1_500_000:2_500_000]

    asyncio.run(scene())


def test_a_range_is_loaded_on_a_file_system_without_sendfile(tmp_path, monkeypatch):
    def unsupported(*_arguments):
        raise OSError(errno.EINVAL, "Invalid argument")

    (tmp_path / "a").write_bytes(bytes(600_000))
    pread, read = os.pread, []
    monkeypatch.setattr(os, "sendfile", unsupported)
    monkeypatch.setattr(os, "pread", lambda *arguments: read.append(pread(*arguments)) or read[-1])
    with (tmp_path / "a").open("rb") as file:
        page_cache.load(file.fileno(), 10**9, 100_000)
    assert sum(map(len, read)) == 500_000


def test_space_is_allocated_on_a_file_system_without_fallocate(tmp_path, monkeypatch):
    """glibc then writes the bytes itself, but musl reports the error."""

    def unsupported(*_arguments):
        raise OSError(errno.EOPNOTSUPP, "Operation not supported")

    monkeypatch.setattr(os, "posix_fallocate", unsupported, raising=False)
    assert HostDisk(str(tmp_path)).allocate("a", 2**20)
    assert (tmp_path / "a").stat().st_size == 2**20


@pytest.mark.parametrize(("file_system", "expected"), [(0xEF53, "range"), (0x794C7630, "sync"), (None, "sync")])
def test_writing_back_is_a_sync_on_overlayfs_and_unknown_file_systems(tmp_path, monkeypatch, file_system, expected):
    calls = []
    monkeypatch.setattr(page_cache, "_file_system_type", lambda _: file_system)
    monkeypatch.setattr(page_cache, "_sync_file_range", lambda: lambda *_: calls.append("range") or 0)
    monkeypatch.setattr(host_disk, "sync_descriptor", lambda _: calls.append("sync"))
    asyncio.run(HostDisk(str(tmp_path)).open("a", create=True).write_back(1, 0))
    assert calls == [expected]


def test_an_operation_of_several_reads_ends_where_nothing_ever_counts_as_cached(tmp_path, monkeypatch):
    async def scene():
        disk = HostDisk(str(tmp_path))
        file = disk.open("a", create=True)
        file.pwrite([b"abc"], 0)
        disk.reads_may_block = False
        for _ in range(10):
            try:
                return [file.pread(1, offset) for offset in range(3)]
            except WouldBlock as blocked:
                await blocked.job.wait()
        return None

    monkeypatch.setattr(page_cache, "is_cached", lambda *_: False)
    assert asyncio.run(scene()) == [b"a", b"b", b"c"]


def test_a_write_error_that_a_write_back_takes_fails_concurrent_and_later_syncs_of_that_file(tmp_path, monkeypatch):
    has_taken_error, may_return = threading.Event(), threading.Event()

    def take_error(*_arguments):
        has_taken_error.set()
        may_return.wait()
        raise OSError(errno.EIO, "Input/output error")

    async def scene():
        disk = HostDisk(str(tmp_path))
        file = disk.open("a", create=True)
        write_back = asyncio.ensure_future(file.write_back(1, 0))
        await asyncio.to_thread(has_taken_error.wait)
        sync = asyncio.ensure_future(file.sync_async())
        await disk.open("b", create=True).sync_async()
        may_return.set()
        for call in (write_back, sync, disk.open("a").sync_async()):
            with pytest.raises(OSError, match="Input/output error"):
                await call

    monkeypatch.setattr(page_cache, "write_back", take_error)
    asyncio.run(scene())


@pytest.mark.parametrize(
    ("membership", "limits"),
    [
        ("0::/", {"memory.max": 4096}),
        ("0::/a.slice/b.service", {"a.slice/b.service/memory.max": 4096, "a.slice/memory.max": "max"}),
        ("0::/a.slice/b.service", {"a.slice/b.service/memory.max": 8192, "a.slice/memory.max": 4096}),
        ("5:cpu:/b\n4:memory:/a", {"memory/a/memory.limit_in_bytes": 4096, "memory/b/memory.limit_in_bytes": 1}),
        ("4:memory:/docker/a", {"memory/memory.limit_in_bytes": 4096}),
    ],
)
def test_the_page_cache_is_limited_by_the_cgroup_of_the_process_and_those_above_it(tmp_path, membership, limits):
    files = {f"sys/fs/cgroup/{name}": limit for name, limit in limits.items()} | {"proc/self/cgroup": membership}
    for name, content in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{content}\n")
    assert page_cache.size_bytes(str(tmp_path)) == 4096


def test_a_private_disk_hides_its_earlier_and_its_new_files_from_other_users(tmp_path: Path) -> None:
    tmp_path.chmod(0o755)
    disk = HostDisk(str(tmp_path), is_private=True)
    replace_file(disk, "journal", b"keys")
    disk.close()
    assert [path.stat().st_mode & 0o077 for path in (tmp_path, tmp_path / "journal")] == [0, 0]


@pytest.mark.parametrize(
    ("free", "can_create", "expected"),
    [(-1, True, (0, 0)), (2**64 - 1, True, (0, 0)), (0, True, (0, 0)), (0, False, (0, 900)), (5, True, (5, 900))],
)
def test_inodes_are_limited_only_if_their_count_is_credible(tmp_path, monkeypatch, free, can_create, expected):
    def refuse(**_):
        raise OSError(errno.ENOSPC, "no inodes")

    monkeypatch.setattr(os, "statvfs", lambda _: SimpleNamespace(f_files=900, f_favail=free))
    if not can_create:
        monkeypatch.setattr(tempfile, "TemporaryFile", refuse)
    assert HostDisk(str(tmp_path)).inodes() == expected
