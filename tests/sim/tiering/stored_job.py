"""An exactly-once job whose topics are in the object store, and what a restore must bring of it.

For each offset of its input, the job writes that number to a tiered output and to a compacted state. Like Kafka
Streams with a repartition topic, it deletes the input that it has committed.

- R4 after a restore, the output and the state have all numbers below the group's offset
- R5 after a restore of the point they have no others, and no transaction is open
"""

import asyncio
from contextlib import suppress

from client.admin.admin import NewTopic
from client.group.membership import Identity
from client.producer.closing import close_quietly
from client.producer.producer import Producer
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from tests.sim.simulator.loop import Violation
from tools.copying.calls import BackupAdmin

GROUP = "job"
INPUT, OUTPUT, STATE = (TopicPartition(f"job-{name}", 0) for name in ("input", "output", "state"))
_KEYS = 5
_COMMON = {
    "segment.bytes": "1024",
    "min.insync.replicas": "2",
    "flush.messages": "1",
    "retention.ms": "-1",
    "message.timestamp.after.max.ms": str(2**63 - 1),
}
CONFIGS = {
    INPUT.topic: {},
    OUTPUT.topic: {"remote.storage.enable": "true", "local.retention.ms": "1500", "file.delete.delay.ms": "500"},
    STATE.topic: {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.1", "delete.retention.ms": "2000"},
}


async def run_job(connect, rng, pause_s=0.6):
    """`connect(kind, **settings)` returns a client."""
    limits = {"request_timeout_ms": 1500, "delivery_timeout_ms": 3000, "max_block_ms": 3000}
    topics = [
        NewTopic(name=name, partitions=1, replication_factor=3, configs=_COMMON | each)
        for name, each in CONFIGS.items()
    ]
    while True:
        admin, source = connect(BackupAdmin), connect(Producer, **limits)
        producer = connect(Producer, transactional_id=GROUP, transaction_timeout_ms=4000, **limits)
        try:
            with suppress(KafkaError):
                await admin.create_topics(topics, timeout_ms=3000)
                if CONFIGS.keys() <= {each.name for each in await admin.list_topics(timeout_ms=3000)}:
                    await _work(admin, source, producer, rng, pause_s)
        except asyncio.CancelledError:
            await _close(admin, source, producer)
            raise
        await _close(admin, source, producer)
        await asyncio.sleep(pause_s)


async def _close(admin, *producers):
    await asyncio.gather(admin.close(), *(close_quietly(each, timeout_ms=0) for each in producers))


async def _work(admin, source, producer, rng, pause_s):
    await producer.begin()
    position = await _position(admin)
    while True:
        end = (await (await source.send(INPUT.topic, b"x" * 100))).offset + 1
        for key in rng.sample((OUTPUT, STATE), 2):
            for number in range(position, end):
                await producer.send(key.topic, b"%060d" % number, key=b"%d" % (number % _KEYS))
            await asyncio.sleep(rng.uniform(0, pause_s))
        await producer.send_offsets({INPUT: end}, Identity(group_id=GROUP))
        if rng.random() < 0.2:
            await producer.abort()
        else:
            await producer.commit()
            position = end
            await admin.delete_records({INPUT: end}, timeout_ms=1000)
        await producer.begin()


async def _position(admin):
    found = await admin.list_group_offsets(GROUP, require_stable=True, timeout_ms=3000)
    return found[INPUT].offset if found else 0


async def check_restored(lab, *, is_consistent):
    """Return the group's offset. Raises Violation."""
    position = await _position(lab.admin)
    output, state = [list(map(int, await lab.read(key, isolation_level="read_committed"))) for key in (OUTPUT, STATE)]
    if output != list(range(max(position, len(output)))):
        raise Violation(f"R4: the restored job is at offset {position}, and its output is {output}")
    # Unless the restore is consistent, a group goes to its last saved offset, which can be older than the point.
    state_end = position if is_consistent else max(position, max(state, default=-1) + 1)
    if {each % _KEYS: each for each in state} != {each % _KEYS: each for each in range(state_end)}:
        raise Violation(f"R4: the restored job is at offset {position}, and its state is {state}")
    is_open = any(lab.replica(key=key).log.producers.first_unstable_offset is not None for key in (OUTPUT, STATE))
    if is_open or (is_consistent and len(output) > position):
        raise Violation(f"R5: at offset {position}, the output is {output}; a transaction is open: {is_open}")
    return position
