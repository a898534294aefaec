"""Runs `blumfeld mirror` in the background, and reads the batches that it has copied."""

import asyncio
import subprocess
from contextlib import contextmanager

from client.offsets import EARLIEST
from cluster.ids import TopicPartition
from cluster.records.batch import iterate_batches, stamp
from tests.e2e.harness import BLUMFELD
from tools.copying.calls import BackupAdmin
from tools.copying.fetched_batches import whole_batches


@contextmanager
def following(*arguments, **options):
    """Run a command, and kill it when the block ends."""
    process = subprocess.Popen([*BLUMFELD, *arguments], **options)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


def batches(config, topics):
    """Return (topic, partition) -> the bytes of each batch, with 0 as the leader epoch.

    A batch that begins at or before a raised log start offset is left out, because its copy may lack deleted records.
    """

    async def read(admin, key, topic_id):
        found = []
        offset = start_offset = (await admin.offsets_at([key], EARLIEST))[key].offset
        while records := whole_batches(key, await admin.fetch_batches(key, topic_id, offset, -1)):
            for position, header in iterate_batches(records):
                batch, offset = bytearray(records[position : position + header.size]), header.next_offset
                stamp(batch, header.base_offset, 0)
                if header.base_offset > start_offset or not start_offset:
                    found.append(bytes(batch))
        return found

    async def read_all():
        async with BackupAdmin(config) as admin:
            ids = {topic: (await admin.wait_for_topic(topic)).topic_id for topic in topics}
            keys = [TopicPartition(topic, number) for topic in topics for number in range(topics[topic])]
            return {(key.topic, key.partition): await read(admin, key, ids[key.topic]) for key in keys}

    return asyncio.run(read_all())
