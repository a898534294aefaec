"""Loads objects of the store beside the loop, verifies them, and keeps the recent ones in bounded memory.

It also remembers which objects were missing or corrupt, until they can be read again.
"""

import asyncio
import logging
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final, NamedTuple

from crc32c import crc32c

from broker.log.remote.index import SegmentIndex, parse_index
from broker.log.remote.reader import OffsetRange, WaitsForStore
from cluster.bucket import names
from cluster.bucket.blocks import Block
from cluster.bucket.bucket import Bucket
from cluster.bucket.documents import ObjectCorrupt
from cluster.bucket.manifest import Entry, Page, RemoteManifest, RemoteSegment
from cluster.diagnostics.rate_limited_log import RateLimitedLog
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition
from cluster.seams import Clock, ObjectMissing, Spawner, StoreError
from cluster.structures.bounded_dicts import evict_oldest

log = logging.getLogger(__name__)

CACHE_BYTES_MAX: Final = 64 * 2**20
#: The limits for the loads in flight. Read-ahead leaves a quarter of them to the readers that wait.
LOADS_MAX: Final = 32
LOAD_BYTES_MAX: Final = 48 * 2**20
#: The bytes that are loaded ahead, for all partitions that were read within `_READER_MS` together.
AHEAD_BYTES: Final = 40 * 2**20
_READER_MS: Final = 2000
#: Read-ahead gets adjacent blocks of up to this size with one request, which costs a store far less than several.
REQUEST_BYTES: Final = 4 * 2**20
#: After a failed load, reads of that object fail at once for this long.
RETRY_MS: Final = 1000
#: An object that nobody has used for this long is dropped.
IDLE_MS: Final = 60_000
#: A read needs a manifest, its pages, an index and a block at once, however large they are.
_KEPT_MIN: Final = 8
#: About the memory of an entry of a parsed manifest or index.
_ROW_BYTES: Final = 400
_FAILURES_MAX: Final = 1000

#: The name of an object, and the position of a block or a page in it.
_Key = tuple[str, int]


class _Wanted(NamedTuple):
    key: _Key
    needed_for: OffsetRange
    #: A block, or the function that returns a parsed document and the memory that it takes.
    source: Block | Callable[[], Awaitable[tuple[Any, int]]]

    @property
    def size(self) -> int:
        """As far as it is known before the load."""
        return self.source.size if isinstance(self.source, Block) else 0


class _Cached(NamedTuple):
    value: Any
    size: int
    used_ms: int


class _Failure(NamedTuple):
    wanted: _Wanted
    reason: str
    is_damage: bool
    retry_ms: int


class _Load:
    """The `Job` of one load. It never fails: the repeated read reports the error."""

    def __init__(self) -> None:
        self._future: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    def complete(self) -> None:
        self._future.set_result(None)

    def done(self) -> bool:
        return self._future.done()

    def finish(self) -> None:
        assert self.done(), "nothing may block on the object store"

    def on_done(self, callback: Callable[[], None]) -> None:
        self._future.add_done_callback(lambda _: callback())

    async def wait(self) -> None:
        await asyncio.shield(self._future)


