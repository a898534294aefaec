"""All object stores keep one contract, and tiered storage works on a real S3 server."""

import asyncio
import subprocess
import time
from functools import wraps

import pytest

from blumfeld.sync import Admin
from cluster.config.store import parse_store_url
from cluster.host.cloud_store import CloudStore
from cluster.host.directory_store import DirectoryStore
from cluster.seams import ObjectMissing, StoreError
from tests.e2e.harness import BLUMFELD, Load, blumfeld, free_ports, read_all, running_cluster, wait_for
from tests.interop.seaweed import KEY_ID, SECRET, running_seaweed
from tests.sim.simulator.store import SimStore

pytestmark = pytest.mark.release


QUICK = {"blumfeld.remote.upload.max.lag.ms": "1000", "remote.log.manager.task.interval.ms": "200"}
TIERED = {"remote_storage_enable": "true", "retention_ms": "-1", "local_retention_ms": "500", "segment_ms": "1000"}


def in_a_loop(test):
    return wraps(test)(lambda **fixtures: asyncio.run(test(**fixtures)))


@pytest.fixture(scope="module")
def seaweed(tmp_path_factory):
    with running_seaweed(tmp_path_factory.mktemp("seaweed")) as server:
        yield server


@pytest.fixture(params=["directory", "simulated", "s3"])
def store(request, tmp_path):
    if request.param == "s3":
        return request.getfixturevalue("seaweed").store(f"logs/{tmp_path.name}")
    return DirectoryStore(str(tmp_path)) if request.param == "directory" else SimStore()


@in_a_loop
async def test_objects_are_read_whole_and_in_parts(store):
    content = bytes(range(256)) * (9 * 4096)
    size = len(content)
    await store.put("a/large", content)
    assert await store.get("a/large") == content
    for part in (range(1), range(5, 2**23 + 7), range(size - 3, size + 9), range(size, size + 1), range(2**30, 2**31)):
        assert await store.get("a/large", part) == content[part.start : part.stop], part
    await store.put("a/large", b"")
    assert await store.get("a/large") == await store.get("a/large", range(4)) == b""


@pytest.mark.parametrize("part", [None, range(4)])
@in_a_loop
async def test_a_missing_object_is_named(store, part):
    await store.put("a/present", b"1")
    for name in ("a/absent", "b/absent"):
        with pytest.raises(ObjectMissing, match=name):
            await store.get(name, part)


@in_a_loop
async def test_a_listing_has_the_sorted_names_of_one_directory(store):
    assert await store.children("") == []
    for name in ("a/2", "a/10", "a/1/deep/er", "a/1.log", "a/Z-_", "ab/other", "top"):
        await store.put(name, b"1")
    assert await store.children("") == ["a/", "ab/", "top"]
    assert await store.children("a/") == ["1.log", "1/", "10", "2", "Z-_"]
    assert await store.children("absent/") == []
    assert await walked(store, "a/") == [(f"a/{name}", 1) for name in ("1.log", "1/deep/er", "10", "2", "Z-_")]
    assert await walked(store, "absent/") == []


async def walked(store, directory):
    return sorted([each async for page in store.walk(directory) for each in page.items()])


@in_a_loop
async def test_a_deletion_ignores_missing_objects(store):
    for name in ("a/1", "a/2", "a/3"):
        await store.put(name, b"1")
    await store.delete(["a/0", "a/1", "b/absent", "a/3"])
    await store.delete([])
    assert await store.children("a/") == ["2"]
    await store.delete(["a/2"])
    assert await store.children("a/") == []
    with pytest.raises(ObjectMissing):
        await store.get("a/2")


@in_a_loop
async def test_a_listing_is_longer_than_a_page_of_s3(store):
    names = [f"{number:04d}" for number in range(1050)]
    for start in range(0, len(names), 10):
        await asyncio.gather(*(store.put(f"a/{name}", b"") for name in names[start : start + 10]))
    assert await store.children("a/") == names


@in_a_loop
async def test_a_walk_has_each_object_once_when_a_page_ends_inside_a_directory(store):
    names = [f"a/{number:04d}/{name}" for number in range(350) for name in ("0.log", "1.log", "index")]
    for start in range(0, len(names), 10):
        await asyncio.gather(*(store.put(name, b"12") for name in names[start : start + 10]))
    assert await walked(store, "a/") == [(name, 2) for name in names]


async def failures(store, *, only_reads=False):
    """Return the message with which each kind of call fails."""
    calls = [store.get("a"), store.children(""), *([] if only_reads else [store.put("a", b"1"), store.delete(["a"])])]
    errors = await asyncio.gather(*calls, return_exceptions=True)
    assert [type(error) for error in errors] == [StoreError] * len(calls), errors
    return [str(error) for error in errors]


