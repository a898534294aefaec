"""A node finds its brokers by the identity of their directories, and fills no directory that it knew with data."""

import shutil
from contextlib import closing
from itertools import permutations
from pathlib import Path

import pytest

from broker.log.log_dir import claim_directory
from cluster.config.further_brokers import further_brokers
from cluster.config.node import node_config
from cluster.config.properties import BrokerProperties
from cluster.config.values import ConfigError
from cluster.host.disk import HostDisk
from cluster.ids import Uuid
from node.runtime.broker_directories import BROKERS_FILE, NEW_DISK_FILE, find_brokers, why_unusable, with_directories
from node.runtime.directory_locks import DirectoryLocks

ALL = {1: "a", 1001: "b", 2001: "c"}


@pytest.fixture(autouse=True)
def in_tmp_path(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def start(disks, brokers=None, *, joins=True):
    """Return the directories of the brokers that would run. If the node `joins` a cluster, each gets a replica."""
    values = {"blumfeld.brokers": str(brokers or len(disks)), "log.dirs": ",".join(disks)}
    config = node_config(BrokerProperties.of(values))
    directories, known = find_brokers(config)
    config, values = with_directories(config, values, directories)
    configs = [config, *(each for each, _ in further_brokers(config, values, directories))]
    with closing(DirectoryLocks(configs)) as locks:
        locks.take_all(known)
        running = [each for each in configs if each.log_dir in locks]
    for each in running if joins else ():
        assert each.listeners[0].bind.port == 9092 + each.node_id // 100
        claim_directory(HostDisk(each.log_dir), "cluster", each.node_id, Uuid(b"d" * 16))
        Path(each.log_dir, "orders-0").mkdir(exist_ok=True)
    return {each.node_id: Path(each.log_dir).name for each in running}


def test_the_order_of_the_directories_counts_only_at_first():
    for order in permutations("abc"):
        assert start(order) == ALL
    assert start("dabc") == ALL | {3001: "d"}


def test_a_copy_takes_the_place_of_its_original_but_not_one_beside_it():
    start("abc")
    shutil.copytree("b", "d")
    assert start("adc") == ALL | {1001: "d"}
    with pytest.raises(ConfigError, match="both belong to broker 1001"):
        start("abcd")


@pytest.mark.parametrize("lost", ["a", "b", "ab", "bc"])
def test_a_known_disk_that_is_empty_stays_so_until_it_is_confirmed(lost):
    start("abc")
    for name in lost:
        shutil.rmtree(name)
        Path(name).mkdir()
    for order in ("abc", "cba"):
        assert start(order) == {broker: name for broker, name in ALL.items() if name not in lost}
    for name in lost:
        assert not any(Path(name).iterdir())
        Path(name, NEW_DISK_FILE).touch()
    assert start("cba") == ALL
    assert not list(Path().glob(f"*/{NEW_DISK_FILE}"))


def test_a_node_that_has_never_joined_or_has_lost_all_disks_needs_no_confirmation():
    assert start("abc", joins=False) == start("abc") == ALL
    for name in "abc":
        shutil.rmtree(name)
    assert start("abc") == ALL


def test_only_a_lost_disk_can_be_left_out_and_the_other_brokers_keep_their_ids():
    start("abc")
    with pytest.raises(ConfigError, match="blumfeld cluster drain 1001"):
        start("ac")
    shutil.rmtree("b")
    assert start("ac") == {1: "a", 2001: "c"}
    assert start("acb") == ALL
    with pytest.raises(ConfigError, match="no directory for broker 1,"):
        start("bc")


def test_a_broker_that_gets_its_own_disk_needs_a_move_and_no_drain():
    start("a", 2)
    with pytest.raises(ConfigError, match=r"move that directory to .*/b$"):
        start("ab")
    Path("a/broker.1001").rename("b")
    assert start("ab") == {1: "a", 1001: "b"}


@pytest.mark.parametrize(("lost", "running"), [("a", {1001: "b"}), ("b", {1: "a"})])
def test_the_disks_of_release_0_6_are_known(lost, running):
    start("ab")
    for name in "ab":
        Path(name, BROKERS_FILE).unlink()
    Path("a/broker.1001").symlink_to(Path("b").absolute())
    shutil.rmtree(lost)
    assert start("ab") == start("ab") == running


@pytest.mark.parametrize("content", [b"", b"\xff", b"7", b'{"x": "a"}', b'{"1001": 7}'])
def test_a_corrupt_list_is_written_again(content):
    start("abc")
    intact = Path("a", BROKERS_FILE).read_bytes()
    Path("a", BROKERS_FILE).write_bytes(content)
    assert start("abc") == ALL
    assert Path("a", BROKERS_FILE).read_bytes() == intact


def test_a_new_directory_that_is_unusable_or_of_another_node_is_refused_and_not_remembered():
    start("a")
    Path("file").touch()
    with pytest.raises(ConfigError, match="file cannot be used"):
        start(["a", "file"])
    claim_directory(HostDisk("x"), "cluster", 1002, Uuid(b"d" * 16))
    with pytest.raises(ConfigError, match="belongs to broker 1002"):
        start("ax")
    assert start("abc") == ALL


def test_a_mount_point_that_is_prepared_inside_the_directory_is_new_only_once():
    Path("a/broker.1001/lost+found").mkdir(parents=True)
    assert start("a", 2) == {1: "a", 1001: "broker.1001"}
    shutil.rmtree("a/broker.1001")
    assert start("a", 2) == {1: "a"}


def test_a_directory_that_was_emptied_while_it_was_locked_stays_confirmed():
    config = node_config(BrokerProperties.of({"log.dirs": "a"}))
    with closing(DirectoryLocks([config])) as locks:
        locks.take_all(())
        Path("a/node.lock").rename(f"a/{NEW_DISK_FILE}")
        assert (locks.take("a"), why_unusable(config)) == (None, None)
