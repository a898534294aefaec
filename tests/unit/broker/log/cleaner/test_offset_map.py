"""The offset map in C gives the results of the one in Python, also for malformed records."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from broker.log.cleaner.offset_map import IS_COMPILED, CompiledOffsetMap, OffsetMap
from cluster.records.batch import HEADER_SIZE, parse_header
from cluster.records.record import NewRecord, build_batch
from tests.fakes.steps import result_of

pytestmark = pytest.mark.skipif(not IS_COMPILED, reason="the module in C is not compiled")

keys = st.none() | st.sampled_from([b"", b"a", b"12345678", b"123456789", b"k" * 200]) | st.binary(max_size=17)
records = st.builds(NewRecord, keys, st.none() | st.binary(max_size=5), st.integers(0, 2**41))


@st.composite
def batches(draw):
    batch = build_batch(draw(st.lists(records, min_size=1, max_size=8)))
    header, payload = parse_header(batch), batch[HEADER_SIZE:]
    if draw(st.integers(0, 3)) == 0:
        at = draw(st.integers(0, len(payload) - 1))
        payload[at : at + draw(st.integers(0, 2))] = draw(st.binary(max_size=11))
    if draw(st.integers(0, 9)) == 0:
        header = header._replace(record_count=draw(st.integers(-1, 9)))
    return header, bytes(payload)


@settings(max_examples=300)
@given(st.lists(batches(), max_size=8), st.integers(0, 20), st.integers(0, 90), st.booleans(), st.booleans())
def test_both_maps_keep_the_same_records(log, start_offset, end_offset, keeps_tombstones, keeps_keyless):
    log = [(header._replace(base_offset=10 * number), payload) for number, (header, payload) in enumerate(log)]
    outcomes = []
    for latest in (OffsetMap(100), CompiledOffsetMap(100)):
        for header, payload in log:
            result_of(latest.put_batch(header, payload, start_offset))
        latest.end_offset = end_offset
        rules = {"keeps_tombstones": keeps_tombstones, "keeps_keyless": keeps_keyless}
        kept = [result_of(latest.keep_latest(*each, **rules)) for each in log]
        outcomes.append((len(latest), kept))
    assert outcomes[0] == outcomes[1]


def test_no_key_is_lost_or_confused_while_the_table_grows():
    latest, log = CompiledOffsetMap(100_000), []
    for number in range(400):
        first = number % 200 * 100
        batch = build_batch([NewRecord(b"%d" % key, b"", 0) for key in range(first, first + 100)])
        log.append((parse_header(batch)._replace(base_offset=100 * number), batch[HEADER_SIZE:]))
        result_of(latest.put_batch(*log[-1], 0))
    latest.end_offset = 40_000
    assert len(latest) == 20_000
    assert [result_of(latest.keep_latest(*each, keeps_tombstones=True)).record_count for each in log] == [0] * 200 + [
        100
    ] * 200
