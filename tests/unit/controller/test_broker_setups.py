"""No partition waits for an ephemeral directory, and the cluster's defaults follow the brokers' present files."""

import random
from dataclasses import replace
from itertools import product

import pytest

from broker.maintenance.setup_notices import SetupNotices
from broker.metadata.setup import setup_of
from cluster.config.keys import BROKER_KEYS, CLUSTER_DEFAULTS, EPHEMERAL_LOG_DIR
from cluster.config.properties import BrokerProperties
from cluster.metadata.records import NO_LEADER
from cluster.metadata.releases import V0_9, V0_10
from tests.unit.controller.commands import MIN_ISR, UNCLEAN, alter, election
from tests.unit.controller.world import World, registration

PASSING = {CLUSTER_DEFAULTS: ",".join(BROKER_KEYS[CLUSTER_DEFAULTS].choices)}
VOLUME, NO_VOLUME = {}, {EPHEMERAL_LOG_DIR: "true"}
EMPTY = (-1, 0)


def start(world, broker, file, disk=0):
    """Start or restart a broker, and return its registration."""
    if broker in world.image.brokers:
        world.fence(broker)
    command = replace(
        registration(broker, world.index, directory=disk),
        setup=setup_of(BrokerProperties.of(file), has_controller=True),
    )
    world.do(command)
    world.unfence(broker)
    return command


def stopped_cluster(*files, isr=None, **stamp):
    world, brokers = World(**stamp), tuple(range(1, len(files) + 1))
    for broker, file in zip(brokers, files, strict=True):
        start(world, broker, file)
    world.create("t", brokers)
    world.alter("t", isr or brokers)
    for broker in brokers:
        world.fence(broker)
    return world


def leader_without_operator(world, ends):
    world.do(replace(election(world, ends), only_where_allowed=True))
    return world.partition("t").leader


def log_of(world, file, broker=1):
    return "\n".join(SetupNotices(broker, BrokerProperties.of(file)).for_log(world.image))


@pytest.mark.parametrize("files", [each for size in (1, 2, 3) for each in product((VOLUME, NO_VOLUME), repeat=size)])
def test_empty_replicas_get_a_leader_once_all_are_back_unless_one_had_a_volume(files):
    world, ends = stopped_cluster(*files), {}
    for broker in range(1, len(files) + 1):
        assert leader_without_operator(world, ends) == NO_LEADER
        start(world, broker, NO_VOLUME, disk=1)
        ends[broker] = EMPTY
    awaited = " ".join(str(broker) for broker, file in enumerate(files, 1) if file == VOLUME)
    assert (leader_without_operator(world, ends) == NO_LEADER) == bool(awaited)
    assert log_of(world, NO_VOLUME).endswith(f"cluster give-up {awaited}" if awaited else "to keep the data")


def test_an_outdated_replica_wins_over_an_empty_one():
    world = stopped_cluster(NO_VOLUME, VOLUME, isr=(1,))
    start(world, 1, NO_VOLUME, disk=1)
    assert leader_without_operator(world, {1: EMPTY}) == NO_LEADER
    start(world, 2, VOLUME)
    assert leader_without_operator(world, {1: EMPTY, 2: (0, 5)}) == 2


def test_an_unmounted_volume_is_awaited_through_further_containers_until_it_is_given_up():
    world = stopped_cluster(VOLUME)
    for disk in (1, 1, 2, 3):
        start(world, 1, NO_VOLUME, disk)
        assert leader_without_operator(world, {1: EMPTY}) == NO_LEADER
    world.do(election(world, {1: EMPTY}))
    start(world, 1, NO_VOLUME, disk=4)
    start(world, 1, NO_VOLUME, disk=4)
    assert leader_without_operator(world, {1: EMPTY}) == 1


def test_earlier_rules_ignore_the_setup_and_a_repeated_registration_adds_it():
    world = stopped_cluster(NO_VOLUME, rules=V0_9.rules)
    command = start(world, 1, NO_VOLUME | PASSING | {"num.partitions": "4"}, disk=1)
    epoch = world.epoch(1)
    assert (world.image.brokers[1].setup, world.image.cluster_value("num.partitions")) == (None, "")
    world.rules = V0_10.rules
    assert world.do(command).broker_epoch == epoch
    assert (world.image.brokers[1].setup, world.image.cluster_value("num.partitions")) == (command.setup, "4")
    assert leader_without_operator(world, {1: EMPTY}) == NO_LEADER


