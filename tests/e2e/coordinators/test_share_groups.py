"""Share groups on real nodes, with our client and commands, and the examples of docs/queues.md."""

import json
import os
import re
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

import pytest

from blumfeld import ConfigResource, ErrorCode, KafkaError, NewTopic, ResourceType, TopicPartition
from blumfeld.sync import Admin, Producer, ShareConsumer
from client.replay_headers import headers_for_group
from tests.e2e.harness import blumfeld, running_cluster, wait_for
from tools.admin_calls import config_changes

pytestmark = pytest.mark.release


PAGE = (Path(__file__).parents[3] / "docs" / "queues.md").read_text()
SETTINGS = {
    "share.coordinator.state.topic.num.partitions": "3",
    "offsets.topic.num.partitions": "3",
    "group.share.min.record.lock.duration.ms": "1000",
    "log.cleaner.backoff.ms": "200",
}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with running_cluster(tmp_path_factory.mktemp("cluster"), settings=SETTINGS) as found:
        yield found


def command(cluster, *arguments):
    return blumfeld(*arguments, "-b", cluster.bootstrap).stdout


def make_queue(cluster, name, count, *settings, **topic_configs):
    """Create a topic with `count` records, and a share group of the same name that starts at its beginning."""
    cluster.create_topic(name, **topic_configs)
    if settings:
        command(cluster, "group", "config", name, *(f"--set={each}" for each in settings))
    with Producer(bootstrap_servers=cluster.bootstrap) as producer:
        for number in range(count):
            producer.send(name, b"%d" % number)
    command(cluster, "group", "seek", name, "--share", "--to", "beginning", "-t", name)


def worker(cluster, name, **settings):
    consumer = ShareConsumer(bootstrap_servers=cluster.bootstrap, group_id=name, **settings)
    consumer.subscribe(name)
    return consumer


def take(consumer):
    return wait_for(lambda: consumer.poll(0, max_records=1) or None, "a record")[0]


def counts(cluster, name):
    (group,) = json.loads(command(cluster, "group", "describe", name, "--format", "json"))
    return group["total_waiting"], group["total_held"], group["total_given_up"]


def test_the_worker_pool_of_the_manual_runs(cluster, tmp_path):
    setup, inspection = re.findall(r"```sh\n(.*?)```", PAGE, re.DOTALL)
    (program,) = re.findall(r"```python\n(.*?)```", PAGE, re.DOTALL)
    variables = {**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}

    def shell(script):
        script = f'blumfeld() {{ command blumfeld "$@" -b {cluster.bootstrap}; }}\n{script}'
        return subprocess.check_output(["sh", "-ec", script], env=variables, cwd=tmp_path, text=True, timeout=60)

    # The first line starts a cluster on the default ports.
    shell(setup.partition("\n")[2])
    program = program.replace("127.0.0.1:19092", cluster.bootstrap)
    workers = [subprocess.Popen([sys.executable, "-c", program], stdout=subprocess.PIPE, text=True) for _ in range(2)]
    try:
        wait_for(
            lambda: (
                "lag 0  waiting 0  held 0  given up 1"
                in blumfeld("group", "lag", "workers", "-b", cluster.bootstrap, check=False).stdout
                or None
            ),
            "an empty queue",
        )
    finally:
        for each in workers:
            each.terminate()
    lines = sorted(line for each in workers for line in each.communicate()[0].splitlines())
    assert [each.returncode for each in workers] == [0, 0]
    assert lines == ["1", "16", "4"]
    output = shell(inspection)
    assert re.search(r"\n__dlq.errors.topic=jobs.*count=5.*threshold.*exception=ValueError: invalid", output)
    assert "sent 1 dead letter of workers" in output
    assert "sent 0 dead letters" in command(cluster, "group", "redrive", "workers")
    assert command(cluster, "consume", "jobs", "--share", "workers", "-e").split() == ["three"]


