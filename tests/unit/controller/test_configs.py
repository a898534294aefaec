"""Configs are altered incrementally or replaced as a whole (KIP-133, KIP-339)."""

import pytest

from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.commands import (
    Command,
    ConfigChange,
    ConfigChanges,
    ConfigOperation,
    ConfigReplacement,
    ConfigValue,
    IncrementalAlterConfigs,
    ReplaceConfigs,
)
from cluster.metadata.records import NO_LEADER, ResourceType
from cluster.metadata.releases import CURRENT, V0_7
from cluster.metadata.results import AlteredConfigs, ConfigsAltered
from controller.config_rules import KEYS_BY_RESOURCE_TYPE, key_definition, validate
from tests.unit.controller.world import World

SET, DELETE, APPEND, SUBTRACT = ConfigOperation


def _world() -> World:
    world = World(min_insync_replicas=2)
    world.start(1, 2, 3)
    world.create("t", (1, 2, 3))
    return world


def _run(world: World, command: Command) -> AlteredConfigs:
    result = world.do(command)
    assert isinstance(result, ConfigsAltered)
    return result.resources[0]


def _steps(name: str, *changes: ConfigChange, kind: ResourceType = ResourceType.TOPIC) -> IncrementalAlterConfigs:
    return IncrementalAlterConfigs(resources=(ConfigChanges(resource_type=kind, resource_name=name, changes=changes),))


def _change(key: str, operation: ConfigOperation, value: str | None = None) -> ConfigChange:
    return ConfigChange(key=key, operation=operation, value=value)


def test_incremental_changes_set_and_delete_single_keys() -> None:
    world = _world()
    _run(world, _steps("t", _change("retention.ms", SET, "5"), _change("segment.bytes", SET, "1000000")))
    _run(world, _steps("t", _change("retention.ms", DELETE)))
    assert world.image.topic_config("t") == {"segment.bytes": "1000000"}


def test_append_and_subtract_work_on_lists_and_begin_with_the_default() -> None:
    world = _world()
    _run(world, _steps("t", _change("cleanup.policy", APPEND, "compact")))
    assert world.image.topic_config("t") == {"cleanup.policy": "delete,compact"}
    _run(world, _steps("t", _change("cleanup.policy", APPEND, "compact")))
    assert world.image.topic_config("t") == {"cleanup.policy": "delete,compact"}
    _run(world, _steps("t", _change("cleanup.policy", SUBTRACT, "delete")))
    assert world.image.topic_config("t") == {"cleanup.policy": "compact"}


@pytest.mark.parametrize(
    ("change", "code"),
    [
        (_change("no.such.key", SET, "1"), ErrorCode.INVALID_CONFIG),
        (_change("retention.ms", SET, "soon"), ErrorCode.INVALID_CONFIG),
        (_change("retention.ms", SET, "1" * 5000), ErrorCode.INVALID_CONFIG),
        (_change("retention.ms", SET, None), ErrorCode.INVALID_REQUEST),
        (_change("retention.ms", APPEND, "5"), ErrorCode.INVALID_CONFIG),
        (_change("cleanup.policy", SET, "burn"), ErrorCode.INVALID_CONFIG),
    ],
)
def test_an_invalid_change_fails_its_whole_resource(change: ConfigChange, code: ErrorCode) -> None:
    world = _world()
    before = world.image
    result = _run(world, _steps("t", _change("segment.bytes", SET, "1000000"), change))
    assert result.error_code is code
    assert result.error_message
    assert world.image is before


def test_a_failed_resource_does_not_affect_other_resources() -> None:
    world = _world()
    world.create("u", (1,))
    bad = ConfigChanges(resource_type=ResourceType.TOPIC, resource_name="t", changes=(_change("x", SET, "1"),))
    good = ConfigChanges(
        resource_type=ResourceType.TOPIC, resource_name="u", changes=(_change("retention.ms", SET, "1"),)
    )
    result = world.do(IncrementalAlterConfigs(resources=(bad, good)))
    assert isinstance(result, ConfigsAltered)
    assert [item.error_code for item in result.resources] == [ErrorCode.INVALID_CONFIG, ErrorCode.NONE]
    assert world.image.topic_config("u") == {"retention.ms": "1"}


def test_a_duplicate_key_or_resource_is_rejected() -> None:
    world = _world()
    step = _change("retention.ms", SET, "1")
    assert _run(world, _steps("t", step, step)).error_code is ErrorCode.INVALID_REQUEST
    item = _steps("t", step).resources[0]
    assert _run(world, IncrementalAlterConfigs(resources=(item, item))).error_code is ErrorCode.INVALID_REQUEST


