"""An `ObjectStore` in a directory, which several machines may have mounted."""

import asyncio
import os
import queue
import threading
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Any, Final

from cluster.seams import ObjectMissing, ResultT, StoreError
from cluster.storage import TEMPORARY_SUFFIX

_THREADS: Final = 8
_PAGE_OBJECTS: Final = 1000
#: Another process may remove a new directory as empty before its first file is created.
_CREATE_ATTEMPTS: Final = 5


class DirectoryStore:
    """`root` must exist: a mount that is missing must not be taken for an empty store."""

    def __init__(self, root: str) -> None:
        self._root = Path(root)
        self._calls: queue.SimpleQueue[tuple[Future[Any], Callable[[], Any]]] = queue.SimpleQueue()
        self._thread_count = 0

    async def put(self, name: str, content: bytes) -> None:
        await self._run(partial(self._put, self._path(name), content))

    async def get(self, name: str, part: range | None = None) -> bytes:
        return await self._run(partial(self._get, name, part))

    async def children(self, directory: str) -> list[str]:
        return await self._run(partial(self._children, self._path(directory)))

    async def walk(self, directory: str) -> AsyncIterator[dict[str, int]]:
        sizes = self._sizes(directory)
        while page := await self._run(lambda: dict(islice(sizes, _PAGE_OBJECTS))):
            yield page

    async def delete(self, names: Sequence[str]) -> None:
        await self._run(partial(self._delete, list(map(self._path, names))))

    def _path(self, name: str) -> Path:
        if name.startswith("/") or "\0" in name or ".." in name.split("/"):
            raise StoreError(f"{name[:200]!r} is not the name of an object")
        return self._root / name

    def _put(self, path: Path, content: bytes) -> None:
        # A listing shows what a crash has left of this file, so it is collected like the object.
        temporary = path.with_name(f"{path.name}.{os.urandom(6).hex()}{TEMPORARY_SUFFIX}")
        try:
            with open(self._create(temporary), "wb") as file:
                file.write(content)
                file.flush()
                os.fsync(file.fileno())
            temporary.rename(path)
        finally:
            temporary.unlink(missing_ok=True)
        for directory in (*self._directories_of(path), self._root):
            descriptor = os.open(directory, os.O_RDONLY)
            try:
                os.fsync(descriptor)
            finally:
                os.close(descriptor)

    def _create(self, path: Path) -> int:
        for _ in range(_CREATE_ATTEMPTS):
            with suppress(FileNotFoundError):
                for directory in reversed(self._directories_of(path)):
                    directory.mkdir(0o700, exist_ok=True)
                return os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
            self._check_root()
        raise StoreError(f"the directory {path.parent} was removed while it was written to")

    def _directories_of(self, path: Path) -> list[Path]:
        """Return the directories between `path` and the root, the innermost first."""
        return list(path.parents[: len(path.parts) - len(self._root.parts) - 1])

    def _get(self, name: str, part: range | None) -> bytes:
        try:
            with self._path(name).open("rb") as file:
                file.seek(0 if part is None else part.start)
                return file.read(-1 if part is None else len(part))
        except FileNotFoundError:
            self._check_root()
            raise ObjectMissing(name) from None

    def _children(self, directory: Path) -> list[str]:
        try:
            with os.scandir(directory) as entries:
                return sorted(f"{entry.name}/" if entry.is_dir() else entry.name for entry in entries)
        except FileNotFoundError:
            self._check_root()
            return []

    def _sizes(self, directory: str) -> Iterator[tuple[str, int]]:
        for child in self._children(self._path(directory)):
            if child.endswith("/"):
                yield from self._sizes(directory + child)
            else:
                with suppress(FileNotFoundError):
                    yield directory + child, self._path(directory + child).stat().st_size

    def _delete(self, paths: list[Path]) -> None:
        self._check_root()
        for path in paths:
            path.unlink(missing_ok=True)
            with suppress(OSError):
                for directory in self._directories_of(path):
                    directory.rmdir()

    def _check_root(self) -> None:
        if not self._root.is_dir():
            raise StoreError(f"the directory {self._root} does not exist: create or mount it")

    async def _run(self, work: Callable[[], ResultT]) -> ResultT:
        # Not a ThreadPoolExecutor: a process waits for its threads at the exit, also on a mount that hangs.
        if self._thread_count < _THREADS:
            self._thread_count += 1
            threading.Thread(target=self._serve, name="store", daemon=True).start()
        future: Future[ResultT] = Future()
        waiting = [work]
        self._calls.put((future, lambda: waiting.pop()()))
        del work
        try:
            return await asyncio.wrap_future(future)
        except OSError as error:
            raise StoreError(str(error)) from None
        finally:
            # A call that was given up in the queue must not keep its content.
            waiting.clear()

    def _serve(self) -> None:
        while True:
            _complete(*self._calls.get())


def _complete(future: Future[ResultT], work: Callable[[], ResultT]) -> None:
    if future.set_running_or_notify_cancel():
        try:
            future.set_result(work())
        except Exception as error:
            future.set_exception(error)