class ObjectCache:
    """Implements `Objects`."""

    def __init__(self, bucket: Bucket, clock: Clock, spawner: Spawner) -> None:
        self._bucket = bucket
        self._clock = clock
        self._spawner = spawner
        self._warnings = RateLimitedLog(log, clock)
        #: The least recently used comes first.
        self._cached: OrderedDict[_Key, _Cached] = OrderedDict()
        self._loads: dict[_Key, _Load] = {}
        self._load_count = self._load_bytes = 0
        #: Completes with the next load, for the reads that found too many in flight.
        self._vacancy: _Load | None = None
        self._failures: dict[_Key, _Failure] = {}
        #: When each partition was last read, the earliest first.
        self._readers: dict[TopicIdPartition, int] = {}
        #: The partitions of which a reader has missed a page. Their scan removes them.
        self.with_lost_page: set[TopicIdPartition] = set()
        self.size_bytes = 0
        #: Totals since the process started.
        self.loaded_bytes = self.failed_loads = 0

    def manifest(self, needed_for: OffsetRange, name: str) -> RemoteManifest:
        manifest: RemoteManifest = self._get(_Wanted((name, 0), needed_for, partial(self._load_manifest, name)))
        return manifest

    def page(self, key: TopicIdPartition, offset: int, page: Page) -> Sequence[Entry]:
        place, offsets = page.place, OffsetRange(key, page.base_offset, page.next_offset)
        wanted = _Wanted((place.name, place.position), offsets, partial(self._load_page, key, offset, page))
        entries: Sequence[Entry] = self._get(wanted)
        return entries

    def index(self, key: TopicIdPartition, segment: RemoteSegment) -> SegmentIndex:
        index: SegmentIndex = self._get(self._wanted_index(key, segment))
        return index

    def block(self, key: TopicIdPartition, segment: RemoteSegment, block: Block) -> bytes:
        data: bytes = self._get(self._wanted_block(key, segment, block))
        return data

    def read_ahead(self, key: TopicIdPartition, segments: Sequence[RemoteSegment], offset: int) -> None:
        readers, now_ms = self._readers, self._clock.now_ms()
        readers.pop(key, None)
        readers[key] = now_ms
        while next(iter(readers.values())) < now_ms - _READER_MS:
            evict_oldest(readers)
        remaining = AHEAD_BYTES // len(readers)
        request_bytes = min(REQUEST_BYTES, remaining // 4)
        for segment in segments:
            # This includes the index after the last wanted block, so that the next segment begins without a pause.
            index = self._wanted_index(key, segment)
            if self._lacks(index.key) and self._has_room(0, share=0.75):
                self._start([index])
            if remaining <= 0:
                return
            if (cached := self._cached.get(index.key)) is None:
                remaining -= max(segment.size, 2**20)
                continue
            blocks = cached.value.blocks_from(offset)
            for at, block in enumerate(blocks):
                if (remaining := remaining - block.size) < 0:
                    break
                if self._lacks((names.part_name(segment.directory, block.part), block.position)):
                    run = self._run_from(key, segment, blocks[at:], request_bytes)
                    if not self._has_room(sum(each.size for each in run), share=0.75):
                        return
                    self._start(run)

    def _lacks(self, key: _Key) -> bool:
        """Return whether read-ahead has to load this. What is cached is marked as used, to outlast what was read."""
        return self._use(key) is None and key not in self._loads and key not in self._failures

    def _run_from(
        self, key: TopicIdPartition, segment: RemoteSegment, blocks: Sequence[Block], max_bytes: int
    ) -> list[_Wanted]:
        """Return the first block, and those after it that the same request can get."""
        run: list[_Wanted] = []
        for block in blocks:
            wanted = self._wanted_block(key, segment, block)
            max_bytes -= block.size
            if run and (max_bytes < 0 or block.part != blocks[0].part or not self._lacks(wanted.key)):
                break
            run.append(wanted)
        return run

    def add_manifest(self, name: str, manifest: RemoteManifest) -> None:
        """Spare the readers the load of a manifest that this broker has written."""
        self._add((name, 0), manifest, _ROW_BYTES * len(manifest.entries))

    def damage(self) -> Iterator[tuple[OffsetRange, str, str]]:
        """Yield the offsets that readers have found missing or corrupt, each with the object and the reason."""
        return ((each.wanted.needed_for, key[0], each.reason) for key, each in self._failures.items() if each.is_damage)

    def is_damaged(self, manifest: str) -> bool:
        """Return whether a reader has found both copies missing or corrupt."""
        return (failure := self._failures.get((manifest, 0))) is not None and failure.is_damage

    def tidy(self, is_needed: Callable[[OffsetRange, str], bool]) -> None:
        """Drop idle objects, and try the damaged ones again unless no reader needs them any more."""
        now_ms = self._clock.now_ms()
        while self._cached and next(iter(self._cached.values())).used_ms < now_ms - IDLE_MS:
            self.size_bytes -= self._cached.popitem(last=False)[1].size
        for key, failure in tuple(self._failures.items()):
            if now_ms < failure.retry_ms:
                continue
            if not (failure.is_damage and is_needed(failure.wanted.needed_for, key[0])):
                del self._failures[key]
            elif now_ms >= failure.retry_ms + 10 * RETRY_MS and self._has_room(failure.wanted.size, share=0.25):
                self._start([failure.wanted])

    def _wanted_index(self, key: TopicIdPartition, segment: RemoteSegment) -> _Wanted:
        name, offsets = segment.directory + names.INDEX, OffsetRange(key, segment.base_offset, segment.next_offset)
        return _Wanted((name, 0), offsets, partial(self._load_index, name))

    def _wanted_block(self, key: TopicIdPartition, segment: RemoteSegment, block: Block) -> _Wanted:
        name = names.part_name(segment.directory, block.part)
        offsets = OffsetRange(key, segment.base_offset, segment.next_offset)
        return _Wanted((name, block.position), offsets, block)

    async def _load_manifest(self, name: str) -> tuple[RemoteManifest, int]:
        manifest = await self._bucket.read_manifest(name)
        return manifest, _ROW_BYTES * len(manifest.entries)

    async def _load_page(self, key: TopicIdPartition, offset: int, page: Page) -> tuple[Sequence[Entry], int]:
        try:
            entries = await self._bucket.read_page(page)
        except (ObjectMissing, ObjectCorrupt):
            self.with_lost_page.add(key)
            raise
        # One load gets the whole path, so that an older partition does not wait for its turn at each level.
        if isinstance(child := next((each for each in entries if each.next_offset > offset), None), Page):
            with suppress(StoreError):
                self._add(child.place[:2], *await self._load_page(key, offset, child))
        return entries, _ROW_BYTES * len(entries)

    async def _load_index(self, name: str) -> tuple[SegmentIndex, int]:
        index = parse_index(await self._bucket.read(name))
        return index, _ROW_BYTES * (len(index.blocks) + len(index.aborted))

    async def _load_blocks(self, run: Sequence[_Wanted]) -> None:
        name, start = run[0].key
        content = await self._bucket.view(name, range(start, start + sum(each.size for each in run)))
        for wanted in run:
            block = wanted.source
            assert isinstance(block, Block)
            # A view would keep the whole response in memory.
            data = bytes(content[block.position - start :][: block.size])
            if (len(data), crc32c(data)) == (block.size, block.crc):
                self.loaded_bytes += len(data)
                self._add(wanted.key, data, len(data))
            else:
                self._on_failure(wanted, ObjectCorrupt(name))

    def _use(self, key: _Key) -> _Cached | None:
        if (cached := self._cached.pop(key, None)) is not None:
            self._cached[key] = _Cached(cached.value, cached.size, self._clock.now_ms())
        return cached

    def _get(self, wanted: _Wanted) -> Any:
        key, now_ms = wanted.key, self._clock.now_ms()
        if (cached := self._use(key)) is not None:
            return cached.value
        if (failure := self._failures.get(key)) is not None and now_ms < failure.retry_ms:
            raise KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, failure.reason)
        if key in self._loads or self._has_room(wanted.size, share=1.0):
            raise WaitsForStore(self._start([wanted]))
        self._vacancy = self._vacancy or _Load()
        raise WaitsForStore(self._vacancy)

    def _has_room(self, size: int, *, share: float) -> bool:
        fits = self._load_count < share * LOADS_MAX and self._load_bytes + size <= share * LOAD_BYTES_MAX
        return fits or not self._loads

    def _start(self, run: Sequence[_Wanted]) -> _Load:
        """`run` is one document, or adjacent blocks of one object."""
        if run[0].key not in self._loads:
            self._loads.update(dict.fromkeys((each.key for each in run), _Load()))
            self._load_count += 1
            self._load_bytes += sum(each.size for each in run)
            self._spawner.spawn(self._load(run), "remote-read")
        return self._loads[run[0].key]

    async def _load(self, run: Sequence[_Wanted]) -> None:
        first = run[0]
        try:
            if isinstance(first.source, Block):
                await self._load_blocks(run)
            else:
                self._add(first.key, *await first.source())
        except StoreError as error:
            for wanted in run:
                self._on_failure(wanted, error)
        self._loads[first.key].complete()
        self._load_count -= 1
        for wanted in run:
            self._load_bytes -= wanted.size
            del self._loads[wanted.key]
        if self._vacancy is not None:
            self._vacancy.complete()
            self._vacancy = None

    def _on_failure(self, wanted: _Wanted, error: StoreError) -> None:
        self.failed_loads += 1
        earlier = self._failures.pop(wanted.key, None)
        reason, is_damage = str(error), isinstance(error, ObjectMissing | ObjectCorrupt)
        if earlier is None or earlier.reason != reason:
            self._warnings.warn(f"a read of {self._bucket.url} has failed: {reason}")
        if earlier is not None and earlier.is_damage and not is_damage:
            # An outage does not show that the object is back.
            reason, is_damage = earlier.reason, True
        if len(self._failures) >= _FAILURES_MAX:
            evict_oldest(self._failures)
        self._failures[wanted.key] = _Failure(wanted, reason, is_damage, self._clock.now_ms() + RETRY_MS)

    def _add(self, key: _Key, value: object, size: int) -> None:
        self._failures.pop(key, None)
        if key not in self._cached:
            self._cached[key] = _Cached(value, size + _ROW_BYTES, self._clock.now_ms())
            self.size_bytes += size + _ROW_BYTES
        while self.size_bytes > CACHE_BYTES_MAX and len(self._cached) > _KEPT_MIN:
            self.size_bytes -= self._cached.popitem(last=False)[1].size
