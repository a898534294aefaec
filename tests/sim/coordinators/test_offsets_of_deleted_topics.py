"""A transaction commits no offset of a deleted topic for the new topic of that name, and keeps its records."""

from contextlib import nullcontext

import pytest

from client import AbortableError, Consumer, Producer
from tests.sim.applications.site import Site


@pytest.mark.parametrize("has_other_topics", [False, True])
@pytest.mark.parametrize("sends", ["", "before", "after"])
def test_send_offsets_skips_nothing_in_a_topic_that_was_created_again(has_other_topics, sends):
    async def story(site):
        site.start_cluster(1)
        recreated, kept, unread = [(await site.create(name, 1))[0] for name in ("recreated", "kept", "unread")]
        outputs = await site.create("out", 1)
        async with site.client(Producer) as source:
            for name in ("recreated", "kept"):
                await source.send(name, b"old")
        settings = {"enable_auto_commit": False, "auto_offset_reset": "earliest", "isolation_level": "read_committed"}
        async with (
            site.client(Consumer, group_id="copiers", **settings) as consumer,
            site.client(Producer, transactional_id="copier") as producer,
        ):
            consumer.assign([recreated, kept, unread])
            identity = consumer.group_metadata
            await anext(consumer), await anext(consumer)
            await site.delete("recreated")
            await site.create("recreated", 1)
            others = {kept: 1, unread: 0} if has_other_topics else {}
            with nullcontext() if others or sends else pytest.raises(AbortableError, match="is deleted"):
                async with producer.transaction():
                    if sends == "before":
                        await producer.send("out", b"copy")
                    await producer.send_offsets({recreated: 1} | others, identity)
                    if sends == "after":
                        await producer.send("out", b"copy")
            assert [each.value for each in await site.stored(outputs)] == [b"copy"] * bool(sends)
            found = await consumer.committed(consumer.assignment)
            assert {each: at.offset for each, at in found.items() if at} == others

            async with producer.transaction():
                await producer.send("recreated", b"new")
            assert (await anext(consumer)).value == b"new"
            async with producer.transaction():
                await producer.send_offsets({recreated: 1}, identity)
            assert (await consumer.committed([recreated]))[recreated].offset == 1

    Site(0).run(story)
