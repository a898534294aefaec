"""The newest record of each key of a topic, and the mapping that programs read. No I/O.

Values stay bytes until they are read. Loading therefore decodes no value that a later one replaces, and a value that
cannot be decoded concerns only the readers of its key.
"""

from abc import abstractmethod
from collections.abc import ItemsView, Iterable, Iterator, Mapping, Sequence, ValuesView
from itertools import compress
from operator import itemgetter, not_
from typing import TYPE_CHECKING, Any, Final, TypeVar, cast, overload

from client.consumer.decoder import DeserializationError, RecordDecoder
from client.consumer.record_reader import ConsumerRecord
from client.serializers import KeyT, ValueT

T = TypeVar("T")

_key_of: Final = itemgetter(ConsumerRecord._fields.index("key"))
_value_of: Final = itemgetter(ConsumerRecord._fields.index("value"))
_offset_of: Final = itemgetter(ConsumerRecord._fields.index("offset"))


class Contents:
    """One thread changes it, and any thread may read it."""

    def __init__(self, decoder: RecordDecoder, *, decodes_keys: bool) -> None:
        self.decoder, self.decodes_keys = decoder, decodes_keys
        #: By decoded key, without tombstones.
        self.records: dict[Any, ConsumerRecord] = {}
        #: The keys that cannot be decoded and are not deleted, by their bytes.
        self.bad_keys: dict[bytes, DeserializationError] = {}
        #: They hide the older values that another partition may still deliver.
        self._tombstones: dict[Any, ConsumerRecord] = {}
        #: The tombstones at the last call of `age_tombstones`.
        self._old_tombstones: dict[Any, ConsumerRecord] = {}
        #: By partition. No record has a lower offset.
        self._log_starts: dict[int, int] = {}
        #: The last record of each key in each partition, until `finish_loading`.
        self._loaded: dict[int, dict[bytes | None, ConsumerRecord]] = {}

    def load(self, partition: int, records: Sequence[ConsumerRecord]) -> None:
        self._loaded.setdefault(partition, {}).update(zip(map(_key_of, records), records, strict=True))

    def finish_loading(self) -> None:
        """Raises as `apply` does."""
        while self._loaded:
            _, newest = self._loaded.popitem()
            newest.pop(None, None)
            if self.decodes_keys:
                # Different bytes can decode to the same key.
                self.apply(sorted(newest.values(), key=_offset_of))
                continue
            # Only tombstones, and keys that are in several partitions, need a step in Python.
            special = {*compress(newest, map(not_, map(_value_of, newest.values())))}
            special |= self.records.keys() & newest.keys() | self._tombstones.keys() & newest.keys()
            self.apply(list(map(newest.pop, special)))
            self.records.update(newest)

    def apply(self, records: Iterable[ConsumerRecord]) -> None:
        """Raises TypeError for a key that cannot be hashed, and a key deserializer's error for an outage."""
        for record in records:
            if (key := record.key) is None or (self.decodes_keys and (key := self._decode_key(record)) is None):
                continue
            known = self.records.get(key) or self._tombstones.get(key)
            if known is not None and _is_older(record, known):
                continue
            if record.value is None:
                self._tombstones[key] = record
                self.records.pop(key, None)
            else:
                self.records[key] = record
                self._tombstones.pop(key, None)

    def age_tombstones(self) -> None:
        """Forget those that the last call has seen. No partition may have an unread record that is older."""
        old = self._old_tombstones
        self._tombstones = {key: record for key, record in self._tombstones.items() if old.get(key) is not record}
        self._old_tombstones = self._tombstones.copy()

    def remove_before(self, log_starts: Mapping[int, int]) -> None:
        """Remove, in one step, the keys whose records retention or a deletion has removed from these partitions."""
        moved = {each: start for each, start in log_starts.items() if start > self._log_starts.get(each, 0)}
        if not moved:
            return
        self._log_starts |= moved

        def remains(record: ConsumerRecord) -> bool:
            return record.offset >= moved.get(record.partition, 0)

        self.records = {key: record for key, record in self.records.items() if remains(record)}
        self.bad_keys = {key: error for key, error in self.bad_keys.items() if remains(error.record)}

    def _decode_key(self, record: ConsumerRecord) -> Any:
        assert record.key is not None
        try:
            key = self.decoder.decode_field(record, "key")
        except DeserializationError as error:
            if record.value is None:
                self.bad_keys.pop(record.key, None)
            else:
                self.bad_keys[record.key] = error
            return None
        try:
            hash(key)
        except TypeError:
            kind = type(key).__name__
            raise TypeError(f"key_deserializer must return a hashable key, such as a tuple, not {kind}") from None
        return key


def _is_older(record: ConsumerRecord, known: ConsumerRecord) -> bool:
    """A key moves when its topic gets more partitions. Only timestamps order the records of different partitions."""
    is_moved = record.partition != known.partition
    return is_moved and (record.timestamp, record.partition) < (known.timestamp, known.partition)


class TableView(Mapping[KeyT, ValueT]):
    """A base class of both kinds of `Table`."""

    @property
    @abstractmethod
    def _contents(self) -> Contents: ...

    def __getitem__(self, key: KeyT | str) -> ValueT:
        contents = self._contents
        if (record := _find(contents, key)) is None:
            raise KeyError(key)
        return cast("ValueT", contents.decoder.decode_field(record, "value"))

    if TYPE_CHECKING:
        # That of `Mapping`, which then takes a str too.

        @overload
        def get(self, key: KeyT | str, /) -> ValueT | None: ...

        @overload
        def get(self, key: KeyT | str, /, default: ValueT | T) -> ValueT | T: ...

        def get(self, key: KeyT | str, /, default: object = None) -> object: ...

    def __contains__(self, key: object) -> bool:
        return _find(self._contents, key) is not None

    def __len__(self) -> int:
        return len(self._contents.records)

    def __iter__(self) -> Iterator[KeyT]:
        return iter(self._contents.records.copy())

    def items(self) -> ItemsView[KeyT, ValueT]:
        """Return the keys and values of this moment. Each value is decoded when a loop reaches it."""
        return ItemsView(_Snapshot(self._contents))

    def values(self) -> ValuesView[ValueT]:
        """Like `items`, for the values."""
        return ValuesView(_Snapshot(self._contents))


class _Snapshot(TableView[Any, Any]):
    def __init__(self, contents: Contents) -> None:
        self._copy = Contents(contents.decoder, decodes_keys=contents.decodes_keys)
        self._copy.records = contents.records.copy()

    @property
    def _contents(self) -> Contents:
        return self._copy


def _find(contents: Contents, key: object) -> ConsumerRecord | None:
    """As for `send`, a str stands for its bytes."""
    return contents.records.get(key.encode() if isinstance(key, str) and not contents.decodes_keys else key)
