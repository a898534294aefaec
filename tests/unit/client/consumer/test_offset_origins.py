"""An offset that is stored for a deleted topic never commits records of the new topic of that name."""

import pickle
from collections import deque
from hashlib import md5
from random import Random

import pytest

from client import Consumer
from cluster.ids import Uuid
from tests.unit.client.consumer.rig import A, B, committed, fill, run, settings

#: What a program passes to `store_offsets` for the last record that it has received.
FORMS = {
    "record": lambda _, record: record,
    "pickled": lambda _, record: pickle.loads(pickle.dumps(record)),
    "consumed": lambda consumer, _: consumer.consumed(),
    "number": lambda _, record: {A: record.offset + 1},
}


def storing(fake):
    return Consumer(settings(fake, enable_auto_offset_store=False), value_deserializer=bytes.decode)


async def read(consumer, form, count):
    return [FORMS[form](consumer, await anext(consumer)) for _ in range(count)]


def recreate(fake, count):
    former, topic = fake.topics["orders"], fake.add_topic("orders")
    topic.topic_id = Uuid(md5(former.topic_id).digest())
    fill(topic.logs[0], *["new"] * count)


@pytest.mark.parametrize("is_reassigned", [False, True])
@pytest.mark.parametrize("form", FORMS)
def test_a_late_offset_of_a_deleted_topic_commits_no_unfinished_record_of_the_new_topic(form, is_reassigned):
    async def scenario(fake):
        async with storing(fake) as consumer:
            consumer.assign([A])
            old = await read(consumer, form, 3)
            recreate(fake, 5)
            if is_reassigned:
                consumer.assign([B])
                consumer.assign([A])
            new = await read(consumer, form, 5)
            consumer.store_offsets(old[2])
            await consumer.commit()
            assert committed(fake) is None
            consumer.store_offsets(new[1])
            consumer.store_offsets(old[2])
            await consumer.commit()
            assert committed(fake) == (None if form == "number" else 2)
            consumer.store_offsets(new[3])
        assert committed(fake) == 4

    run(scenario)


@pytest.mark.parametrize("form", FORMS)
def test_a_program_that_has_finished_the_deleted_topic_commits_each_offset_of_the_new_one(form):
    async def scenario(fake):
        async with storing(fake) as consumer:
            consumer.assign([A])
            consumer.store_offsets((await read(consumer, form, 3))[-1])
            recreate(fake, 4)
            for offset, handled in enumerate(await read(consumer, form, 4), 1):
                consumer.store_offsets(handled)
                await consumer.commit()
                assert committed(fake) == offset

    run(scenario)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(24))
def test_no_commit_passes_the_finished_records_of_a_program_that_works_behind_its_polls(seed):
    async def scenario(fake):
        rng, pending, last = Random(seed), deque(), None
        form, topic, unread, finished = rng.choice(list(FORMS)), 0, 3, 0
        async with storing(fake) as consumer:
            consumer.assign([A])
            for step in rng.choices(("read", "finish", "repeat", "recreate"), (6, 6, 1, 2), k=40):
                if step == "recreate" and not unread:
                    recreate(fake, unread := rng.randint(1, 5))
                    fake.groups.groups.pop("billing", None)
                    topic, finished = topic + 1, 0
                if step in ("read", "recreate") and unread:
                    pending.append((topic, *await read(consumer, form, 1)))
                    unread -= 1
                elif step == "finish" and pending:
                    origin, last = pending.popleft()
                    finished += origin == topic
                    consumer.store_offsets(last)
                elif step == "repeat" and last:
                    consumer.store_offsets(last)
                await consumer.commit()
                assert (committed(fake) or 0) in (range(finished + 1) if form == "number" else [finished])

    run(scenario)