@pytest.mark.parametrize("seed", range(10))
def test_an_operators_value_wins_and_otherwise_the_present_files_count(seed):
    rng, world = random.Random(seed), World()
    choices = {MIN_ISR: ("1", "2"), UNCLEAN: ("true", "false"), "num.partitions": ("9", "10")}
    files, operator = {}, {}
    for _ in range(30):
        if not files or rng.random() < 0.6:
            broker = rng.choice((1, 2))
            files[broker] = {key: rng.choice(values) for key, values in choices.items() if rng.random() < 0.5}
            start(world, broker, PASSING | files[broker])
        else:
            key = rng.choice(list(choices))
            operator[key] = rng.choice((None, *choices[key]))
            alter(world, key, operator[key])
        for key, values in choices.items():
            given = [value for value in values if any(file.get(key) == value for file in files.values())]
            if key == UNCLEAN and given and not all(key in file for file in files.values()):
                given.append("false")
            expected = operator.get(key) or (given[-1] if given else "1" if key == MIN_ISR else "")
            assert world.image.cluster_value(key) == expected


def test_a_removed_line_allows_no_last_unclean_election():
    world = stopped_cluster(PASSING | {UNCLEAN: "true"})
    start(world, 1, PASSING, disk=1)
    assert leader_without_operator(world, {1: EMPTY}) == NO_LEADER


@pytest.mark.parametrize(("file", "leader"), [({UNCLEAN: "false"}, NO_LEADER), ({}, 2)])
def test_a_broker_that_forbids_unclean_elections_keeps_its_records_while_it_is_away(file, leader):
    allowing = PASSING | {UNCLEAN: "true"}
    world = stopped_cluster(PASSING | file, allowing, isr=(1,))
    start(world, 2, allowing)
    assert leader_without_operator(world, {2: EMPTY}) == leader
    assert log_of(world, allowing, 2).endswith(f"--set {UNCLEAN}=true") == bool(file)


def test_a_key_ends_when_no_broker_passes_it_on_any_more():
    world = stopped_cluster(PASSING | {UNCLEAN: "true"})
    start(world, 1, {CLUSTER_DEFAULTS: MIN_ISR})
    assert not world.image.cluster_value(UNCLEAN)


def test_the_file_of_a_stopped_broker_counts_only_where_it_protects_records():
    world = stopped_cluster(PASSING, PASSING | {UNCLEAN: "true", MIN_ISR: "2"})
    start(world, 1, PASSING)
    assert (world.image.cluster_value(UNCLEAN), world.image.cluster_value(MIN_ISR)) == ("", "2")


@pytest.mark.parametrize("file", [{}, {MIN_ISR: "1"}])
def test_no_broker_lowers_the_min_insync_replicas_of_the_controllers_file(file):
    world = World(min_insync_replicas=2)
    start(world, 1, PASSING | file)
    assert (world.image.cluster_value(MIN_ISR), bool(log_of(world, PASSING | file))) == ("2", bool(file))


def test_a_value_that_an_earlier_release_copied_follows_the_file_or_is_named():
    world = stopped_cluster({})
    alter(world, UNCLEAN, "true")
    alter(world, "num.partitions", "4")
    start(world, 1, PASSING | {"num.partitions": "4"})
    start(world, 1, PASSING)
    assert not world.image.cluster_value("num.partitions")
    assert log_of(world, PASSING).endswith(f"blumfeld cluster config --unset {UNCLEAN}")


@pytest.mark.parametrize(
    ("file", "dynamic", "cure"),
    [
        ({MIN_ISR: "2"}, (MIN_ISR, "1"), f"--set {MIN_ISR}=2"),
        (PASSING | {MIN_ISR: "2"}, (MIN_ISR, "1"), f"--unset {MIN_ISR}"),
        ({"log.retention.hours": "1"}, ("log.retention.ms", "5"), "--unset log.retention.ms"),
        ({"max.connections": "9"}, ("max.connections", "5", "1"), "--unset max.connections --broker 1"),
    ],
)
def test_an_overridden_key_is_named_with_a_command_that_ends_the_override(file, dynamic, cure):
    world = World()
    start(world, 1, file)
    alter(world, *dynamic)
    assert log_of(world, file).endswith(f"blumfeld cluster config {cure}")
    assert bool(SetupNotices(1, BrokerProperties.of(file)).for_status(world.image)) == (MIN_ISR in file)
    alter(world, dynamic[0], cure.partition("=")[2] or None, *dynamic[2:])
    assert not log_of(world, file)
