"""What was written to a topic that removes records, and what a `read_committed` reader may therefore get.

- F1 no committed record is missing or changed, unless it was compacted, deleted or given up
- F3 no aborted record is served, and no deleted record or key is back
- F4 all replicas give a reader the same
"""

import math
from collections import defaultdict
from dataclasses import dataclass

from cluster.ids import TopicPartition
from tests.sim.simulator.loop import Violation

#: Retention leaves at least this many of the newest offsets.
_RETAINED = 10


@dataclass
class Outcome:
    """The outcome that the records of a transaction share, or those of a batch outside of transactions."""

    is_transaction: bool
    may_be_committed: bool = False
    is_committed: bool = False
    #: The transaction's marker lies below this offset.
    end_offset: float = math.inf


@dataclass
class Written:
    key: bytes
    value: bytes | None
    outcome: Outcome
    offset: int | None = None


class StoredModel:
    """No pair of a key and a value is written twice."""

    def __init__(self, plan):
        self.plan = plan
        self.partition = TopicPartition(plan.name, 0)
        #: The writes whose offsets are known.
        self.at = {}
        self._by_key = defaultdict(dict)
        #: The highest offset of a DeleteRecords request, and the highest log start that all replicas have stored.
        self.deletable_until = self.deleted_until = 0
        #: The ranges of offsets that the operator has asked to give up.
        self.given_up = set()

    def begin(self, key, value, outcome):
        written = self._by_key[key][value] = Written(key, value, outcome)
        return written

    def place(self, where, written, offset):
        if written.offset not in (None, offset) or self.at.setdefault(offset, written) is not written:
            raise Violation(f"F1: {where} has {written} at {offset} of {self.partition}, not {self.at.get(offset)}")
        written.offset = offset

    def check_start(self, where, start_offset):
        if start_offset < self.deleted_until:
            raise Violation(f"F3: {where} starts {self.partition} at {start_offset}, below {self.deleted_until}")
        # Each write without a response may have taken an offset, and another for its marker.
        unknown = sum(map(len, self._by_key.values())) - len(self.at)
        expired = max(self.at, default=0) + 2 * unknown - _RETAINED if self.plan.has_retention else 0
        if start_offset > max(expired, self.deletable_until):
            raise Violation(f"F1: {where} starts {self.partition} at {start_offset}")

    def check_read(self, where, records, first_offset, next_offset):
        """Judge the records that a reader got for these offsets."""
        for record in records:
            written = self._by_key[record.key].get(record.value)
            if written is None or not written.outcome.may_be_committed:
                raise Violation(f"F3: {where} has a record of {self.partition} that was not committed: {record}")
            self.place(where, written, record.offset)
            written.outcome.is_committed = True
        for offset in sorted(set(range(first_offset, next_offset)) - {record.offset for record in records}):
            written = self.at.get(offset)
            if written is not None and self._counts(written) and not self._may_be_compacted(written):
                raise Violation(f"F1: {where} lacks a record of {self.partition}: {written}")

    def check_replicas(self, replicas):
        """Judge all replicas at rest. `replicas` has the log start offset and the records of each broker."""
        common_start = max(start_offset for start_offset, _ in replicas.values())
        for node, (start_offset, records) in replicas.items():
            self.check_start(f"broker {node}", start_offset)
            self.check_read(f"broker {node}", records, start_offset, max(self.at, default=-1) + 1)
        # A replica may have shown the offset of a write without a response, so all views are taken afterwards.
        views = {}
        for node, (_, records) in replicas.items():
            left = self._latest_values(f"broker {node}", records) if self.plan.is_compacted else records
            views[node] = {record.offset for record in left if record.offset >= common_start}
        shared = set.intersection(*views.values())
        if extra := {node: sorted(view - shared) for node, view in views.items() if view != shared}:
            raise Violation(f"F4: only some brokers serve these offsets of {self.partition}: {extra}")

    def _latest_values(self, where, records):
        for record in {record.key: record for record in records}.values():
            writes = self._by_key[record.key].values()
            # Each replica compacts at its own time, so only some may have the value before one that is given up.
            if record.value is None or any(map(self._may_be_given_up, writes)):
                continue
            for later in writes:
                if self._counts(later) and later.offset > record.offset:
                    raise Violation(f"F3: {where} has offset {record.offset} of {self.partition} without {later}")
            yield record

    def _counts(self, written):
        return written.offset is not None and written.outcome.is_committed and not self._may_be_given_up(written)

    def _may_be_given_up(self, written):
        """A transaction whose marker is given up may be aborted."""
        if written.offset is None:
            return bool(self.given_up)
        end_offset = written.outcome.end_offset if written.outcome.is_transaction else written.offset + 1
        return any(written.offset < each.stop and each.start < end_offset for each in self.given_up)

    def _may_be_compacted(self, written):
        offsets = [each.offset for each in self._by_key[written.key].values() if each.outcome.may_be_committed]
        return self.plan.is_compacted and (written.value is None or None in offsets or max(offsets) > written.offset)
