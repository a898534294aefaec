"""An object store with a deadline for each call, checksums, and the operations that span several objects."""

import asyncio
import logging
from collections.abc import AsyncIterator, Awaitable, Sequence
from typing import Final

from crc32c import crc32c

from cluster.bucket import names
from cluster.bucket.blocks import Block
from cluster.bucket.documents import FORMAT, PAGED_FORMAT, ObjectCorrupt, frame, unframe
from cluster.bucket.manifest import Entry, Page, Place, RemoteManifest, parse_manifest, parse_page, render_manifest
from cluster.bucket.tree import PageWriter
from cluster.seams import ObjectMissing, ObjectStore, ResultT, StoreError

log = logging.getLogger(__name__)

_DELETIONS_PER_CALL: Final = 200


class Bucket:
    """All methods raise StoreError. `url` is for messages."""

    def __init__(self, store: ObjectStore, url: str, timeout_ms: int) -> None:
        self._store = store
        self.url = url
        self._timeout_ms = timeout_ms
        #: Why the objects that this cluster no longer needs may be needed by another, or empty.
        self.deletion_ban = ""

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

    async def delete(self, objects: Sequence[str], cause: str) -> None:
        """Only for `broker/log/deletion/objects.py`. The log comes first, because a failed call may take effect."""
        if objects:
            level = logging.INFO if any(name.endswith(names.PART_SUFFIX) for name in objects) else logging.DEBUG
            log.log(level, "%d objects from %s on are deleted, because %s", len(objects), objects[0], cause)
        for start in range(0, len(objects), _DELETIONS_PER_CALL):
            await self._in_time(self._store.delete(objects[start : start + _DELETIONS_PER_CALL]))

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

    async def write_manifest(self, name: str, manifest: RemoteManifest) -> None:
        """`name` is that of one copy."""
        await self.put(name, frame(name, render_manifest(manifest), PAGED_FORMAT if manifest.has_pages else FORMAT))

    async def read_page(self, page: Page) -> tuple[Entry, ...]:
        """Either of its two copies is enough."""
        place, errors = page.place, list[StoreError]()
        for name in names.page_copies(place.name):
            try:
                return parse_page(await self._read_range(name, place))
            except (ObjectMissing, ObjectCorrupt) as error:
                errors.append(error)
        raise errors[0]

    async def read_block(self, segment_directory: str, block: Block) -> bytes:
        return await self._read_range(names.part_name(segment_directory, block.part), block)

    async def _read_range(self, name: str, at: Block | Place) -> bytes:
        data = await self.get(name, range(at.position, at.position + at.size))
        if (len(data), crc32c(data)) != (at.size, at.crc):
            raise ObjectCorrupt(name)
        return data

    async def write_pages(self, writer: PageWriter) -> None:
        if writer.content:
            for name in names.page_copies(writer.name):
                await self.put(name, bytes(writer.content))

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
