"""`blumfeld mirror` between two Blumfeld nodes: the steps of the manual, and what can go wrong on the way."""

import asyncio
import shlex
from pathlib import Path

import pytest
from click.testing import CliRunner
from confluent_kafka import Producer

from blumfeld.sync import Admin
from cli.mirror.command import mirror as mirror_command
from client.admin.admin import NewTopic
from client.offsets import OffsetAndMetadata
from cluster.ids import TopicPartition
from testkit.local.free_ports import free_ports
from tests.e2e.copies.backed_up_topics import bounds, read, write
from tests.e2e.copies.mirror_sides import Side, command, commands_of, copy, copy_once, side, with_mirror
from tests.e2e.copies.mirroring import batches, following
from tests.e2e.harness import blumfeld, running_cluster, wait_for
from tools.copying.calls import BackupAdmin
from tools.mirror import switch as switching
from tools.mirror.errors import MirrorError
from tools.mirror.follower import Mirror
from tools.mirror.ledger import LEDGER_TOPIC, Ledger

pytestmark = pytest.mark.release


@pytest.fixture(scope="module")
def old(tmp_path_factory):
    yield from side(tmp_path_factory, {"log.cleaner.backoff.ms": "100"})


@pytest.fixture(scope="module")
def new(tmp_path_factory):
    yield from side(tmp_path_factory)


@pytest.fixture(autouse=True)
def _no_quiet_time(monkeypatch):
    monkeypatch.setattr(switching, "_QUIET_S", 0)


def open_transaction(old, topic):
    producer = Producer({**old.config, "transactional.id": topic, "transaction.timeout.ms": 900_000})
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce(topic, b"open")
    assert producer.flush(30) == 0
    return producer


def test_the_commands_of_the_manual_move_a_cluster_and_promote_a_standby(tmp_path):
    dry_run, follow, switch = commands_of("The steps")
    [force] = commands_of("A standby, and a source that is gone")

    def arguments(line, destination):
        return shlex.split(line.replace("kafka-1:9092", first.bootstrap).replace("new-1:9092", destination.bootstrap))

    def lag(cluster):
        return blumfeld("topic", "describe", "orders", "-b", cluster.bootstrap, check=False).stdout

    with (
        running_cluster(tmp_path / "first", nodes=1) as first,
        running_cluster(tmp_path / "second", nodes=1) as second,
        running_cluster(tmp_path / "standby", nodes=1) as standby,
        Admin(bootstrap_servers=first.bootstrap) as admin,
    ):
        source = Side(first, admin)
        source.commit("audit", source.fill("orders"), 7)
        assert "would copy 1 topic, 1 group" in blumfeld(*arguments(dry_run, second)).stdout
        with (
            following(*arguments(follow, second)) as follower,
            following(*arguments(follow, standby)) as standby_follower,
        ):
            wait_for(lambda: "a read-only mirrored topic" in lag(second) or None, "a copy", 120)
            output = blumfeld(*arguments(switch, second)).stdout
            assert "the end offsets of 1 partition, and the last batch of 1 of them" in output
            assert follower.wait(120) == 0
            wait_for(lambda: "lag 0 offsets" in lag(standby) or None, "a current standby", 120)
            expected = batches(source.config, {"orders": 1})
            first.kill(1)
            assert "switched 1 topic" in blumfeld(*arguments(force, standby)).stdout
            assert standby_follower.wait(120) == 0, "a mirror ends after a switch although its source is gone"
        for cluster in (second, standby):
            config = {"bootstrap.servers": cluster.bootstrap}
            assert batches(config, {"orders": 1}) == expected
            write(config, "orders", [10])
            assert bounds(config, {"orders": 1}) == {TopicPartition("orders", 0): (0, 11)}
        rest = blumfeld("consume", "orders", "--group", "audit", "-e", "-b", second.bootstrap).stdout
        assert rest.split() == [str(number) * 20 for number in range(7, 11)]


