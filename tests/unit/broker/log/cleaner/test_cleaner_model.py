"""A compacted log must match a dictionary model after any sequence of writes, cleanings and restarts."""

import shutil
import tempfile
from itertools import pairwise
from pathlib import Path

from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule

from broker.log.append.validator import AppendOrigin
from cluster.records.compression import CompressionType
from cluster.records.record import ControlType
from tests.unit.broker.log.cleaner.compacted import clean, config, final_state, headers_of, keyed
from tests.unit.broker.log.logs import NOW, Broker, marker, read_bytes, records_of, write_catalog

keys = st.integers(0, 6).map(lambda number: b"key-%d" % number)
pairs = st.lists(st.tuples(keys, st.none() | st.binary(max_size=12)), min_size=1, max_size=4)


class LogAgainstDictionary(RuleBasedStateMachine):
    """Producer 7 is idempotent; producers 8 and 9 write transactions, several batches long, that may interleave."""

    def __init__(self) -> None:
        super().__init__()
        self.scratch = Path(tempfile.mkdtemp(prefix="cleaner-model-"))
        self.broker = Broker(self.scratch / "0", config(segment_bytes=400))
        self.now_ms = NOW
        self.epoch = 0
        #: (offset, key, value) of every record, in the order of the log.
        self.written: list[tuple[int, bytes, bytes | None]] = []
        self.aborted: set[int] = set()
        self.open: dict[int, list[int]] = {8: [], 9: []}
        self.sequences = {7: 0, 8: 0, 9: 0}
        self.producer_epochs = {7: 0, 8: 0, 9: 0}

    def teardown(self) -> None:
        self.broker.kill()
        shutil.rmtree(self.scratch)

    @rule(records=pairs, codec=st.sampled_from((CompressionType.NONE, CompressionType.ZSTD)))
    def append(self, records: list[tuple[bytes, bytes | None]], codec: CompressionType) -> None:
        self._append(records, keyed(*records, timestamp=self.now_ms, codec=codec))

    @rule(records=pairs, producer=st.sampled_from((7, 8, 9)))
    def append_of_producer(self, records: list[tuple[bytes, bytes | None]], producer: int) -> None:
        sequence = self.sequences[producer]
        data = keyed(
            *records,
            timestamp=self.now_ms,
            producer_id=producer,
            producer_epoch=self.producer_epochs[producer],
            sequence=sequence,
            transactional=producer in self.open,
        )
        self.sequences[producer] += len(records)
        base = self._append(records, data)
        if producer in self.open:
            self.open[producer] += range(base, base + len(records))

    def _append(self, records: list[tuple[bytes, bytes | None]], data: bytearray) -> int:
        info = self.broker.log.append_as_leader(data, self.epoch, self.now_ms, transaction_verified=True)
        self.written += [(info.base_offset + n, key, value) for n, (key, value) in enumerate(records)]
        return info.base_offset

    @rule(producer=st.sampled_from((8, 9)), kind=st.sampled_from(ControlType), raises_epoch=st.booleans())
    def end_transaction(self, producer: int, kind: ControlType, raises_epoch: bool) -> None:
        """End a transaction. With transaction version 2, each marker bumps the epoch."""
        if self.open[producer]:
            if raises_epoch:
                self.producer_epochs[producer] += 1
                self.sequences[producer] = 0
            data = marker(producer, kind, epoch=self.producer_epochs[producer], timestamp=self.now_ms)
            self.broker.log.append_as_leader(data, self.epoch, self.now_ms, origin=AppendOrigin.COORDINATOR)
            if kind is ControlType.ABORT:
                self.aborted.update(self.open[producer])
            self.open[producer] = []

    @rule(records=pairs, rolls=st.booleans())
    def append_what_is_cut_off_again(self, records: list[tuple[bytes, bytes | None]], rolls: bool) -> None:
        """Append and then truncate, as a leader does with records that its successor never received."""
        end_offset = self.broker.log.log_end_offset
        if rolls:
            self.broker.log.roll()
        self.broker.log.append_as_leader(keyed(*records, timestamp=self.now_ms), self.epoch, self.now_ms)
        assert self.broker.log.truncate_to(end_offset) == end_offset

    @rule()
    def lead(self) -> None:
        """Become the leader, and check that the last batch ends at the log end offset."""
        self.epoch += 1
        self.broker.log.start_epoch(self.epoch)
        headers = headers_of(self.broker.log)
        assert self.broker.log.log_end_offset == (headers[-1].next_offset if headers else 0)

    @rule()
    def roll(self) -> None:
        self.broker.log.roll()

    @rule(passed_ms=st.sampled_from((0, 400, 1200)), keys_max=st.sampled_from((1, 3, 100)))
    def clean(self, passed_ms: int, keys_max: int) -> None:
        self.now_ms += passed_ms
        before = {record.offset: record for record in records_of(read_bytes(self.broker.log))}
        clean(self.broker.log, self.now_ms, keys_max=keys_max)
        after = records_of(read_bytes(self.broker.log))
        assert all(before[record.offset] == record for record in after)

    @rule(flush=st.booleans(), clean_stop=st.booleans())
    def restart(self, flush: bool, clean_stop: bool) -> None:
        if flush:
            self.broker.flush()
        write_catalog(self.broker.directory)
        if clean_stop:
            self.broker.stop()
        else:
            self.broker.kill()
        self.broker.start()

    @invariant()
    def the_state_is_that_of_the_dictionary(self) -> None:
        state = {key: value for offset, key, value in self.written if offset not in self.aborted}
        assert final_state(self.broker.log) == {key: value for key, value in state.items() if value is not None}

    @invariant()
    def producers_go_on_where_they_were(self) -> None:
        entries = self.broker.log.producers.entries
        for producer, sequence in self.sequences.items():
            if sequence or self.producer_epochs[producer]:
                assert entries[producer].epoch == self.producer_epochs[producer]
                assert entries[producer].last_sequence == sequence - 1
                assert (entries[producer].txn_first_offset >= 0) == bool(self.open.get(producer))

    @invariant()
    def offsets_ascend_to_the_end(self) -> None:
        headers = headers_of(self.broker.log)
        for earlier, later in pairwise(headers):
            assert later.base_offset >= earlier.next_offset
        assert self.broker.log.log_end_offset >= (headers[-1].next_offset if headers else 0)


LogAgainstDictionary.TestCase.settings = settings(max_examples=25, stateful_step_count=30, deadline=None)
TestLogAgainstDictionary = LogAgainstDictionary.TestCase