def test_redrive_sends_the_original_of_a_dead_letter_without_a_copy_and_names_one_that_is_gone(cluster):
    make_queue(
        cluster,
        "again",
        1,
        "errors.deadletterqueue.topic.name=dlq.again",
        "errors.deadletterqueue.copy.record.enable=false",
    )
    cluster.create_topic("dlq.again", **{"errors.deadletterqueue.group.enable": "true"})
    with Producer(bootstrap_servers=cluster.bootstrap) as producer:
        # The producer's clock is ahead.
        producer.send("again", "kept", headers={"trace": "7"}, timestamp_ms=round(time.time() * 1000) + 600_000)
    with worker(cluster, "again") as consumer, Admin(bootstrap_servers=cluster.bootstrap) as admin:
        for _ in range(2):
            take(consumer).reject()
        wait_for(lambda: admin.list_share_group_offsets("again")[0].lag == 0 or None, "the dead letters")
        admin.delete_records({TopicPartition("again", 0): 1})
        cluster.create_topic("again-copy")
        command(cluster, "replay", "dlq.again", "--grep", "kept", "--to", "again-copy", "--send")
        assert command(cluster, "consume", "again-copy", "--until", "end") == "kept\n"
        done = blumfeld("group", "redrive", "again", "-b", cluster.bootstrap, check=False)
        assert (done.returncode, "again/0 at offset 0 no longer exists" in done.stderr) == (1, True)
        job = take(consumer)
        headers = (("trace", b"7"), *headers_for_group("again", "again", job.key, b"kept"))
        assert (job.value, job.headers, job.delivery_count) == (b"kept", headers, 1)


def test_long_work_keeps_its_record_and_closing_releases_it(cluster):
    make_queue(cluster, "long", 1, "share.record.lock.duration.ms=2000")
    with worker(cluster, "long") as second:
        with worker(cluster, "long") as first:
            assert take(first).delivery_count == 1
            assert second.poll(3500) == []
            assert counts(cluster, "long") == (0, 1, 0)
        assert take(second).delivery_count == 2


def test_a_worker_that_closes_uses_up_no_delivery_of_the_records_it_has_not_seen(cluster):
    make_queue(cluster, "brief", 3, "share.delivery.count.limit=2")
    for offset in range(3):
        with worker(cluster, "brief", share_acquire_mode="batch_optimized") as consumer, take(consumer) as record:
            assert (record.offset, record.delivery_count) == (offset, 1)


def test_the_time_for_a_job_starts_when_the_worker_takes_it(cluster):
    make_queue(cluster, "queued", 3, "share.record.lock.duration.ms=3000")
    with worker(cluster, "queued", share_acquire_mode="batch_optimized", max_poll_interval_ms=8000) as consumer:
        # The second job ends after the limit of its fetch, and the third does not even start within it.
        for offset, duration_s in enumerate((5.5, 5.5, 0)):
            with take(consumer) as record:
                assert (record.offset, record.delivery_count) == (offset, 1)
                time.sleep(duration_s)
            consumer.commit()


def test_aborted_and_deleted_records_are_skipped(cluster):
    make_queue(cluster, "skips", 3, "share.isolation.level=read_committed")
    with Producer(bootstrap_servers=cluster.bootstrap, transactional_id="skips") as producer:
        with suppress(InterruptedError), producer.transaction():
            producer.send_and_wait("skips", b"aborted")
            raise InterruptedError
        with producer.transaction():
            producer.send("skips", b"committed")
    with Admin(bootstrap_servers=cluster.bootstrap) as admin:
        admin.delete_records({TopicPartition("skips", 0): 2})
    assert command(cluster, "consume", "skips", "--share", "skips", "-e").split() == ["2", "committed"]
    assert counts(cluster, "skips") == (0, 0, 0)


