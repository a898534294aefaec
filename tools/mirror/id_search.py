"""Searches all copied records for the schema ids in which the two registries differ.

The producers are stopped during a switch. So a following mirror searches too, and notes in the ledger how far it is.
"""

import hashlib
import json
from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from client.errors import failure
from client.offsets import EARLIEST
from cluster.errors import ErrorCode
from cluster.records.batch import iterate_batches
from tools.copying.calls import BackupAdmin
from tools.copying.fetched_batches import whole_batches
from tools.copying.progress import work_through
from tools.mirror.ledger import Item, Kind, Ledger
from tools.mirror.partition import PartitionMirror
from tools.mirror.schema_ids import DifferingId
from tools.mirror.used_ids import IdUse, uses_in

#: A step fits into a round of the following mirror.
_STEP_MS: Final = 4000
_FETCH_BYTES: Final = 256 * 1024
_IDS_MAX: Final = 50


class _Searched(NamedTuple):
    """No record below `offset` has an id of the set with this digest."""

    offset: int
    digest: str
    #: The ids that those records do have, or None if they are too many. They spare a new search for another set.
    ids: list[str] | None
    #: A stored search without this field has skipped keys and values of 8 bytes.
    has_longs: bool = False

    def extended(self, offset: int, found: set[str]) -> "_Searched":
        ids = found.union(self.ids or ())
        return _Searched(offset, self.digest, None if self.ids is None or len(ids) > _IDS_MAX else sorted(ids), True)


def _resume(values: Collection[str | None], wanted: Collection[str], digest: str) -> _Searched:
    """Return the furthest of the ledger's values that rules out the wanted ids."""
    furthest = _Searched(0, digest, [], True)
    for value in values:
        # Other clients may have written to the ledger.
        with suppress(ValueError, TypeError):
            saved = _Searched(*json.loads(value or ""))
            has_other_ids = saved.ids is not None and not any(each in wanted for each in saved.ids)
            if (saved.digest == digest or has_other_ids) and saved.has_longs and saved.offset > furthest.offset:
                furthest = saved._replace(digest=digest)
    return furthest


def _describe(topic: str, found: Collection[IdUse], wanted: Mapping[str, DifferingId]) -> dict[str, bool]:
    """Describe the uses of wanted ids, each with whether it was confirmed."""
    described = {}
    for schema_id, payload in found:
        if (schema := wanted.get(schema_id)) is None:
            continue
        if payload is None:
            described[f"in {topic}, {schema.description}"] = True
        elif (fits := schema.fits(payload)) is not False:
            described[f"in 8 bytes of {topic} that may also be a number, {schema.description}"] = bool(fits)
    return described


class IdSearch:
    def __init__(self, destination: BackupAdmin, ledger: Ledger) -> None:
        self._destination = destination
        self._ledger = ledger
        #: The number of offsets that the last step has left to search.
        self.remaining = 0
        #: Whether all that the last step has found may be 64-bit numbers, which their schemas could not rule out.
        self.is_undecided = False

    async def step(self, partitions: Collection[PartitionMirror], wanted: Mapping[str, DifferingId]) -> set[str]:
        """Search for a few seconds, and describe the wanted ids that were found. Raises BackupError and KafkaError.

        The search of a partition stays at the first such id, until its record is deleted or the registries agree.
        """
        if not wanted:
            self.remaining = 0
            return set()
        digest = hashlib.sha256(json.dumps(sorted(wanted)).encode()).hexdigest()[:32]
        written = await self._ledger.read()
        items = {each: Item(Kind.SEARCHED, each.copy_id.hex(), (each.key.partition,)) for each in partitions}
        searched = {each: _resume(written.get(item, ()), wanted, digest) for each, item in items.items()}
        ends = {each: each.position for each in partitions if searched[each].offset < each.position}
        starts = await self._destination.offsets_at([each.key for each in ends], EARLIEST)
        deadline = self._destination.cluster.deadline(_STEP_MS)
        clashes: dict[str, bool] = {}

        async def search(each: PartitionMirror) -> None:
            searched[each] = searched[each]._replace(offset=max(searched[each].offset, starts[each.key].offset))
            while searched[each].offset < ends[each] and deadline.remaining_ms():
                offset, found = await self._read(each, searched[each].offset, ends[each])
                if described := _describe(each.key.topic, found, wanted):
                    clashes.update(described)
                    return
                searched[each] = searched[each].extended(offset, {use.id for use in found})

        await work_through(sorted(ends, key=lambda each: searched[each].offset - ends[each]), search)
        await self._ledger.adopt({items[each]: json.dumps(searched[each]) for each in ends}, written)
        self.remaining = sum(max(0, end - searched[each].offset) for each, end in ends.items())
        self.is_undecided = bool(clashes) and not any(clashes.values())
        return set(clashes)

    async def _read(self, partition: PartitionMirror, offset: int, end_offset: int) -> tuple[int, set[IdUse]]:
        """Fetch once. Return the next offset, and the ids before it."""
        data = await self._destination.fetch_batches(partition.key, partition.copy_id, offset, -1, _FETCH_BYTES)
        batches, found, next_offset = whole_batches(partition.key, data), set[IdUse](), end_offset
        if not batches and data.high_watermark < end_offset:
            raise failure(ErrorCode.OFFSET_NOT_AVAILABLE, partition.name, "its leader has changed")
        for position, header in iterate_batches(batches):
            found |= uses_in(batches, header, position)
            next_offset = header.next_offset
        return next_offset, found
