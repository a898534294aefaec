"""Generated returns to disk snapshots, and copies of the disks, with one store.

If the status is healthy, a restore equals the cluster, or fails. While it is not, nothing is deleted.
"""

import asyncio
import copy
import os
import random
from itertools import product

import pytest

from broker.tiering import history, store_watch
from cli.cluster.other_history import give_up_history
from cli.failures import CommandFailed
from client.admin.admin import ConfigChange, ConfigResource, ResourceType
from client.admin.health import check_health
from client.offsets import OffsetAndMetadata
from cluster.bucket import names
from cluster.ids import TopicPartition
from cluster.metadata import exports
from cluster.metadata.store_history import GIVE_UP, GIVEN_UP, OTHER_HISTORY, STEP_PREFIX, recorded_steps
from cluster.security.acls import AclOperation, AclResourceType
from cluster.wire.messages.configs import AlterableConfig, AlterConfigsRequest, AlterConfigsResource
from tests.sim.replication.site import sync
from tests.sim.simulator.store import StoreWeather
from tests.sim.tiering.tiered_cluster import T0, TieredCluster
from tests.sim.tiering.tiered_steps import COMPACTED, COPYING, next_point, restore
from tests.unit.broker.api.guards.guarded import entry
from tools.copying.errors import BackupError

SEEDS = range(5 if os.environ.get("BLUMFELD_TEST_LEVEL") == "all" else 1)
AUTHORIZER = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
SETTINGS = COPYING | {"authorizer.class.name": AUTHORIZER, "super.users": "User:ANONYMOUS"}


@pytest.fixture(autouse=True)
def _frequent_checks(monkeypatch):
    monkeypatch.setattr(store_watch, "CHECK_MS", 1000)


async def begin(lab, has_tiers=True):
    for name in ("t", "_schemas"):
        await lab.create(name, **COMPACTED | {"min_compaction_lag_ms": 10**9})
    if has_tiers:
        await lab.create("tiered")
    for key in partitions(lab):
        await lab.write(range(4), key)
    await lab.admin.alter_group_offsets("g", {T0: OffsetAndMetadata(1)})
    await next_point(lab)


def partitions(lab):
    return [TopicPartition(name, 0) for name in sorted(lab.image.topic_ids) if not name.startswith("__")]


async def live(lab, rng, count):
    """Make `count` changes, and give the store time for them."""
    number = rng.randrange(1000, 10**6)
    changes = [
        lambda: lab.alter(retention_ms=number * 10**6),
        lambda: lab.admin.create_acls([entry(f"user{number}", AclOperation.READ, AclResourceType.TOPIC, "t")]),
        lambda: lab.admin.alter_group_offsets(rng.choice("gh"), {T0: OffsetAndMetadata(rng.randrange(4))}),
        lambda: lab.create(f"new{number}"),
        lambda: lab.fail_over(TopicPartition(rng.choice(("_schemas", "__consumer_offsets")), 0)),
        *[lambda: lab.write(range(number, number + 3), rng.choice(partitions(lab)))] * 4,
    ]
    for change in rng.sample(changes, count):
        await change()
    await asyncio.sleep(3)


async def contents(lab):
    groups = {name: await lab.admin.list_group_offsets(name) for name in "gh"}
    topics = {key: (lab.image.topic_config(key.topic), await lab.read(key)) for key in partitions(lab)}
    return lab.image.acls, topics, {name: [it.offset for it in groups[name].values()] for name in groups}


async def problems(lab):
    return " | ".join((await check_health(lab.admin, 9000)).problems())


def restored(objects, settings=(), **options):
    found = []

    async def story(lab):
        await restore(lab, **options)
        found.append(await contents(lab))

    TieredCluster(SETTINGS | dict(settings), seed=7, objects=dict(objects)).run(story)
    return found[0]


def snapshots(lab):
    """Return the disks of all machines at this moment."""
    roots = {}
    for node, machine in lab.world.machines.items():
        for role, medium in machine.media.items():
            # No process of the next world holds a lock.
            locks = {id(each.lock): None for each in medium.files().values()}
            clone = copy.deepcopy(medium, locks)
            sync(clone.root)
            clone.lose_power()
            roots[node, role] = clone.root
    return roots