def test_records_that_compaction_removed_are_skipped(cluster):
    configs = {"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"}
    make_queue(cluster, "compacted", 0, **configs)
    with Producer(bootstrap_servers=cluster.bootstrap) as producer:
        for number, key in enumerate((b"a", b"b", b"b", b"b", b"c")):
            producer.send_and_wait("compacted", b"%d" % number, key=key, timestamp_ms=1000 * (number + 1))
    read, left = ("consume", "compacted", "-e"), ["0", "3", "4"]
    wait_for(lambda: command(cluster, *read, "--from", "beginning").split() == left or None, "compaction")
    assert command(cluster, *read, "--share", "compacted").split() == left
    assert counts(cluster, "compacted") == (0, 0, 0)


def test_a_worker_follows_a_reassigned_partition_and_a_recreated_topic(cluster):
    make_queue(cluster, "moved", 2, "share.auto.offset.reset=earliest", replicas=1)
    with worker(cluster, "moved") as consumer, Admin(bootstrap_servers=cluster.bootstrap) as admin:
        take(consumer).accept()
        consumer.commit()
        target = cluster.leader("moved") % 3 + 1
        admin.alter_partition_reassignments({TopicPartition("moved", 0): [target]})
        wait_for(lambda: cluster.leader("moved") == target or None, "the new leader")
        assert take(consumer).value == b"1"
        admin.delete_topics(["moved"])
        cluster.create_topic("moved")
        with Producer(bootstrap_servers=cluster.bootstrap) as producer:
            producer.send("moved", b"new")
        wait_for(lambda: take(consumer).value == b"new" or None, "the record of the new topic")


def test_a_worker_gets_a_batch_that_exceeds_its_fetch_size(cluster):
    make_queue(cluster, "small", 1)
    with ShareConsumer(bootstrap_servers=cluster.bootstrap, group_id="small", fetch_max_bytes=0) as consumer:
        consumer.subscribe("small")
        assert take(consumer).value == b"0"


def test_an_acknowledgement_after_the_lock_expired_fails(cluster):
    make_queue(cluster, "late", 1, "share.record.lock.duration.ms=1000", "share.renew.acknowledge.enable=false")
    with worker(cluster, "late") as first, worker(cluster, "late") as second:
        record = take(first)
        assert take(second).delivery_count == 2
        record.accept()
        with pytest.raises(KafkaError) as raised:
            first.commit()
    assert raised.value.code is ErrorCode.INVALID_RECORD_STATE


def test_rejected_records_reach_a_dead_letter_topic_on_another_broker(cluster):
    with Admin(bootstrap_servers=cluster.bootstrap) as admin:
        dead_letters = {"errors.deadletterqueue.group.enable": "true", "max.message.bytes": "1000"}
        make_queue(
            cluster,
            "bad",
            1,
            "errors.deadletterqueue.topic.name=dlq.bad",
            "errors.deadletterqueue.copy.record.enable=true",
        )
        other = cluster.leader("bad") % 3 + 1
        admin.create_topics([NewTopic(name="dlq.bad", assignments=[[other]], configs=dead_letters)])
    with Producer(bootstrap_servers=cluster.bootstrap) as producer:
        producer.send("bad", b"too large" * 200)
    with worker(cluster, "bad") as consumer:
        for _ in range(2):
            take(consumer).reject()
    lines = command(cluster, "consume", "dlq.bad", "--from", "beginning", "-n", "2", "-f", "%S %h\\n").splitlines()
    assert [re.findall(r"^\S+|offset=\d|rejected", line) for line in lines] == [
        ["1", "offset=0", "rejected"],
        ["-1", "offset=1", "rejected"],
    ]


