"""The entries of a copy say the same about each of its records as those of the original."""

import asyncio
import random

import pytest

from cluster.metadata.remote_log import EpochStart
from tests.unit.tools.backup.rig import KEY, Rig, batch_at
from tools.replay_ledger.copy import read_epochs
from tools.replay_ledger.entries import BLOCK_OFFSETS, NO_EPOCH, BlockKey, noted_offsets, parse_block_key, translate

OFFSETS = range(BLOCK_OFFSETS - 20, BLOCK_OFFSETS + 20)


def state(blocks, offset, epochs):
    block, bit = divmod(offset, BLOCK_OFFSETS)
    noted = {key.epoch for key, bits in blocks.items() if key.block == block and bits >> bit & 1}
    own = b"%d" % max(epoch for epoch, start_offset in epochs if start_offset <= offset)
    return "sent" if own in noted else "only the offset" if noted == {NO_EPOCH} else "waiting"


@pytest.mark.parametrize("seed", range(20))
def test_a_copied_record_keeps_its_state_and_a_later_one_waits(seed):
    rng, blocks = random.Random(seed), {}
    old, new = ([EpochStart(*each) for each in enumerate([0, *sorted(rng.sample(OFFSETS, 2))])] for _ in range(2))
    for block, bit in (divmod(each, BLOCK_OFFSETS) for each in rng.sample(OFFSETS, 30)):
        # An entry with another epoch than the record's is that of a lost record.
        for epoch in NO_EPOCH, rng.choice((NO_EPOCH, b"0", b"1", b"2")):
            key = parse_block_key(BlockKey(b"t/id/", b"", 0, block, epoch).encode())
            blocks[key] = blocks.get(key, 0) | 1 << bit
    noted, end_offset = noted_offsets(blocks), rng.choice((OFFSETS.stop, rng.choice(OFFSETS)))
    copied = dict(translate(blocks, range(noted.start, min(noted.stop, end_offset)), old, new))
    for offset in OFFSETS:
        assert state(copied, offset, new) == (state(blocks, offset, old) if offset < end_offset else "waiting")


def test_the_epochs_of_a_log_are_found_across_gaps_and_deleted_records(tmp_path):
    epochs = {0: 0, 1: 1, 2: 1, 7: 4, 8: 5, 9: 5}
    log = Rig(tmp_path, *(batch_at(offset, "x", epoch=epoch) for offset, epoch in epochs.items()), start=1)
    assert asyncio.run(read_epochs(log, KEY, log.topic_id, range(10))) == [(1, 0), (4, 3), (5, 8)]