def test_a_replacement_removes_omitted_keys() -> None:
    world = _world()
    _run(world, _steps("t", _change("retention.ms", SET, "5"), _change("segment.bytes", SET, "1000000")))
    replacement = ConfigReplacement(
        resource_type=ResourceType.TOPIC,
        resource_name="t",
        configs=(ConfigValue(key="retention.ms", value="6"),),
    )
    _run(world, ReplaceConfigs(resources=(replacement,)))
    assert world.image.topic_config("t") == {"retention.ms": "6"}


def test_dynamic_broker_configs_can_be_per_broker_or_cluster_wide() -> None:
    world = _world()
    broker = ResourceType.BROKER
    assert _run(world, _steps("", _change("num.partitions", SET, "4"), kind=broker)).error_code is ErrorCode.NONE
    assert _run(world, _steps("1", _change("log.retention.ms", SET, "9"), kind=broker)).error_code is ErrorCode.NONE
    founding = {"min.insync.replicas": "2"}
    assert world.image.broker_config(1) == {"num.partitions": "4", "log.retention.ms": "9", **founding}
    assert world.image.broker_config(2) == {"num.partitions": "4", **founding}


def test_min_insync_replicas_is_cluster_wide_and_always_set() -> None:
    """The controller and the brokers must agree on when the high watermark stops advancing (KIP-966)."""
    world = _world()
    broker = ResourceType.BROKER
    key = "min.insync.replicas"
    assert _run(world, _steps("1", _change(key, SET, "1"), kind=broker)).error_code is ErrorCode.INVALID_CONFIG
    assert _run(world, _steps("", _change(key, DELETE), kind=broker)).error_code is ErrorCode.INVALID_CONFIG
    assert _run(world, _steps("", _change(key, SET, "1"), kind=broker)).error_code is ErrorCode.NONE
    assert world.image.broker_config(1) == {key: "1"}


@pytest.mark.parametrize("name", ["9", "x", "-1", "99999999999999999999"])
def test_an_unknown_broker_is_an_invalid_request(name: str) -> None:
    command = _steps(name, _change("num.partitions", SET, "4"), kind=ResourceType.BROKER)
    assert _run(_world(), command).error_code is ErrorCode.INVALID_REQUEST


def test_static_configs_cannot_be_altered() -> None:
    command = _steps("", _change("log.dirs", SET, "/etc"), kind=ResourceType.BROKER)
    assert _run(_world(), command).error_code is ErrorCode.INVALID_REQUEST


def test_unknown_broker_keys_are_kept() -> None:
    """Such keys may belong to a plugin. As in Kafka, a misspelled key is accepted."""
    world = _world()
    assert _run(world, _steps("", _change("mine", SET, "1"), kind=ResourceType.BROKER)).error_code is ErrorCode.NONE
    assert world.image.broker_config(1)["mine"] == "1"


def test_a_key_that_is_not_set_can_be_deleted() -> None:
    assert _run(_world(), _steps("t", _change("no.such.key", DELETE))).error_code is ErrorCode.NONE


@pytest.mark.parametrize(
    ("key", "good", "bad"),
    [
        ("compression.gzip.level", ("-1", "1", "9"), ("0", "10")),
        ("leader.replication.throttled.replicas", ("", "*", "0:1", "0:1,12:3"), ("0", "x", "0:x", "0:1,", "0:1 1:2")),
        ("retention.bytes", ("-2", "+5"), ("1.5",)),
    ],
)
def test_values_are_validated_for_their_key(key: str, good: tuple[str, ...], bad: tuple[str, ...]) -> None:
    world = _world()
    for value in good:
        assert _run(world, _steps("t", _change(key, SET, value))).error_code is ErrorCode.NONE, value
    for value in bad:
        assert _run(world, _steps("t", _change(key, SET, value))).error_code is ErrorCode.INVALID_CONFIG, value


def test_the_min_compaction_lag_cannot_exceed_the_max() -> None:
    """This holds regardless of which key is set first."""
    world = _world()
    shortest, longest = "min.compaction.lag.ms", "max.compaction.lag.ms"
    both = _steps("t", _change(shortest, SET, "10"), _change(longest, SET, "5"))
    assert _run(world, both).error_code is ErrorCode.INVALID_CONFIG
    assert _run(world, _steps("t", _change(longest, SET, "5"))).error_code is ErrorCode.NONE
    assert _run(world, _steps("t", _change(shortest, SET, "10"))).error_code is ErrorCode.INVALID_CONFIG
    assert world.image.topic_config("t") == {longest: "5"}