def test_a_job_waits_until_its_dead_letter_topic_allows_it_or_is_created_for_it(cluster):
    make_queue(cluster, "refused", 1)
    cluster.create_topic("dlq.closed")
    cluster.create_topic("unprefixed", **{"errors.deadletterqueue.group.enable": "true"})
    cluster.create_topic("dlq_taken")

    def name(topic):
        """Return the error of the command that names the topic, and name it as another client would."""
        key = "errors.deadletterqueue.topic.name"
        done = blumfeld("group", "config", "refused", f"--set={key}={topic}", "-b", cluster.bootstrap, check=False)
        admin.alter_configs(ConfigResource(ResourceType.GROUP, "refused"), config_changes({key: topic}))
        return done.stderr

    def wait_for_status(cause):
        arguments = ("cluster", "status", "-b", cluster.bootstrap)
        wait_for(lambda: cause in blumfeld(*arguments, check=False).stdout or None, cause)

    with worker(cluster, "refused") as consumer, Admin(bootstrap_servers=cluster.bootstrap) as admin:
        assert "does not allow them" in name("dlq.closed")
        take(consumer).reject()
        wait_for_status("errors.deadletterqueue.group.enable=true")
        assert "does not start with 'dlq.'" in name("unprefixed")
        wait_for_status("must start with")
        name("dlq.taken")
        wait_for_status("collides")
        assert admin.list_share_group_offsets("refused")[0].start_offset == 0
        assert not name("dlq.new")
        wait_for(lambda: admin.list_share_group_offsets("refused")[0].start_offset or None, "an archived record")
    for topic, offsets in {"dlq.closed": [], "unprefixed": [], "dlq.new": ["0"]}.items():
        headers = command(cluster, "consume", topic, "--from", "beginning", "-e", "-f", "%h\\n")
        assert re.findall(r"offset=(\d)", headers) == offsets


def test_redrive_sends_the_jobs_of_a_group_without_settings_back(cluster):
    make_queue(cluster, "plain", 1)
    assert "no dead letters" in command(cluster, "group", "redrive", "plain")
    with worker(cluster, "plain") as consumer, Admin(bootstrap_servers=cluster.bootstrap) as admin:
        take(consumer).reject()
        wait_for(lambda: admin.list_share_group_offsets("plain")[0].start_offset or None, "an archived record")
        assert "sent 1 dead letter" in command(cluster, "group", "redrive", "plain")
        job = take(consumer)
        job.accept()
    assert (job.offset, job.value) == (1, b"0")


def test_a_worker_that_closes_leaves_its_group_though_the_coordinator_has_moved(cluster):
    make_queue(cluster, "left", 1)
    with Admin(bootstrap_servers=cluster.bootstrap) as admin:
        coordinator = admin.describe_groups(["left"])["left"].coordinator
        try:
            with worker(cluster, "left") as consumer:
                take(consumer).accept()
                cluster.kill(coordinator)
                assert admin.describe_groups(["left"])["left"].members
            assert not admin.describe_groups(["left"])["left"].members
        finally:
            cluster.start(coordinator)


def test_a_new_leader_delivers_only_unaccepted_records_that_are_not_delayed(cluster):
    make_queue(cluster, "failover", 4, "blumfeld.share.retry.delay.ms=3600000")
    with worker(cluster, "failover") as consumer:
        held, accepted, delayed = take(consumer), take(consumer), take(consumer)
        accepted.accept()
        delayed.release()
        consumer.commit()
        leader = cluster.leader("failover")
        cluster.kill(leader)
        try:
            assert sorted(take(consumer).offset for _ in range(2)) == [held.offset, 3]
            assert "delayed 1" in command(cluster, "group", "describe", "failover")
        finally:
            cluster.start(leader)


@pytest.mark.parametrize("first_record", [take, ShareConsumer.next_record])
def test_a_dropped_consumer_stays_open_until_its_record_is_acknowledged(cluster, first_record):
    name = f"dropped-{first_record.__name__}"
    make_queue(cluster, name, 1)
    consumer = worker(cluster, name)
    record, thread = first_record(consumer), consumer._thread
    del consumer
    assert counts(cluster, name) == (0, 1, 0)
    record.accept()
    wait_for(lambda: thread.is_stopped or None, "the end of the consumer")
    wait_for(lambda: counts(cluster, name) == (0, 0, 0) or None, "an empty queue")