def test_a_wrong_argument_is_named_with_its_side(old, new):
    old.fill("wrong")
    nowhere = f"127.0.0.1:{free_ports(1)}"
    for arguments, expected in (
        (("--from", nowhere, "-b", new.servers), "the source: NETWORK_EXCEPTION"),
        (("--from", "127.0.0.1", "-b", new.servers), "'--from': '127.0.0.1' is not HOST:PORT"),
        (("--from", old.servers, "-b", nowhere), "the destination: NETWORK_EXCEPTION"),
        (("--from", old.servers, "-b", old.servers), "the source and the destination are the same cluster"),
        (("--from", old.servers, "-b", new.servers, "--from-config", "missing"), "'--from-config': missing"),
        (("--from", old.servers, "-b", new.servers, "--topic", "wrong", "-r", "2"), "lower --replicas"),
    ):
        result = CliRunner().invoke(mirror_command, [*arguments, "--dry-run"])
        assert (bool(result.exit_code), expected in result.output) == (True, True), result.output
    output = command(old, new, "--topic", "wrong", "--topic", "wrnog", "--dry-run").output
    assert "--topic wrnog matches no topic" in output
    assert "-b HOST" not in CliRunner().invoke(mirror_command, ["--from", nowhere, "-b", new.servers]).output


def test_a_recreated_topic_stops_the_switch_until_its_copy_is_deleted(old, new):
    old.fill("recreated")
    copy(old, new, "recreated")
    old.delete("recreated")
    assert "has deleted the topic recreated" in command(old, new, "--topic", "recreated", "--switch").output
    key = old.fill("recreated", 20)
    refused = command(old, new, "--topic", "recreated", "--switch")
    assert (refused.exit_code, "deleted and recreated" in refused.output, new.end_offset(key)) == (1, True, 10)
    assert "deleted and recreated" in blumfeld("topic", "describe", "recreated", "-b", new.servers).stdout
    assert "deleted and recreated" in command(old, new, "--topic", "recreated", "--switch", "--force").output
    new.delete("recreated")
    assert command(old, new, "--topic", "recreated", "--switch").exit_code == 0
    assert batches(new.config, {"recreated": 1}) == batches(old.config, {"recreated": 1})


def test_a_running_mirror_that_retention_overtakes_says_so_without_a_failure(old, new, capsys):
    key = old.fill("overtaken")

    async def steps(mirror):
        write(old.config, "overtaken", range(10))
        await mirror.source.delete_records({key: 15})
        await copy_once(mirror)
        assert not mirror.failures
        await copy_once(mirror)

    with_mirror(old, new, "overtaken", steps)
    assert "deleted offsets 10 to 14 of overtaken/0" in capsys.readouterr().out
    assert read(new.config, {"overtaken": 1}) == read(old.config, {"overtaken": 1})


def test_a_topic_that_the_destination_refuses_does_not_stop_the_others(old, new):
    key = old.fill("refused-not")
    # The two names would collide in metrics.
    new.fill("refused.name")

    async def steps(mirror):
        await mirror.source.create_topics([NewTopic(name="refused_name"), NewTopic(name="refused-later")])
        for name in ("refused_name", "refused-later"):
            await mirror.source.wait_for_topic(name)
        write(old.config, key.topic, range(5))
        await copy_once(mirror)
        assert ["refuses the topic refused_name" in each for each in mirror.problems] == [True]
        assert {each.topic for each in mirror.partitions} == {"refused-not", "refused-later"}

    with_mirror(old, new, "refused*", steps)
    assert new.end_offset(key) == 15


def test_a_slow_mirror_does_not_lower_the_offsets_that_the_switch_has_copied(old, new):
    key = old.fill("slow")

    async def steps(mirror):
        write(old.config, "slow", range(10))
        await mirror.source.alter_group_offsets("slow", {key: OffsetAndMetadata(18)})
        await mirror.copy_groups()
        assert not await mirror.destination.list_group_offsets("slow")
        assert (await asyncio.to_thread(command, old, new, "--topic", "slow", "--switch")).exit_code == 0
        await mirror.copy_groups()

    with_mirror(old, new, "slow", steps)
    assert new.admin.list_group_offsets("slow")[key].offset == 18


