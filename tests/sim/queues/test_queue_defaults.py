"""A share group without any setting drops no job."""

import asyncio

import pytest

from client.admin.admin import ConfigChange, ConfigResource, NewTopic, ResourceType
from client.admin.health import check_health
from client.consumer.consumer import Consumer
from client.producer.producer import Producer
from client.share.consumer import ShareConsumer
from cluster.ids import TopicPartition
from tests.sim.simulator.story_cluster import StoryCluster

PROPERTIES = {"offsets.topic.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1"}
SECURED = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
}
TOPIC_KEY = "errors.deadletterqueue.topic.name"


async def fill(lab):
    await lab.admin.create_topic(NewTopic(name="jobs", partitions=1))
    async with lab.client(Producer) as producer:
        await (await producer.send("jobs", b"secret"))


async def fail_every_attempt(lab, group):
    """Return the times of the attempts."""
    times_ms = []
    async with lab.client(ShareConsumer, group_id=group) as worker:
        worker.subscribe("jobs")
        while len(times_ms) < 5:
            (job,) = await worker.poll(30_000)
            times_ms.append(lab.clock.now_ms())
            job.release("cannot parse secret")
            await worker.commit()
    await asyncio.sleep(3)
    return times_ms


async def start_offset(lab, group):
    return (await lab.admin.list_share_group_offsets(group))[0].start_offset


@pytest.mark.parametrize(("properties", "has_copy"), [({}, True), (SECURED, False)])
def test_a_job_from_before_the_group_is_retried_for_seconds_and_then_becomes_a_dead_letter(properties, has_copy):
    async def story(lab):
        await fill(lab)
        times_ms = await fail_every_attempt(lab, "night shift")
        assert times_ms[-1] - times_ms[0] >= 7500
        async with lab.client(Consumer, group_id="reader", auto_offset_reset="earliest") as reader:
            reader.subscribe("dlq.night-shift")
            (letter,) = await reader.poll(30_000)
        headers = dict(letter.headers)
        assert (letter.value, headers["__dlq.errors.offset"]) == (b"secret" if has_copy else None, b"0")
        assert ("__dlq.errors.exception" in headers) == has_copy

    StoryCluster(PROPERTIES | properties).run(story)


@pytest.mark.parametrize("fix", ["opt in", "drop"])
def test_a_job_waits_for_its_dead_letter_topic_and_the_status_says_why(fix):
    async def story(lab):
        await fill(lab)
        await lab.admin.create_topic(NewTopic(name="dlq.g"))
        await fail_every_attempt(lab, "g")
        assert await start_offset(lab, "g") == 0
        (problem,) = (await check_health(lab.admin, 5000)).problems()
        assert "errors.deadletterqueue.group.enable=true" in problem
        if fix == "drop":
            await lab.admin.alter_configs(ConfigResource(ResourceType.GROUP, "g"), [ConfigChange(TOPIC_KEY, "")])
        else:
            change = ConfigChange("errors.deadletterqueue.group.enable", "true")
            await lab.admin.alter_configs(ConfigResource(ResourceType.TOPIC, "dlq.g"), [change])
        await asyncio.sleep(3)
        assert (await start_offset(lab, "g"), (await check_health(lab.admin, 5000)).problems()) == (1, [])

    StoryCluster(PROPERTIES).run(story)


async def reject_and_freeze(lab, group):
    """The worker drops out of its group, but keeps its connection and its session."""
    process, rejected = lab.world.loop.new_process("worker", "clients"), []

    async def work():
        worker = await lab.client(ShareConsumer, group_id=group).__aenter__()
        worker.subscribe("jobs")
        (job,) = await worker.poll(30_000)
        job.reject("cannot parse secret")
        await worker.commit()
        rejected.append(job)
        await worker.poll(3_600_000)

    lab.world.loop.spawn(process, work(), "work")
    await lab.until(lambda: rejected)
    lab.world.loop.pause(process)
    await asyncio.sleep(60)


@pytest.mark.parametrize("give_up", [fail_every_attempt, reject_and_freeze])
@pytest.mark.parametrize("change", ["delete the group", "delete its offsets", "seek", "delete the topic"])
def test_a_waiting_job_is_discarded_with_the_state_of_its_group(change, give_up):
    async def story(lab):
        await fill(lab)
        await lab.admin.create_topic(NewTopic(name="dlq.g"))
        await give_up(lab, "g")
        assert (await check_health(lab.admin, 5000)).problems()
        match change:
            case "delete the group":
                await lab.admin.delete_groups(["g"])
            case "delete its offsets":
                await lab.admin.delete_share_group_offsets("g", ["jobs"])
            case "seek":
                await lab.admin.alter_share_group_offsets("g", {TopicPartition("jobs", 0): 1})
            case "delete the topic":
                await lab.admin.delete_topics(["jobs"])
        await asyncio.sleep(5)
        assert (await check_health(lab.admin, 5000)).problems() == []

    StoryCluster(PROPERTIES).run(story)


async def leave_three_of_five_jobs(lab, retention_ms):
    await lab.admin.create_topic(NewTopic(name="jobs", partitions=1, configs={"retention.ms": str(retention_ms)}))
    async with lab.client(Producer) as producer:
        for _ in range(5):
            await (await producer.send("jobs", b"job"))
    async with lab.client(ShareConsumer, group_id="g") as worker:
        worker.subscribe("jobs")
        accepted = set()
        while len(accepted) < 2:
            for job in await worker.poll(30_000):
                if job.offset in (0, 3):
                    job.accept()
                    accepted.add(job.offset)
                else:
                    job.release()
        await worker.commit()


def test_jobs_that_retention_removes_from_a_group_without_workers_are_counted_until_a_seek():
    async def story(lab):
        await leave_three_of_five_jobs(lab, retention_ms=20_000)
        assert (await check_health(lab.admin, 5000)).problems() == []
        await asyncio.sleep(30)
        (problem,) = (await check_health(lab.admin, 5000)).problems()
        assert "retention has removed up to 3 unfinished jobs of share group 'g' from jobs" in problem
        assert await start_offset(lab, "g") == 5
        await lab.admin.alter_share_group_offsets("g", {TopicPartition("jobs", 0): 5})
        assert (await check_health(lab.admin, 5000)).problems() == []

    StoryCluster(PROPERTIES | {"log.retention.check.interval.ms": "1000"}).run(story)


def test_jobs_that_a_client_deletes_are_no_problem():
    async def story(lab):
        await leave_three_of_five_jobs(lab, retention_ms=3_600_000)
        await lab.admin.delete_records({TopicPartition("jobs", 0): 5})
        await asyncio.sleep(5)
        assert (await start_offset(lab, "g"), (await check_health(lab.admin, 5000)).problems()) == (5, [])

    StoryCluster(PROPERTIES).run(story)


@pytest.mark.parametrize(("own", "expected"), [(None, "-1"), ({}, "-1"), ({"retention.ms": "5000000"}, "5000000")])
def test_a_dead_letter_topic_has_no_retention_but_its_own_whoever_creates_it(own, expected):
    async def story(lab):
        await fill(lab)
        if own is not None:
            configs = {"errors.deadletterqueue.group.enable": "true", **own}
            await lab.admin.create_topic(NewTopic(name="dlq.g", configs=configs))
        await fail_every_attempt(lab, "g")
        limits = [lab.image.topic_config("dlq.g")[key] for key in ("retention.ms", "retention.bytes")]
        assert (await start_offset(lab, "g"), limits) == (1, [expected, "-1"])

    StoryCluster(PROPERTIES | {"log.retention.hours": "168", "log.retention.bytes": "1000000"}).run(story)
