"""The controller raises min.insync.replicas with ordinary commands, unless the user has set that key."""

from dataclasses import replace

import pytest

from cluster.ids import Endpoint
from cluster.metadata.cluster_state import MIN_ISR_SOURCE
from cluster.metadata.commands import CreateTopics, NewTopic
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import BrokerSetup, FileDefault, ResourceType
from controller.replica_defaults import BROKERS_WAIT_MS, LONE_CONTROLLER_WAIT_MS, ReplicaDefaults
from tests.unit.broker.api.rig import broker_image, cluster_image, partition_image
from tools.target import Target

MIN_ISR = "min.insync.replicas"
DEFAULT_TOPIC = CreateTopics(topics=(NewTopic(name="t", partitions=-1, replication_factor=-1),))


def defaults(has_broker=False, min_isr=None):
    return ReplicaDefaults(replication_factor=None, min_isr=min_isr, has_broker=has_broker)


def image_with(topics, **values):
    image = cluster_image({name: [partition_image(replicas=each, isr=each)] for name, each in topics.items()})
    return replace(image, configs={(ResourceType.BROKER, ""): {MIN_ISR: "1", **values}})


def changes(command):
    return {each.resource_name: each.changes[0].value for each in command.resources}


def test_existing_topics_with_two_replicas_keep_their_value():
    image = image_with({"one": (1,), "two": (1, 2), "three": (1, 2, 3)})
    assert changes(defaults().next_change(image, DEFAULT_TOPIC)) == {"two": "01", "": "2"}


def test_a_new_active_controller_corrects_the_topics_that_an_earlier_release_has_changed():
    image = image_with({"grown": (1, 2, 3), "new": (1, 2)}, **{MIN_ISR: "2", MIN_ISR_SOURCE: "default"})
    image = replace(image, configs={**image.configs, (ResourceType.TOPIC, "grown"): {MIN_ISR: "01"}})
    assert changes(defaults().next_change(image, None)) == {"grown": None, "new": "01"}


def test_the_value_is_set_if_no_broker_passes_its_file_on_any_more():
    image = image_with({}, **{"blumfeld.defaults.from.files": MIN_ISR})
    assert changes(defaults().next_change(image, DEFAULT_TOPIC)) == {"": "2"}


@pytest.mark.parametrize(
    ("values", "expected"), [("222", {"": None}), ("113", {"": None}), ("2--", {"": None}), ("1-1", None)]
)
def test_brokers_whose_files_ask_for_more_do_not_keep_an_upgraded_cluster_at_1(values, expected):
    """The removal of the key makes it follow the files. In an earlier release, the cluster has ignored them."""
    image = image_with({"two": (1, 2)}, **{"blumfeld.defaults.from.files": ""})
    setups = (BrokerSetup(defaults=(FileDefault(key=MIN_ISR, value=each.strip("-") or None),)) for each in values)
    image = replace(image, brokers={key: replace(each, setup=next(setups)) for key, each in image.brokers.items()})
    change = defaults().next_change(image, DEFAULT_TOPIC)
    assert (change and changes(change)) == expected
    assert defaults(min_isr=1).next_change(image, DEFAULT_TOPIC) is None


def test_the_value_of_the_controllers_file_stays():
    assert defaults(min_isr=1).next_change(image_with({}), DEFAULT_TOPIC) is None


def test_a_command_that_creates_a_topic_outlasts_the_wait_for_brokers():
    assert Target(bootstrap_servers="", timeout_ms=1, settings={}).creation_timeout_ms > BROKERS_WAIT_MS


@pytest.mark.parametrize(
    ("has_broker", "controllers", "wait_ms"),
    [(True, 1, 0), (True, 3, BROKERS_WAIT_MS), (False, 1, LONE_CONTROLLER_WAIT_MS), (False, 3, BROKERS_WAIT_MS)],
)
def test_a_topic_waits_only_while_more_brokers_may_be_starting(has_broker, controllers, wait_ms):
    rules, image = defaults(has_broker), MetadataImage(brokers={1: image_with({}).brokers[1]})
    assert not rules.must_wait(image, DEFAULT_TOPIC, controllers, 0)
    rules.on_starting(0)
    assert rules.must_wait(image, DEFAULT_TOPIC, controllers, wait_ms - 1) == bool(wait_ms)
    assert not rules.must_wait(image, DEFAULT_TOPIC, controllers, wait_ms)


@pytest.mark.parametrize(
    ("fenced", "is_ephemeral", "shares_address", "expected"),
    [((1, 2), False, True, 1), ((1, 2), True, False, 1), ((1, 2), False, False, 3), ((1,), True, False, 3)],
)
def test_a_broker_that_is_down_counts_as_a_replica_unless_it_was_replaced(
    fenced, is_ephemeral, shares_address, expected
):
    brokers = {
        number: replace(
            broker_image(number, fenced=number in fenced),
            broker_epoch=number,
            node_endpoint=Endpoint("host" if shares_address else f"host-{number}", 9092),
            setup=BrokerSetup(is_ephemeral=is_ephemeral),
        )
        for number in (1, 2, 3)
    }
    assert defaults().replication_factor(MetadataImage(brokers=brokers)) == expected


def three_containers_of_which_one_serves(topics):
    brokers = [
        replace(
            broker_image(number, fenced=number < 3),
            broker_epoch=number,
            node_endpoint=Endpoint(f"host-{number}", 9092),
            setup=BrokerSetup(is_ephemeral=True),
        )
        for number in (1, 2, 3)
    ]
    return cluster_image(topics, brokers=brokers)


@pytest.mark.parametrize(
    ("partition", "expected"),
    [
        (partition_image(3, replicas=(1, 2, 3), isr=(3,)), 3),
        (partition_image(3, replicas=(3,)), 1),
        (replace(partition_image(-1, replicas=(1, 2, 3), isr=()), adding_replicas=(2, 3)), 1),
    ],
    ids=["one-cluster", "successors", "unfinished-move"],
)
def test_a_broker_without_a_volume_is_not_replaced_by_one_that_has_replicated_with_it(partition, expected):
    assert defaults().replication_factor(three_containers_of_which_one_serves({"t": [partition]})) == expected


def test_a_topic_waits_for_new_brokers_without_volumes_that_have_registered_but_do_not_serve_yet():
    rules = defaults(has_broker=True)
    rules.on_starting(0)
    assert rules.must_wait(three_containers_of_which_one_serves({}), DEFAULT_TOPIC, 3, 1)
