"""A group that a transaction has written to since the first reading is read again during the hold."""

import asyncio
from types import SimpleNamespace

import pytest

from cluster.metadata.topic_names import CONSUMER_OFFSETS
from cluster.records.record import NewRecord, build_batch
from cluster.wire.codec import encode_versioned
from cluster.wire.messages.internal_records import OffsetCommitKey
from tools.backup.group_reader import GroupReader

METADATA = SimpleNamespace(
    topic=lambda _: SimpleNamespace(partitions=[SimpleNamespace(leader_epoch=0)]), topic_ids={CONSUMER_OFFSETS: b"id"}
)
#: The key of a group's metadata, which has no topic and no partition.
MEMBERS = bytes(build_batch([NewRecord(key=b"\0\2\0\1g", value=b"", timestamp=0)], base_offset=2))


def commit(group, offset, *, transactional=False):
    key = encode_versioned(OffsetCommitKey(group=group, topic="t", partition=0), 1)
    producer = {"producer_id": 1, "producer_epoch": 0, "base_sequence": 0} if transactional else {}
    record = NewRecord(key=key, value=b"", timestamp=0)
    return bytes(build_batch([record], base_offset=offset, transactional=transactional, **producer))


class Admin:
    def __init__(self, batches):
        self._batches = batches
        self.end_offset = 0

    async def offsets_at(self, keys, *_):
        return {key: SimpleNamespace(offset=self.end_offset) for key in keys}

    async def fetch_batches(self, *_):
        return SimpleNamespace(records=b"".join(self._batches))

    async def all_group_offsets(self, skip_offline):
        return {"plain": "before", "job": "before"}

    async def offsets_of_groups(self, groups):
        return dict.fromkeys(groups, "during")


@pytest.mark.parametrize(
    "batches",
    [
        [commit("plain", 0), commit("job", 1, transactional=True), MEMBERS, commit("job", 3)],
        [commit("plain", 0), MEMBERS, commit("job", 3)],
    ],
    ids=["whole", "compacted"],
)
def test_a_transaction_counts_although_a_later_commit_has_replaced_its_offset(batches):
    async def main():
        admin = Admin(batches)
        reader = GroupReader(admin, METADATA, ())
        await reader.read()
        admin.end_offset = 4
        return await reader.finish(METADATA)

    assert asyncio.run(main()) == {"plain": "before", "job": "during"}