def run_from(roots, objects, story, seed=3):
    """Each start in one history needs its own `seed`, or its processes repeat earlier random ids."""

    async def after_the_start(lab):
        await asyncio.sleep(6)
        await lab.admin.cluster.refresh(lab.admin.cluster.deadline())
        await story(lab)

    lab = TieredCluster(SETTINGS, seed=seed, objects=objects)
    for (node, role), root in roots.items():
        lab.world.machines[node].media[role].root = root
    lab.run(after_the_start)


@pytest.mark.parametrize(("way", "has_tiers", "number"), list(product(("snapshots", "copy"), (False, True), SEEDS)))
def test_a_healthy_cluster_equals_its_restore(way, has_tiers, number):
    rng, seen = random.Random(f"{way} {has_tiers} {number}"), {}

    async def until_the_snapshots(lab):
        await begin(lab, has_tiers)
        seen["disks"], seen["store"] = snapshots(lab), dict(lab.store.objects)

    async def other_history(lab):
        await live(lab, rng, rng.randint(3, 9))
        assert not await problems(lab)
        seen["other disks"], seen["store"] = snapshots(lab), dict(lab.store.objects)

    async def after_the_conflict(lab):
        """The side that took the last step knows every step, and learns of the other side only by its conflict."""
        assert OTHER_HISTORY in await problems(lab)

    async def kept_history(lab):
        await live(lab, rng, rng.randint(0, 4))
        assert OTHER_HISTORY in await problems(lab)
        assert not [name for name in seen["store"].keys() - lab.store.objects.keys() if names.BROKERS not in name]
        seen["both"] = dict(lab.store.objects)
        await give_up_history(lab.admin)
        # These PUTs are repeated late.
        lab.store.objects.update({name: seen["both"][name] for name in seen["both"] if names.HISTORY in name})
        seen["cured"] = dict(lab.store.objects), await contents(lab)
        await live(lab, rng, 2)
        assert not await problems(lab)
        seen["later"] = dict(lab.store.objects), await contents(lab)

    async def going_on(lab):
        await until_the_snapshots(lab)
        await other_history(lab)

    async def beside_the_copy(lab):
        """The same seed leads to the same cluster, which then finds what its copy has written."""
        await begin(lab, has_tiers)
        lab.store.objects = dict(seen["store"])
        await asyncio.sleep(2)
        seen["store"] = dict(lab.store.objects)
        await next_point(lab)
        await kept_history(lab)

    if way == "snapshots":
        TieredCluster(SETTINGS).run(going_on)
        run_from(seen["disks"], dict(seen["store"]), kept_history)
    else:
        TieredCluster(SETTINGS).run(until_the_snapshots)
        run_from(seen["disks"], seen["store"], other_history)
        TieredCluster(SETTINGS).run(beside_the_copy)
    run_from(seen["other disks"], dict(seen["both"]), after_the_conflict, seed=4)
    with pytest.raises(BackupError, match="has two histories"):
        restored(seen["both"])
    for objects, expected in (seen["cured"], seen["later"]):
        assert restored(objects) == expected


def test_the_later_history_can_be_restored_after_the_snapshots_have_run():
    seen = {}

    async def story(lab):
        await begin(lab)
        seen["disks"] = snapshots(lab)
        await live(lab, random.Random(1), 9)
        seen["contents"] = await contents(lab)

    (old := TieredCluster(SETTINGS)).run(story)
    run_from(seen["disks"], old.store.objects, contents)
    assert restored(old.store.objects, allows_missing=True) == seen["contents"]


def test_metadata_that_an_earlier_release_has_left_ahead_is_another_history():
    async def story(lab):
        await begin(lab)
        name = names.cluster_directory(lab.image) + names.METADATA + names.number_name(10**6)
        lab.store.objects[name] = b""
        await lab.alter(retention_ms=10**9)
        await asyncio.sleep(2)
        await give_up_history(lab.admin)
        assert name not in lab.store.objects

    TieredCluster(SETTINGS).run(story)


