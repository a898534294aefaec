"""The C codec gives what the generated Python gives, or declines. It declines no ordinary message."""

import random
import sys
from functools import cache

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.wire.decoder import compile_decoder
from cluster.wire.encoder import compile_encoder
from cluster.wire.layouts import HAS_C_MESSAGES, c_codec
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from cluster.wire.primitives import RECORDS_COPIED_SIZE_MAX, DecodeError
from cluster.wire.schema import Struct, columns
from tests.unit.cluster.wire.samples import MESSAGES, random_struct

pytestmark = pytest.mark.skipif(not HAS_C_MESSAGES, reason="needs the C modules")
ANY_COUNT = sys.maxsize
ODD_VALUES = (
    *(None, True, 1.5, "x", "\ud800", "x" * 2**15, b"", b"x" * 17, bytearray(16), [None], [b"x"], range(2), object()),
    *(sign * 2**bits + step for sign in (1, -1) for bits in (0, 7, 15, 16, 31, 32, 63) for step in (-1, 0)),
)
decoder_of, encoder_of, columns_of = cache(compile_decoder), cache(compile_encoder), cache(columns)


def reference_bytes(message, version):
    parts, buffers = [], []
    encoder_of(type(message), version)(message, parts, buffers)
    return b"".join(buffers + parts)


def fields_in(value):
    if isinstance(value, list):
        for item in value:
            yield from fields_in(item)
    elif isinstance(value, Struct):
        for column in columns_of(type(value)):
            yield value, column
            yield from fields_in(getattr(value, column.name))


def check_encoding(message, version):
    """Return whether C took the message."""
    encoded = c_codec(type(message), version).encode(message, ANY_COUNT)
    if encoded is not None:
        expected = reference_bytes(message, version)
        assert (b"".join(encoded[0]), encoded[1]) == (expected, len(expected))
    return encoded is not None


def check_decoding(cls, version, data):
    """Return whether C took the bytes."""
    decoded = c_codec(cls, version).decode(data, 0, ANY_COUNT)
    try:
        expected = decoder_of(cls, version)(data, 0)
    except DecodeError:
        assert decoded is None
    if decoded is not None:
        # Compared as text and as bytes, because NaN differs from itself and True equals 1.
        assert repr(decoded) == repr(expected)
        assert reference_bytes(decoded[0], version) == reference_bytes(expected[0], version)
        assert decoded[1] <= len(data)
    return decoded is not None


def check_random_message(cls, version, rng):
    message = random_struct(cls, version, rng)
    check_encoding(message, version)
    check_decoding(cls, version, reference_bytes(message, version))
    for struct, column in fields_in(message):
        if column.tag is not None:
            setattr(struct, column.name, column.default)
    data = reference_bytes(message, version)
    assert check_encoding(message, version)
    assert check_decoding(cls, version, data)
    for at in rng.sample(range(len(data)), min(len(data), 8)):
        assert not check_decoding(cls, version, data[:at])
        wrong = rng.choice((b"\0", b"\1", b"\x7f", b"\x80", b"\xff", b"\xff" * 5, rng.randbytes(2)))
        check_decoding(cls, version, data[:at] + wrong + data[at + len(wrong) :])
    fields = list(fields_in(message))
    for struct, column in rng.sample(fields, min(len(fields), 8)):
        right = getattr(struct, column.name)
        setattr(struct, column.name, rng.choice(ODD_VALUES))
        check_encoding(message, version)
        setattr(struct, column.name, right)


@pytest.mark.long
def test_both_codecs_agree_on_every_version_of_every_message():
    rng = random.Random(1)
    for cls in MESSAGES:
        for version in cls.versions:
            check_random_message(cls, version, rng)


@given(st.sampled_from(MESSAGES), st.integers(0, 2**32))
def test_both_codecs_agree_on_random_messages(cls, seed):
    rng = random.Random(seed)
    check_random_message(cls, rng.choice(cls.versions), rng)


def produce(*records):
    partitions = [PartitionProduceData(records=each) for each in records]
    return ProduceRequest(topic_data=[TopicProduceData(name="t", partition_data=partitions)])


def test_the_elements_of_all_arrays_count_towards_the_limit():
    request, codec = produce(b"", b""), c_codec(ProduceRequest, 9)
    data = reference_bytes(request, 9)
    assert (codec.encode(request, 3), codec.decode(data, 0, 3)) == (None, None)
    assert (codec.encode(request, 4), codec.decode(data, 0, 4)) == (([data], len(data)), (request, len(data)))


def test_only_small_records_are_copied():
    small, large = bytes(RECORDS_COPIED_SIZE_MAX), bytes(RECORDS_COPIED_SIZE_MAX + 1)
    request = produce(small, [b"a", b"b"], large, [small, b"c"])
    assert check_encoding(request, 9)
    buffers, _ = c_codec(ProduceRequest, 9).encode(request, ANY_COUNT)
    assert (len(buffers), buffers[1] is large, buffers[3] is small) == (6, True, True)


def test_nothing_is_leaked_whether_c_takes_a_message_or_declines():
    codec = c_codec(ProduceRequest, 9)

    def use():
        for _ in range(1000):
            data = bytearray().join(codec.encode(produce(bytes(2000), bytes(2)), ANY_COUNT)[0])
            assert codec.decode(data, 0, ANY_COUNT)
            assert not codec.decode(data[:-1], 0, ANY_COUNT)
            assert not codec.encode(produce(bytes(2000), 1), ANY_COUNT)
        return sys.getallocatedblocks()

    before = use()
    assert use() - before < 500