@in_a_loop
async def test_a_wrong_key_is_named_but_not_shown(seaweed):
    for message in await failures(seaweed.store("logs", "a-wrong-secret")):
        assert "refuses the keys" in message
        assert KEY_ID not in message
        assert "a-wrong-secret" not in message


@in_a_loop
async def test_a_missing_bucket_or_directory_is_not_taken_for_an_empty_one(seaweed, tmp_path):
    # Unlike S3, SeaweedFS would create the bucket at a put, and accepts a deletion without one.
    messages = await failures(seaweed.store("absent"), only_reads=True)
    for message in (*messages, *await failures(DirectoryStore(str(tmp_path / "absent")))):
        assert "absent does not exist" in message


@in_a_loop
async def test_a_stopped_store_is_named_alike_by_all_calls():
    url = f"s3://logs?endpoint=http://127.0.0.1:{free_ports(1)}"
    [message] = set(await failures(CloudStore(parse_store_url(url, (KEY_ID, SECRET)), 30_000)))
    assert message.endswith("(Connection refused)")


def status_with(cluster, words):
    """Wait until `cluster status` reports a problem with these words, and return its output."""

    def probe():
        done = blumfeld("cluster", "status", "-b", cluster.bootstrap, check=False)
        return done.stdout if done.returncode == 10 and words in done.stdout else None

    return wait_for(probe, words, 90)


@pytest.mark.parametrize(
    ("location", "secret", "words"),
    [
        ("logs", "a-wrong-secret", "refuses the keys"),
        ("absent", SECRET, "s3://absent does not exist"),
    ],
)
def test_the_node_and_the_commands_name_a_wrong_setting(seaweed, tmp_path, location, secret, words):
    with running_cluster(tmp_path, nodes=1, settings=seaweed.settings(location, secret)) as cluster:
        status = status_with(cluster, words)
        doctor = blumfeld("doctor", "-b", cluster.bootstrap, check=False)
        configs = blumfeld("cluster", "config", "--broker", "1", "--all", "-b", cluster.bootstrap).stdout
    log = cluster.node(1).log_file.read_text()
    assert (doctor.returncode, words in doctor.stdout, words in log) == (10, True, True)
    assert "secret.access.key" in configs
    for text in (status, doctor.stdout, configs, log):
        assert secret not in text
        assert KEY_ID not in text


def wait_for_eviction(cluster, load):
    """Wait until all that is acknowledged by now has left the leaders' disks."""
    ends = [len(load.acknowledged.get(number, ())) for number in range(load.partitions)]

    def probe():
        with Admin(bootstrap_servers=cluster.bootstrap) as admin:
            reports = [dirs[0].tiered for dirs in admin.describe_log_dirs().values() if isinstance(dirs, list)]
        starts = {key.partition: log.local_start_offset for each in reports for key, log in each.items()}
        time.sleep(0.2)
        return all(starts.get(number, -1) >= end for number, end in enumerate(ends)) or None

    wait_for(probe, "eviction", 120)


@pytest.mark.parametrize("rounds", [1, 6])
def test_nothing_is_lost_when_leaders_and_the_store_are_killed_under_load(seaweed, tmp_path, rounds):
    location = f"logs/{tmp_path.name}"
    settings = seaweed.settings(location) | QUICK
    with running_cluster(tmp_path / "old", settings=settings) as cluster:
        cluster.create_topic("orders", partitions=2, file_delete_delay_ms="1000", **TIERED)
        with Load(cluster.bootstrap, "orders", 2, per_second=100) as load:
            for _ in range(rounds):
                wait_for_eviction(cluster, load)
                cluster.kill(leader := cluster.leader("orders", 0))
                wait_for_eviction(cluster, load)
                seaweed.kill()
                try:
                    cluster.start(leader)
                    status_with(cluster, "cannot use the object store")
                    cluster.wait_full_isr("orders")
                    cluster.kill(leader := cluster.leader("orders", 1))
                    written = len(load.times)
                    wait_for(lambda written=written: len(load.times) > written + 50 or None, "writes without a store")
                    cluster.start(leader)
                finally:
                    seaweed.start()
        wait_for_eviction(cluster, load)
        load.check()
        blumfeld("cluster", "status", "--wait", "--timeout=60s", "-b", cluster.bootstrap)
    with running_cluster(tmp_path / "new", nodes=1, settings=settings) as cluster:
        command = [*BLUMFELD, "restore", seaweed.url(location), "-b", cluster.bootstrap]
        subprocess.run(command, env=seaweed.environment, check=True, timeout=120)
        load.check_stored(read_all(cluster.bootstrap, "orders", 2))
