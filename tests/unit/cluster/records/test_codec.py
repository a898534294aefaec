"""The C module writes and reads the same records as the Python reference, also from corrupt input."""

import sys

import pytest
from hypothesis import given
from hypothesis import strategies as st

from client.consumer.record_reader import read_in_c, read_in_python
from client.producer import encoder, partitioner
from client.producer.accumulator import Batch
from client.producer.buffer_memory import BufferMemory
from client.producer.delivery import Counters, SentRecord
from client.producer.open_batches import OpenBatches, append_to_open, append_to_open_in_python
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.records import batch, record
from cluster.records.compression import CompressionType
from cluster.records.record import NewRecord, append_in_python, build_batch, decode_records

pytestmark = pytest.mark.skipif(not record.HAS_C_CODEC, reason="the C module is not compiled")

PARTITION = TopicPartition("orders", 3)
int64 = st.integers(-100, 100) | st.integers(-(2**63), 2**63 - 1) | st.sampled_from([-(2**63), 2**63 - 1])
data = st.none() | st.binary(max_size=5) | st.sampled_from([b"x" * 63, b"x" * 64, b"x" * 9000])
field = data | st.text(max_size=5)
headers = st.lists(st.tuples(st.sampled_from("ab") | st.text(max_size=3), data), max_size=10).map(tuple)
records = st.lists(st.builds(NewRecord, data, data, st.integers(-1, 2**41), headers), min_size=1, max_size=6)


@given(st.binary(max_size=40))
def test_both_hash_a_key_alike(key):
    assert partitioner.hash_key(key) == partitioner.hash_key_in_python(key)


@given(field, field, st.lists(st.tuples(st.text(max_size=3), field), max_size=3), st.sampled_from([list, tuple, dict]))
def test_both_prepare_the_same_record_and_size(key, value, pairs, kind):
    assert encoder.prepare_in_c(key, value, 7, kind(pairs)) == encoder.prepare_in_python(key, value, 7, kind(pairs))


@pytest.mark.parametrize("unusual", [1, "\udc80", bytearray(1), [["a", b""]], [("a",)], [(b"a", b"")], {"a": 1}])
def test_c_prepares_no_unusual_field_and_keeps_no_reference(unusual):
    usual = bytes(10)
    references = sys.getrefcount(usual)
    assert encoder.prepare_in_c(usual, usual, 0, {"a": usual})
    assert encoder.prepare_in_c(usual, unusual, 0, ()) is None
    assert encoder.prepare_in_c(usual, usual, 0, unusual) is None
    assert encoder.prepare_in_c(usual, usual, 0, [("a", usual), ("b", unusual)]) is None
    assert sys.getrefcount(usual) == references


@given(int64, int64, data, data, headers)
def test_both_append_the_same_bytes(timestamp_delta, offset_delta, key, value, pairs):
    in_c, in_python = bytearray(b"before"), bytearray(b"before")
    assert record.append_in_c(in_c, timestamp_delta, offset_delta, key, value, pairs)
    append_in_python(in_python, timestamp_delta, offset_delta, key, value, pairs)
    assert in_c == in_python


@pytest.mark.parametrize(
    "arguments",
    [
        (2**63, 0, None, None, ()),
        (0, 0, bytearray(1), None, ()),
        (0, 0, None, "\udc80", ()),
        (0, 0, None, None, (("a", b""),) * 65),
        (0, 0, None, None, (("a",),)),
        (0, 0, None, None, (("\udc80", b""),)),
    ],
)
def test_c_declines_unusual_fields_and_changes_nothing(arguments):
    payload = bytearray()
    assert (record.append_in_c(payload, *arguments), payload) == (False, b"")