def test_under_load_a_group_gets_the_offsets_whose_output_is_copied_and_committed(old, new):
    key = old.fill("busy-in")
    old.fill("busy-out")

    async def steps(mirror):
        async def offset_after_a_round(committed):
            await copy_once(mirror)
            write(old.config, "busy-out", [committed])
            await mirror.source.alter_group_offsets("busy", {key: OffsetAndMetadata(committed)})
            await mirror.copy_groups()
            return [at.offset for at in (await mirror.destination.list_group_offsets("busy")).values()]

        assert [await offset_after_a_round(each) for each in (1, 2)] == [[], [1]]
        producer = open_transaction(old, "busy-out")
        assert [await offset_after_a_round(each) for each in (3, 4)] == [[2], [2]]
        producer.commit_transaction(60)
        wait_for(lambda: bounds(old.config, {"busy-out": 1}).popitem()[1][1] == 16 or None, "the marker")
        assert await offset_after_a_round(5) == [3]

    with_mirror(old, new, "busy-*", steps)


def test_a_mirror_that_dies_after_a_commit_knows_that_offset_as_its_own(old, new, monkeypatch):
    key = old.fill("died")
    old.commit("died", key, 5)
    with monkeypatch.context() as patched:
        patched.setattr(Ledger, "conclude", lambda *_: asyncio.sleep(0))
        with_mirror(old, new, "died", Mirror.copy_groups)
    old.commit("died", key, 2)
    with_mirror(old, new, "died", Mirror.copy_groups)
    assert new.admin.list_group_offsets("died")[key].offset == 2


def test_a_group_that_commits_on_both_sides_is_named_and_never_set_back(old, new):
    key = old.fill("both")
    copy(old, new, "both")
    old.commit("both", key, 5)
    new.commit("both", key, 3)
    assert "is further at the source" in command(old, new, "--topic", "both", "--switch").output
    new.commit("both", key, 8)
    result = command(old, new, "--topic", "both", "--switch")
    assert (result.exit_code, "the group both has committed" in result.output) == (0, True)
    old.commit("both", key, 9)
    assert "the group both is further" in command(old, new, "--topic", "both", "--switch").output
    assert new.admin.list_group_offsets("both")[key].offset == 8


def test_a_key_that_was_purged_during_a_pause_stops_every_switch(old, new):
    configs = {"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"}
    old.admin.create_topic(NewTopic(name="purged", partitions=1, configs=configs))
    write(old.config, "purged", range(2))
    copy(old, new, "purged")
    old.configure("purged", "delete.retention.ms", "1")
    producer = Producer(old.config)
    producer.produce("purged", None, b"0")
    assert producer.flush(30) == 0

    def is_purged():
        write(old.config, "purged", [2])
        return all(each[2] != b"0" for each in read(old.config, {"purged": 1})["purged", 0]) or None

    wait_for(is_purged, "compaction", 120)
    old.configure("purged", "delete.retention.ms", "86400000")
    for _ in range(2):
        refused = command(old, new, "--topic", "purged", "--switch")
        assert (refused.exit_code, "differs from its source in 1 key" in refused.output) == (1, True), refused.output
    new.delete("purged")
    assert command(old, new, "--topic", "purged", "--switch").exit_code == 0


def test_a_transaction_that_force_aborted_and_the_source_committed_is_a_difference(old, new):
    key = old.fill("torn")
    producer = open_transaction(old, "torn")
    copy(old, new, "torn")
    assert command(old, new, "--topic", "torn", "--switch", "--force").exit_code == 0
    producer.commit_transaction(60)
    wait_for(lambda: old.end_offset(key) == new.end_offset(key) or None, "the marker")
    assert "records that the destination lacks" in command(old, new, "--topic", "torn", "--switch").output


def test_a_copy_follows_new_partitions_and_configs_also_after_the_ledger_was_deleted(old, new):
    key = old.fill("grown")
    old.commit("grown", key, 3)
    with_mirror(old, new, "grown", Mirror.copy_groups)
    new.delete(LEDGER_TOPIC)
    old.commit("grown", key, 6)
    old.admin.create_partitions("grown", 2)
    old.configure("grown", "retention.ms", "-1")
    assert "end offsets of 2 partitions" in command(old, new, "--topic", "grown", "--switch").output
    assert new.admin.list_group_offsets("grown")[key].offset == 6


