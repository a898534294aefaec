"""An object store with a deadline for each call, checksums, and the operations that span several objects."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Sequence
from typing import Final

from crc32c import crc32c

from cluster.bucket import names
from cluster.bucket.documents import ObjectCorrupt, frame, unframe
from cluster.bucket.manifest import RemoteManifest, parse_manifest
from cluster.seams import ObjectMissing, ObjectStore, ResultT, StoreError

_DELETIONS_PER_CALL: Final = 200


class Bucket:
    """All methods raise StoreError. `url` is for messages."""

    def __init__(self, store: ObjectStore, url: str, timeout_ms: int) -> None:
        self._store = store
        self.url = url
        self._timeout_ms = timeout_ms

    async def get(self, name: str, part: range | None = None) -> bytes:
        return bytes(await self._in_time(self._store.get(name, part)))

    async def view(self, name: str, part: range | None = None) -> memoryview:
        """Like `get`, without a copy."""
        return memoryview(await self._in_time(self._store.get(name, part)))

    async def put(self, name: str, content: bytes) -> None:
        """Return once the object has been read back unchanged."""
        written = len(content), crc32c(content)
        await self._in_time(self._store.put(name, content))
        del content
        found = await self.view(name)
        if (len(found), crc32c(found)) != written:
            raise StoreError(f"the object {name} differs from what was just written")

    async def children(self, directory: str) -> list[str]:
        return await self._in_time(self._store.children(directory))

    async def walk(self, directory: str) -> AsyncIterator[dict[str, int]]:
        """Each page has a deadline of its own."""
        pages = self._store.walk(directory)
        while (page := await self._in_time(anext(pages, None))) is not None:
            yield page

    async def delete(self, directory: str, children: Sequence[str]) -> None:
        """Delete objects of a listing of `directory`, and its subdirectories with all that they hold."""
        objects = [directory + name for name in children if not name.endswith("/")]
        for start in range(0, len(objects), _DELETIONS_PER_CALL):
            await self._in_time(self._store.delete(objects[start : start + _DELETIONS_PER_CALL]))
        for name in children:
            if name.endswith("/"):
                await self.delete(directory + name, await self.children(directory + name))

    async def read(self, name: str) -> bytes:
        """Return the verified body of a document."""
        return unframe(name, await self.get(name))

    async def write(self, name: str, body: bytes) -> None:
        await self.put(name, frame(name, body))

    async def read_manifest(self, manifest: str) -> RemoteManifest:
        """Either of its two copies is enough."""
        first, second = names.manifest_copies(manifest)
        try:
            return parse_manifest(await self.read(first))
        except (ObjectMissing, ObjectCorrupt) as error:
            try:
                return parse_manifest(await self.read(second))
            except ObjectMissing:
                raise error from None

    async def write_version(self, directory: str, version: int, body: bytes) -> None:
        """Write a document that replaces those with lower versions. A late writer cannot undo a higher one."""
        await self.write(directory + names.number_name(version), body)
        listed = await self.children(directory)
        older = [name for name in listed if (number := names.number_of(name)) is not None and number < version]
        await self.delete(directory, older)

    async def read_latest(self, directory: str) -> bytes | None:
        """Return the body with the highest version, or None without any."""
        missing = ""
        while versions := [name for name in await self.children(directory) if name.isdigit()]:
            try:
                return await self.read(directory + versions[-1])
            except ObjectMissing:
                # A living cluster has replaced it since the listing.
                if versions[-1] == missing:
                    raise
                missing = versions[-1]
        return None

    async def _in_time(self, call: Awaitable[ResultT]) -> ResultT:
        try:
            async with asyncio.timeout(self._timeout_ms / 1000):
                return await call
        except TimeoutError:
            raise StoreError(f"the object store has not responded in {self._timeout_ms / 1000:g} s") from None
