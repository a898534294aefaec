"""Tests for the partitioner."""

import random
from collections import Counter
from random import Random

import pytest
from kafka.partitioner.default import murmur2 as kafka_python_murmur2

from client.producer.partitioner import StickyPartition, murmur2, partition_for_key
from tests.fakes.rng import HalfRng


@pytest.mark.parametrize(
    ("key", "expected"),
    [
        (b"21", -973932308),
        (b"foobar", -790332482),
        (b"a-little-bit-long-string", -985981536),
        (b"a-little-bit-longer-string", -1486304829),
        (b"lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58897971),
        (b"abc", 479470107),
    ],
)
def test_the_hash_matches_the_java_client(key: bytes, expected: int) -> None:
    assert murmur2(key) == expected & 0xFFFFFFFF


def test_the_hash_matches_kafka_python_for_keys_of_every_length() -> None:
    rng = random.Random(7)
    for length in range(70):
        key = rng.randbytes(length)
        assert murmur2(key) == kafka_python_murmur2(key) & 0xFFFFFFFF


def test_equal_keys_share_a_partition_and_different_ones_spread() -> None:
    keys = [b"key-%d" % number for number in range(300)]
    partitions = [partition_for_key(key, 7) for key in keys]
    assert partitions == [partition_for_key(key, 7) for key in keys]
    assert set(partitions) == set(range(7))


def test_keyless_records_stick_to_a_partition_until_its_byte_limit() -> None:
    """KIP-794."""
    sticky = StickyPartition(100, HalfRng())
    chosen = [sticky.choose([0, 1, 2], 40) for _ in range(9)]
    assert chosen == [0, 0, 0, 1, 1, 1, 0, 0, 0]


def test_the_sticky_partition_changes_when_it_becomes_unavailable() -> None:
    sticky = StickyPartition(1000, HalfRng())
    assert sticky.choose([0, 1], 1) == 0
    assert sticky.choose([1], 1) == 1
    assert sticky.choose([1], 5000) == 1
    assert sticky.choose([1], 1) == 1


@pytest.mark.parametrize("partition_count", [2, 6])
def test_a_partition_whose_batches_stay_open_gets_no_more_records_than_the_others(partition_count):
    """The batches of a slow leader stay open until they are full (KIP-794)."""
    sticky, counts, batch = StickyPartition(1000, Random(1)), Counter(), [0]
    for _ in range(60_000):
        room = batch if sticky.current == 0 and counts[0] % 100 else None
        counts[sticky.choose(range(partition_count), 100, open_batch=room)] += 1
    assert max(counts.values()) < 1.2 * min(counts.values())