def test_groups_and_client_metrics_have_configurations_whether_they_exist_or_not() -> None:
    """KIP-848, KIP-714."""
    world = _world()
    group, metrics = ResourceType.GROUP, ResourceType.CLIENT_METRICS
    session = _change("consumer.session.timeout.ms", SET, "50000")
    assert _run(world, _steps("readers", session, kind=group)).error_code is ErrorCode.NONE
    assert _run(world, _steps("all", _change("interval.ms", SET, "1000"), kind=metrics)).error_code is ErrorCode.NONE
    assert world.image.configs[group, "readers"] == {"consumer.session.timeout.ms": "50000"}
    assert _run(world, _steps("", session, kind=group)).error_code is ErrorCode.INVALID_REQUEST
    for kind, change in (
        (group, _change("retention.ms", SET, "1")),
        (group, _change("consumer.session.timeout.ms", SET, "soon")),
        (metrics, _change("match", SET, "somebody=x")),
    ):
        assert _run(world, _steps("x", change, kind=kind)).error_code is ErrorCode.INVALID_CONFIG
    _run(world, _steps("readers", _change("consumer.session.timeout.ms", DELETE), kind=group))
    assert (group, "readers") not in world.image.configs


@pytest.mark.parametrize("kind", [ResourceType.TOPIC, ResourceType.GROUP])
def test_a_cluster_of_this_release_accepts_every_key(kind: ResourceType) -> None:
    """If this fails for a new key, give the key's release a higher `rules` in cluster/metadata/releases.py."""
    keys = KEYS_BY_RESOURCE_TYPE[kind]
    assert [key_definition(CURRENT.rules, kind, name) for name in keys] == list(keys.values())


def test_an_unknown_topic_is_rejected() -> None:
    result = _run(_world(), _steps("no", _change("retention.ms", SET, "1")))
    assert result.error_code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


def test_validation_changes_nothing() -> None:
    world = _world()
    before = world.image
    steps = _steps("t", _change("retention.ms", SET, "1"))
    assert _run(world, IncrementalAlterConfigs(resources=steps.resources, validate_only=True)).error_code is (
        ErrorCode.NONE
    )
    assert world.image is before


def _leaderless() -> World:
    """Return a world in which t has lost its up-to-date replicas 1 and 2. Replica 3 is alive but may lack records."""
    world = _world()
    world.alter("t", (1, 2))
    world.fence(2)
    world.fence(1)
    assert world.partition("t").leader == NO_LEADER
    return world


@pytest.mark.parametrize(("kind", "name"), [(ResourceType.TOPIC, "t"), (ResourceType.BROKER, "")])
def test_under_earlier_rules_allowing_unclean_election_elects_at_once(kind: ResourceType, name: str) -> None:
    world = _leaderless()
    world.rules = V0_7.rules
    _run(world, _steps(name, _change("unclean.leader.election.enable", SET, "true"), kind=kind))
    assert world.partition("t").leader == 3
    assert "was changed" in world.last_change().cause.event


def test_a_lower_min_insync_empties_the_elr() -> None:
    world = _world()
    world.fence(3)
    world.fence(2)
    assert world.partition("t").elr == (2,)
    _run(world, _steps("t", _change("min.insync.replicas", SET, "1")))
    assert world.partition("t").elr == ()


@pytest.mark.parametrize(
    ("name", "change", "is_taken"),
    [
        ("t", _change("leader.replication.throttled.replicas", SET, "x"), True),
        ("t", _change("compression.gzip.level", SET, "0"), True),
        ("t", _change("retention.bytes", SET, "-2"), False),
        ("t", _change("retention.ms", SET, "+5"), False),
        ("", _change("max.connections", SET, "1"), False),
        ("", _change("mine", SET, "1"), False),
    ],
)
def test_commands_logged_under_the_first_rules_are_replayed_under_them(
    name: str, change: ConfigChange, is_taken: bool
) -> None:
    """Controllers replay their log at startup, and a command that was rejected must be rejected again."""
    world = _world()
    world.rules = 0
    kind = ResourceType.TOPIC if name else ResourceType.BROKER
    assert (_run(world, _steps(name, change, kind=kind)).error_code is ErrorCode.NONE) is is_taken
    assert world.image.configs.get((kind, name), {}).get(change.key) == (change.value if is_taken else None)


def test_commands_of_earlier_rules_are_validated_as_they_were_then():
    """Otherwise a journal would replay to another state after an upgrade."""
    validate(3, ResourceType.BROKER, "group.streams.max.size", "anything")
    validate(5, ResourceType.GROUP, "streams.session.timeout.ms", "6000")
    with pytest.raises(KafkaError, match="cannot be changed dynamically"):
        validate(5, ResourceType.BROKER, "group.streams.max.size", "5")
    with pytest.raises(KafkaError, match="INVALID_CONFIG"):
        validate(3, ResourceType.GROUP, "streams.session.timeout.ms", "6000")