def append_all(append, sends, memory_bytes=10**6, batch_bytes=10**6):
    """Append to a topic of which two of three partitions have an open batch. Return all that this may change."""
    memory, counters = BufferMemory(memory_bytes), Counters()
    table = OpenBatches(memory, counters, batch_bytes)
    batches = [Batch(number, TopicPartition("orders", number), CompressionType.NONE, 0) for number in range(2)]
    for each in batches:
        each.append(NewRecord(None, None, 50), 0)
        table.open(each, f"outcome {each.number}", 3)
    deliveries = [append(table.by_topic["orders"], *each) for each in sends]
    table.close_all()
    assert memory.free_bytes == memory_bytes - sum(each.size_bytes for each in batches) >= 0
    assert counters.pending == sum(map(bool, deliveries)) == sum(each.record_count - 1 for each in batches)
    slots = [each and [getattr(each, name) for name in SentRecord.__slots__] for each in deliveries]
    return slots, [(each.encoded, each.size_bytes) for each in batches]


given_headers = st.builds(
    lambda kind, pairs: kind(pairs),
    st.sampled_from([list, tuple, dict]),
    st.lists(st.tuples(st.text(max_size=3), field), max_size=3),
)
given_records = st.tuples(field, field, st.integers(-1, 2**63 - 2), st.none() | given_headers)
limits = st.integers(0, 600) | st.just(10**6)


@given(st.lists(st.tuples(st.none() | st.integers(-1, 3), given_records, st.sampled_from([0, 320]))), limits, limits)
def test_both_append_alike_to_open_batches(sends, memory_bytes, batch_bytes):
    prepared = [(partition, encoder.prepare_in_python(*fields)[0], extra) for partition, fields, extra in sends]
    expected = append_all(append_to_open_in_python, prepared, memory_bytes, batch_bytes)
    assert append_all(append_to_open, sends, memory_bytes, batch_bytes) == expected


@pytest.mark.parametrize("unusual", [-2, 2**63 - 1, 2**64, True, 0.5, "\udc80", bytearray(1), [("a",)], {b"a": b""}])
def test_c_appends_nothing_unusual_to_an_open_batch(unusual):
    usual = (b"key", b"value", 7, ())
    sends = [(unusual, usual, 0), *((0, (*usual[:index], unusual, *usual[index + 1 :]), 0) for index in range(4))]
    assert append_all(append_to_open, sends) == ([None] * 5, append_all(append_to_open, [])[1])


def test_appending_to_open_batches_leaks_no_objects():
    fields = (bytes(10), "välue", 2**40, [("name", bytes(10))])
    blocks, references = sys.getallocatedblocks(), [*map(sys.getrefcount, fields)]
    append_all(append_to_open, [(0, fields, 0), (0, fields, 10**7)] * 3000)
    assert sys.getallocatedblocks() - blocks < 1000
    assert [*map(sys.getrefcount, fields)] == references


@given(records, int64, st.booleans(), st.lists(st.tuples(st.integers(0, 200), st.integers(0, 255)), max_size=3))
def test_the_readers_agree_with_the_reference_or_decline(new_records, base_offset, has_append_time, damage):
    built = build_batch(new_records)
    header = batch.parse_header(built)._replace(base_offset=base_offset, attributes=0x08 * has_append_time)
    for position, byte in damage:
        built[batch.HEADER_SIZE + position % (len(built) - batch.HEADER_SIZE)] = byte
    try:
        expected = [
            (*PARTITION, each.offset, each.timestamp, header.timestamp_type, *each[2:], header.leader_epoch)
            for each in decode_records(built, header)
        ]
    except KafkaError:
        expected = None
    for read in (read_in_c, read_in_python):
        try:
            found = read(PARTITION, built[batch.HEADER_SIZE :], header)
        except (IndexError, KafkaError):
            found = None
        may_decline = damage or base_offset + len(new_records) > 2**63
        assert found == expected or (found is None and may_decline)


@pytest.mark.parametrize("cut", [0, 1, 20])
def test_reading_leaks_no_objects(cut):
    built = build_batch([NewRecord(b"key", b"value", 2**40, (("name", b"header"),))] * 10, base_offset=10**6)
    header, payload = batch.parse_header(built), bytes(built[batch.HEADER_SIZE : len(built) - cut])
    blocks, references = sys.getallocatedblocks(), sys.getrefcount(PARTITION.topic)
    for _ in range(2000):
        assert (read_in_c(PARTITION, payload, header) is None) == bool(cut)
    assert sys.getallocatedblocks() - blocks < 1000
    assert abs(sys.getrefcount(PARTITION.topic) - references) < 1000