def test_a_share_group_goes_on_at_its_start_offset(old, new):
    key = old.fill("jobs")
    assert old.admin.alter_share_group_offsets("workers", {key: 4}) == {key: None}
    assert "the offsets of 1 group" in command(old, new, "--topic", "jobs", "--switch").output
    assert [each.start_offset for each in new.admin.list_share_group_offsets("workers")] == [4]


def test_force_aborts_nothing_while_a_mirror_still_copies(old, new, monkeypatch):
    key = old.fill("forced")
    producer = open_transaction(old, "forced")

    async def steps(mirror):
        async def copy_meanwhile(_):
            monkeypatch.undo()
            producer.commit_transaction(60)
            wait_for(lambda: bounds(old.config, {"forced": 1})[key][1] == 12 or None, "the marker")
            await copy_once(mirror)

        monkeypatch.setattr(switching, "sleep", copy_meanwhile)
        with pytest.raises(MirrorError, match="a mirror still copies forced/0"):
            await switching.force_switch(mirror.destination, mirror.options, print)

    with_mirror(old, new, "forced", steps)
    assert read(new.config, {"forced": 1}, "read_committed")["forced", 0][-1][3] == b"open"


@pytest.mark.parametrize("gives_up", [False, True])
def test_records_that_the_destination_has_lost_stop_the_switch_and_are_named_by_force(old, new, gives_up):
    key = old.fill("rotten")
    for value in (b"to be corrupt", b"last"):
        producer = Producer(old.config)
        producer.produce("rotten", value)
        assert producer.flush(30) == 0
    copy(old, new, "rotten")
    (log_dir,) = new.admin.describe_log_dirs()[1]
    (file,) = Path(log_dir.path, "rotten-0").glob("*.log")
    with file.open("r+b") as opened:
        opened.seek(opened.read().index(b"to be corrupt"))
        opened.write(b"x")

    async def read_until_known():
        async with BackupAdmin(new.config) as admin:
            await admin.fetch_many([(key, (await admin.wait_for_topic("rotten")).topic_id, 10, -1)], 1000)
            return await admin.damage_of(key)

    wait_for(lambda: asyncio.run(read_until_known()), "the damage")
    if gives_up:
        wait_for(lambda: asyncio.run(read_until_known()).is_lost or None, "the failed repair")
        blumfeld("topic", "give-up", "rotten", "-p", "0", "--force", "-b", new.servers)
        wait_for(lambda: not asyncio.run(read_until_known()) or None, "the removal")
    for options, exit_code in (((), 1), (("--force",), 0)):
        result = command(old, new, "--topic", "rotten", "--switch", *options)
        assert (result.exit_code, "offsets 10 to 10 of rotten/0" in result.output) == (exit_code, True), result.output
    new.delete("rotten")
    old.delete("rotten")


def test_a_forced_switch_names_the_topics_that_were_never_copied_and_switches_the_others(old, new):
    old.fill("standby-a")
    copy(old, new, "standby-*")
    for where in old, new:
        where.fill("standby-b")
    copy(old, new, "standby-*")
    force = ("--switch", "--force", "--topic", "standby-*")
    result = command(old, new, *force)
    assert (result.exit_code, "never copied: standby-b " in result.output) == (1, True), result.output
    write(new.config, "standby-a", [10])
    assert command(old, new, *force, "--exclude-topic", "standby-b").exit_code == 0


def test_the_switch_refuses_a_source_whose_coordinator_is_offline(tmp_path, new):
    settings = {"offsets.topic.replication.factor": "1", "offsets.topic.num.partitions": "3"}
    with (
        running_cluster(tmp_path, settings=settings) as cluster,
        Admin(bootstrap_servers=cluster.bootstrap) as admin,
    ):
        source = Side(cluster, admin)
        cluster.create_topic("uncoordinated")
        source.commit("lost", TopicPartition("uncoordinated", 0), 0)
        cluster.kill(admin.describe_groups(["lost"])["lost"].coordinator)
        wait_for(lambda: len(admin.describe_cluster().brokers) == 2 or None, "a fenced broker")
        refused = command(source, new, "--switch")
    assert (refused.exit_code, "some groups cannot be read" in refused.output) == (1, True), refused.output