@pytest.mark.parametrize("number", SEEDS)
def test_late_or_unfinished_puts_and_a_replaced_config_are_no_other_history(number):
    async def story(lab):
        async def put_after_a_crash(name, content, put=lab.store.put):
            """A directory lists the temporary file of a PUT that runs, or whose process has died."""
            lab.store.objects[f"{name}.0123456789ab.tmp"] = b""
            await put(name, content)

        lab.store.put = put_after_a_crash
        lab.store.weather = StoreWeather(fails=0.01, repeats=0.5, late_s=3)
        await begin(lab)
        await live(lab, random.Random(number), 9)
        (shown,) = (await lab.admin.describe_configs([ConfigResource(ResourceType.BROKER, "")])).values()
        configs = [AlterableConfig(name=each.name, value=each.value) for each in shown]
        request = AlterConfigsRequest(
            resources=[AlterConfigsResource(resource_type=ResourceType.BROKER, configs=configs)]
        )
        assert not (await lab.call(request)).responses[0].error_code
        assert "remote.history" not in str((shown, await lab.admin.describe_history()))
        lab.store.weather = StoreWeather()
        await asyncio.sleep(4)
        with pytest.raises(CommandFailed, match="no broker reports"):
            await give_up_history(lab.admin)

    TieredCluster(SETTINGS, seed=number).run(story)


def test_a_restore_keeps_what_the_brokers_files_had_set():
    files = {"log.flush.interval.messages": "5", "message.max.bytes": "5000000"}
    (old := TieredCluster(SETTINGS | files)).run(begin)
    config, _ = restored(old.store.objects, {"log.flush.interval.messages": "1000"})[1][T0]
    assert (config["flush.messages"], config["max.message.bytes"]) == ("5", "5000000")


async def meet_another_history(lab):
    await begin(lab)
    lab.store.objects[names.cluster_directory(lab.image) + names.HISTORY + names.conflict_name(10**6)] = b""
    await asyncio.sleep(2)


def test_a_restart_long_after_a_history_was_given_up_is_no_problem():
    async def story(lab):
        await meet_another_history(lab)
        await give_up_history(lab.admin)
        lab.kill(1)
        lab.start(1)
        for _ in range(100):
            await asyncio.sleep(0.05)
            assert "given up" not in await problems(lab)

    TieredCluster(SETTINGS).run(story)


def test_a_slow_broker_that_gives_a_history_up_after_another_leaves_the_store_complete(monkeypatch):
    seen = {}

    async def story(lab):
        async def first_removal_is_slow(*arguments, remove=history.remove_other_history):
            if not seen:
                seen["slow"] = True
                lab.start(1)
                await lab.until(lambda: lab.image.cluster_value(GIVEN_UP))
                await asyncio.sleep(1)
            await remove(*arguments)

        await meet_another_history(lab)
        await lab.stop(1)
        await lab.write(range(4, 8), TopicPartition("_schemas", 0))
        monkeypatch.setattr(history, "remove_other_history", first_removal_is_slow)
        await lab.admin.alter_configs(ConfigResource(ResourceType.BROKER, ""), [ConfigChange(GIVE_UP, "true")])
        await asyncio.sleep(6)
        assert seen
        assert not await problems(lab)
        seen["contents"] = await contents(lab)

    (old := TieredCluster(SETTINGS)).run(story)
    assert restored(old.store.objects) == seen["contents"]


def test_a_restore_leaves_out_the_steps_that_an_earlier_release_has_saved_as_configs(monkeypatch):
    async def story(lab):
        await restore(lab)
        assert names.highest_number(recorded_steps(lab.image)) < 10**6

    async def with_a_step(lab):
        step = ConfigChange(STEP_PREFIX + names.number_name(10**6), "taken")
        await lab.admin.alter_configs(ConfigResource(ResourceType.BROKER, ""), [step])
        await begin(lab)

    with monkeypatch.context() as patch:
        patch.setattr(exports, "_portable", dict)
        (old := TieredCluster(SETTINGS)).run(with_a_step)
    TieredCluster(SETTINGS, seed=7, objects=old.store.objects).run(story)


def test_a_config_that_is_replaced_while_brokers_take_steps_loses_none():
    async def story(lab):
        await begin(lab)
        await lab.admin.alter_configs(ConfigResource(ResourceType.BROKER, ""), [ConfigChange("max.connections", "99")])
        for number in range(100):
            values = {"min.insync.replicas": "2", "log.retention.ms": str(10**9 + number)}
            configs = [AlterableConfig(name=key, value=value) for key, value in values.items()]
            resource = AlterConfigsResource(resource_type=ResourceType.BROKER, configs=configs)
            assert not (await lab.call(AlterConfigsRequest(resources=[resource]))).responses[0].error_code
        await asyncio.sleep(2)
        assert not await problems(lab)
        assert not lab.image.cluster_value("max.connections")
        assert lab.image.cluster_value("log.retention.ms") == values["log.retention.ms"]

    TieredCluster(SETTINGS).run(story)
