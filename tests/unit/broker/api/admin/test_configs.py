"""DescribeConfigs, AlterConfigs, IncrementalAlterConfigs, ListConfigResources."""

import logging
from dataclasses import replace
from pathlib import Path

import pytest

from broker.api.admin import broker_loggers
from broker.api.admin.config_entries import ConfigEntries, ConfigSource
from broker.replication.topic_configs import TopicConfigs
from cluster.config.keys import BROKER_KEYS, TOPIC_KEYS
from cluster.config.properties import BrokerProperties
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.commands import (
    ConfigChange,
    ConfigChanges,
    ConfigOperation,
    ConfigReplacement,
    ConfigValue,
    IncrementalAlterConfigs,
    ReplaceConfigs,
)
from cluster.metadata.mirroring import MIRROR_KEY_PREFIX
from cluster.metadata.records import ResourceType
from cluster.metadata.results import AlteredConfigs, ConfigsAltered
from cluster.metadata.topic_names import SYSTEM_TOPICS
from cluster.wire.messages.configs import (
    AlterableConfig,
    AlterConfigsRequest,
    AlterConfigsResource,
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResourceResult,
    DescribeConfigsResult,
    IncrementalAlterableConfig,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResource,
    ListConfigResourcesRequest,
)
from tests.unit.broker.api.rig import BROKER_ID, Broker, broker_image, cluster_image, partition_image
from tests.unit.broker.network.wire_rig import on_loop
from tests.unit.cluster.security.certificate_authority import Authority

TOPIC, BROKER, METRICS, GROUP = ResourceType
BROKER_LOGGER = 8


def described(
    broker: Broker,
    kind: int,
    name: str,
    keys: list[str] | None = None,
    *,
    synonyms: bool = False,
    documentation: bool = False,
) -> DescribeConfigsResult:
    resource = DescribeConfigsResource(resource_type=kind, resource_name=name, configuration_keys=keys)
    request = DescribeConfigsRequest(
        resources=[resource], include_synonyms=synonyms, include_documentation=documentation
    )
    (result,) = broker.ask(request, 4).results
    assert isinstance(result, DescribeConfigsResult)
    return result


def entry(
    broker: Broker, kind: int, name: str, key: str, *, documentation: bool = False
) -> DescribeConfigsResourceResult:
    (result,) = described(broker, kind, name, [key], synonyms=True, documentation=documentation).configs
    return result


def synonyms(result: DescribeConfigsResourceResult) -> list[tuple[str, str | None, int]]:
    return [(synonym.name, synonym.value, synonym.source) for synonym in result.synonyms]


def broker_with(
    directory: Path,
    topic: dict[str, str] | None = None,
    *,
    own: dict[str, str] | None = None,
    everybody: dict[str, str] | None = None,
    settings: dict[str, str] | None = None,
) -> Broker:
    image = cluster_image(
        {"t": [partition_image()]},
        topic_configs={"t": topic} if topic else {},
        broker_configs={name: values for name, values in (("1", own), ("", everybody)) if values},
    )
    return Broker(directory, image, settings)


# Describing topics.


@pytest.mark.parametrize("keys", [None, []])
def test_null_and_empty_key_lists_both_mean_all_keys(tmp_path: Path, keys: list[str] | None) -> None:
    result = described(broker_with(tmp_path), TOPIC, "t", keys)
    assert [config.name for config in result.configs] == sorted(
        name for name in TOPIC_KEYS if not name.startswith((MIRROR_KEY_PREFIX, "internal."))
    )


def test_cleanup_policy_is_described_as_kafka_connect_expects(tmp_path: Path) -> None:
    """Kafka Connect does not start unless its three topics are described as compacted."""
    broker = broker_with(tmp_path, {"cleanup.policy": "compact"})
    (config,) = described(broker, TOPIC, "t", ["cleanup.policy", "unknown.key"]).configs
    assert (config.value, config.config_source, config.read_only, config.is_sensitive) == ("compact", 1, False, False)


def test_synonyms_list_every_layer_in_order_of_precedence(tmp_path: Path) -> None:
    """KIP-226."""
    broker = broker_with(
        tmp_path,
        {"max.message.bytes": "1"},
        own={"message.max.bytes": "2"},
        everybody={"message.max.bytes": "3"},
        settings={"message.max.bytes": "4"},
    )
    result = entry(broker, TOPIC, "t", "max.message.bytes")
    assert (result.value, result.config_source) == ("1", 1)
    assert synonyms(result) == [
        ("max.message.bytes", "1", 1),
        ("message.max.bytes", "2", 2),
        ("message.max.bytes", "3", 3),
        ("message.max.bytes", "4", 4),
        ("message.max.bytes", "1048588", 5),
    ]


@pytest.mark.parametrize(
    ("layers", "value", "source"),
    [
        ({"own": {"message.max.bytes": "2"}, "everybody": {"message.max.bytes": "3"}}, "2", 2),
        ({"everybody": {"message.max.bytes": "3"}, "settings": {"message.max.bytes": "4"}}, "3", 3),
        ({"settings": {"message.max.bytes": "4"}}, "4", 4),
        ({}, "1048588", 5),
    ],
)
def test_the_highest_layer_takes_precedence(
    tmp_path: Path, layers: dict[str, dict[str, str]], value: str, source: int
) -> None:
    result = entry(broker_with(tmp_path, **layers), TOPIC, "t", "max.message.bytes")
    assert (result.value, result.config_source) == (value, source)


def test_a_time_in_hours_is_reported_in_ms_with_the_original_key_as_synonym(tmp_path: Path) -> None:
    result = entry(broker_with(tmp_path, settings={"log.retention.hours": "2"}), TOPIC, "t", "retention.ms")
    assert (result.value, result.config_source) == ("7200000", 4)
    assert synonyms(result) == [("log.retention.hours", "2", 4), ("log.retention.hours", "-1", 5)]


def test_a_broker_key_does_not_inherit_from_its_synonyms(tmp_path: Path) -> None:
    result = entry(broker_with(tmp_path, settings={"log.retention.hours": "2"}), BROKER, "1", "log.retention.ms")
    assert (result.value, result.config_source, synonyms(result)) == (None, 5, [])


def test_the_oldest_version_says_whether_a_value_is_the_default(tmp_path: Path) -> None:
    """KIP-133: config sources were added in version 1. sarama up to 1.40 uses version 0."""
    resource = DescribeConfigsResource(
        resource_type=TOPIC, resource_name="t", configuration_keys=["retention.ms", "segment.ms"]
    )
    broker = broker_with(tmp_path, {"retention.ms": "5"})
    (result,) = broker.ask(DescribeConfigsRequest(resources=[resource]), 0).results
    assert [(config.name, config.is_default) for config in result.configs] == [
        ("retention.ms", False),
        ("segment.ms", True),
    ]


def test_described_values_match_the_log_config(tmp_path: Path) -> None:
    properties = BrokerProperties.of({"log.retention.hours": "3", "log.segment.bytes": "5000"})
    image = cluster_image({"t": [partition_image()]}, broker_configs={"": {"log.retention.ms": "77"}})
    configs = TopicConfigs(properties, BROKER_ID)
    entries = ConfigEntries(broker_id=BROKER_ID, properties=properties, topic_configs=configs)
    shown = {each.key.name: each for each in entries.of_topic(image, "t")}
    log_config = configs.log_config(image, "t")
    assert shown["retention.ms"].value == str(log_config.retention_ms) == "77"
    assert shown["segment.bytes"].value == str(log_config.segment_bytes) == "5000"
    assert all(each.synonyms[0].source is each.source for each in shown.values())


@pytest.mark.parametrize("own", [None, "7"])
@pytest.mark.parametrize("topic", ["t", *sorted(SYSTEM_TOPICS)])
def test_a_topic_is_described_as_flushed_if_its_log_is(topic, own):
    set_values = {topic: {"flush.messages": own}} if own else {}
    image = cluster_image({topic: [partition_image()]}, topic_configs=set_values)
    properties = BrokerProperties.of({})
    configs = TopicConfigs(properties, BROKER_ID)
    entries = ConfigEntries(broker_id=BROKER_ID, properties=properties, topic_configs=configs)
    for keys in ((), ("flush.messages",)):
        (shown,) = (each for each in entries.of_topic(image, topic, keys) if each.key.name == "flush.messages")
        assert shown.value == shown.synonyms[0].value == str(configs.log_config(image, topic).flush_messages)
        assert shown.source is (ConfigSource.TOPIC if own else ConfigSource.DEFAULT)
    assert [each.key.name for each in entries.of_topic(image, topic, ("flush.ms",))] == ["flush.ms"]


def test_types_and_documentation_are_returned_on_request(tmp_path: Path) -> None:
    """KIP-569."""
    broker = broker_with(tmp_path)
    types = {
        key: entry(broker, TOPIC, "t", key).config_type for key in ("preallocate", "retention.ms", "segment.bytes")
    }
    assert types == {"preallocate": 1, "retention.ms": 5, "segment.bytes": 3}
    assert entry(broker, TOPIC, "t", "retention.ms").documentation is None
    assert entry(broker, TOPIC, "t", "retention.ms", documentation=True).documentation


def test_synonyms_are_omitted_unless_requested(tmp_path: Path) -> None:
    result = described(broker_with(tmp_path), TOPIC, "t", ["retention.ms"])
    assert result.configs[0].synonyms == ()


@pytest.mark.parametrize(
    ("name", "code"), [("absent", ErrorCode.UNKNOWN_TOPIC_OR_PARTITION), ("a/b", ErrorCode.INVALID_TOPIC_EXCEPTION)]
)
def test_topics_that_do_not_exist_have_no_configuration(tmp_path: Path, name: str, code: ErrorCode) -> None:
    result = described(broker_with(tmp_path), TOPIC, name)
    assert (result.error_code, list(result.configs), result.resource_name) == (code, [], name)


# Describing brokers.


def test_a_broker_describes_its_own_config(tmp_path: Path) -> None:
    broker = broker_with(tmp_path, own={"message.max.bytes": "2"}, settings={"num.partitions": "4"})
    result = described(broker, BROKER, "1")
    reported = {config.name: (config.value, config.config_source, config.read_only) for config in result.configs}
    assert set(reported) == {name for name in BROKER_KEYS if "throttled" not in name and "alter.log.dirs" not in name}
    assert reported["message.max.bytes"] == ("2", 2, False)
    assert reported["num.partitions"] == ("4", 4, False)
    assert reported["node.id"] == ("1", 5, True)
    assert reported["broker.rack"] == (None, 5, True)
    assert reported["inter.broker.protocol.version"] == ("3.9", 5, True)


def test_the_cluster_default_lists_only_keys_that_are_set(tmp_path: Path) -> None:
    result = described(broker_with(tmp_path, everybody={"message.max.bytes": "3"}), BROKER, "")
    assert [(c.name, c.value, c.config_source) for c in result.configs] == [("message.max.bytes", "3", 3)]


@pytest.mark.parametrize(
    ("kind", "name"),
    [(BROKER, "2"), (BROKER, "x"), (BROKER_LOGGER, "2"), (BROKER_LOGGER, ""), (GROUP, ""), (METRICS, ""), (99, "")],
)
def test_describing_an_unsupported_resource_is_an_invalid_request(tmp_path: Path, kind: int, name: str) -> None:
    result = described(broker_with(tmp_path), kind, name)
    assert result.error_code == ErrorCode.INVALID_REQUEST
    assert result.error_message


# Altering.


@on_loop
async def test_single_keys_are_altered_by_the_controller(tmp_path: Path) -> None:
    """KIP-339."""
    broker = broker_with(tmp_path)
    broker.controller.script = [
        ConfigsAltered(
            resources=(
                AlteredConfigs(resource_type=TOPIC, resource_name="t"),
                AlteredConfigs(
                    resource_type=BROKER,
                    resource_name="",
                    error_code=ErrorCode.INVALID_CONFIG,
                    error_message="no such key",
                ),
            )
        )
    ]
    steps = [("retention.ms", 0, "5"), ("segment.ms", 1, "ignored"), ("cleanup.policy", 2, "compact")]
    request = IncrementalAlterConfigsRequest(
        validate_only=True,
        resources=[
            IncrementalAlterConfigsResource(
                resource_type=TOPIC,
                resource_name="t",
                configs=[IncrementalAlterableConfig(name=n, config_operation=o, value=v) for n, o, v in steps],
            ),
            IncrementalAlterConfigsResource(
                resource_type=BROKER,
                resource_name="",
                configs=[IncrementalAlterableConfig(name="no.key", config_operation=3, value="x")],
            ),
        ],
    )
    response = await broker.await_answer(request, 1)
    assert broker.controller.commands == [
        IncrementalAlterConfigs(
            resources=(
                ConfigChanges(
                    resource_type=TOPIC,
                    resource_name="t",
                    changes=(
                        ConfigChange(key="retention.ms", operation=ConfigOperation.SET, value="5"),
                        ConfigChange(key="segment.ms", operation=ConfigOperation.DELETE),
                        ConfigChange(key="cleanup.policy", operation=ConfigOperation.APPEND, value="compact"),
                    ),
                ),
                ConfigChanges(
                    resource_type=BROKER,
                    resource_name="",
                    changes=(ConfigChange(key="no.key", operation=ConfigOperation.SUBTRACT, value="x"),),
                ),
            ),
            validate_only=True,
        )
    ]
    assert [(r.resource_type, r.resource_name, r.error_code, r.error_message) for r in response.responses] == [
        (TOPIC, "t", 0, None),
        (BROKER, "", ErrorCode.INVALID_CONFIG, "no such key"),
    ]


@on_loop
async def test_unknown_resource_types_and_operations_are_rejected_individually(tmp_path: Path) -> None:
    broker = broker_with(tmp_path)
    broker.controller.script = [ConfigsAltered(resources=(AlteredConfigs(resource_type=TOPIC, resource_name="t"),))]
    request = IncrementalAlterConfigsRequest(
        resources=[
            IncrementalAlterConfigsResource(resource_type=BROKER_LOGGER, resource_name="2", configs=[]),
            IncrementalAlterConfigsResource(
                resource_type=TOPIC,
                resource_name="u",
                configs=[IncrementalAlterableConfig(name="retention.ms", config_operation=9, value="5")],
            ),
            IncrementalAlterConfigsResource(resource_type=TOPIC, resource_name="t", configs=[]),
        ]
    )
    response = await broker.await_answer(request, 1)
    codes = [reply.error_code for reply in response.responses]
    assert codes == [ErrorCode.INVALID_REQUEST, ErrorCode.INVALID_REQUEST, ErrorCode.NONE]


@on_loop
@pytest.mark.parametrize("whole", [False, True])
async def test_a_limit_above_the_largest_batch_is_accepted(tmp_path: Path, whole: bool) -> None:
    broker = broker_with(tmp_path)
    broker.controller.script = [ConfigsAltered(resources=(AlteredConfigs(resource_type=TOPIC, resource_name="t"),))]
    values = {"t": str(2**30)}
    request: AlterConfigsRequest | IncrementalAlterConfigsRequest = IncrementalAlterConfigsRequest(
        resources=[
            IncrementalAlterConfigsResource(
                resource_type=TOPIC,
                resource_name=name,
                configs=[IncrementalAlterableConfig(name="max.message.bytes", value=value)],
            )
            for name, value in values.items()
        ]
    )
    if whole:
        request = AlterConfigsRequest(
            resources=[
                AlterConfigsResource(
                    resource_type=TOPIC,
                    resource_name=name,
                    configs=[AlterableConfig(name="max.message.bytes", value=value)],
                )
                for name, value in values.items()
            ]
        )
    (response,) = (await broker.await_answer(request, 1)).responses
    assert response.error_code == ErrorCode.NONE
    (command,) = broker.controller.commands
    assert [resource.resource_name for resource in command.resources] == ["t"]


@on_loop
async def test_the_whole_configuration_is_replaced(tmp_path: Path) -> None:
    broker = broker_with(tmp_path)
    broker.controller.script = [ConfigsAltered(resources=(AlteredConfigs(resource_type=TOPIC, resource_name="t"),))]
    resource = AlterConfigsResource(
        resource_type=TOPIC, resource_name="t", configs=[AlterableConfig(name="retention.ms", value="5")]
    )
    response = await broker.await_answer(AlterConfigsRequest(resources=[resource]), 2)
    assert broker.controller.commands == [
        ReplaceConfigs(
            resources=(
                ConfigReplacement(
                    resource_type=TOPIC,
                    resource_name="t",
                    configs=(ConfigValue(key="retention.ms", value="5"),),
                ),
            )
        )
    ]
    assert response.responses[0].error_code == ErrorCode.NONE


@on_loop
async def test_altering_without_a_controller_is_a_timeout(tmp_path: Path) -> None:
    broker = broker_with(tmp_path)
    broker.controller.refuse(ErrorCode.REQUEST_TIMED_OUT)
    resource = AlterConfigsResource(resource_type=TOPIC, resource_name="t", configs=[])
    response = await broker.await_answer(AlterConfigsRequest(resources=[resource]), 2)
    assert response.responses[0].error_code == ErrorCode.REQUEST_TIMED_OUT


# Groups, client metrics, loggers.


def changed(kind: int, name: str, *changes: tuple[str, str]) -> IncrementalAlterConfigsRequest:
    configs = [IncrementalAlterableConfig(name=key, config_operation=0, value=value) for key, value in changes]
    resource = IncrementalAlterConfigsResource(resource_type=kind, resource_name=name, configs=configs)
    return IncrementalAlterConfigsRequest(resources=[resource])


@on_loop
@pytest.mark.parametrize(
    "key", ["ssl.key.password", "sasl.jaas.config", "listener.name.sec.plain.sasl.jaas.config", "LISTENER.NAME.A.b"]
)
async def test_file_only_secrets_are_not_sent_to_the_controller(tmp_path: Path, key: str) -> None:
    """Every command stays in the controller's log, even a rejected command."""
    broker = broker_with(tmp_path)
    (response,) = (await broker.await_answer(changed(BROKER, "1", (key, "s3cret")), 1)).responses
    assert (response.error_code, broker.controller.commands) == (ErrorCode.INVALID_REQUEST, [])
    assert "cannot be changed" in response.error_message
    assert "s3cret" not in response.error_message


@on_loop
@pytest.mark.parametrize(
    "change", [("log.retention.days", "30"), ("min.insync.replica", "1"), ("unclean.leader.election.enabled", "false")]
)
async def test_a_change_of_a_misspelt_key_is_refused_with_any_value(tmp_path, change):
    """The change may be meant to undo an earlier one, so a default's value does not make it harmless."""
    broker = broker_with(tmp_path)
    (response,) = (await broker.await_answer(changed(BROKER, "", change), 1)).responses
    assert (response.error_code, broker.controller.commands) == (ErrorCode.INVALID_CONFIG, [])
    assert "is not a known key" in response.error_message


@on_loop
@pytest.mark.parametrize("is_incremental", [True, False])
async def test_setting_an_unchanged_store_path_announces_a_certificate_renewal(tmp_path, is_incremental):
    store = tmp_path / "node.pem"
    store.write_bytes(Authority().issue("broker").pem("s3cret"))
    broker = broker_with(tmp_path, settings={"ssl.keystore.location": str(store), "ssl.key.password": "s3cret"})

    async def announce(path):
        values = {"ssl.keystore.location": str(path), "ssl.key.password": "s3cret", "ssl.keystore.type": "PEM"}
        changes = [*((f"listener.name.out.{key}", value) for key, value in values.items()), ("num.partitions", "2")]
        request = changed(BROKER, "1", *changes)
        if not is_incremental:
            configs = [AlterableConfig(name=name, value=value) for name, value in changes]
            resource = AlterConfigsResource(resource_type=BROKER, resource_name="1", configs=configs)
            request = AlterConfigsRequest(resources=[resource])
        return (await broker.await_answer(request, 1)).responses[0]

    altered = AlteredConfigs(resource_type=BROKER, resource_name="1", error_code=ErrorCode.NONE, error_message="")
    broker.controller.script.append(ConfigsAltered(resources=(altered,)))
    assert (await announce(store)).error_code == ErrorCode.NONE
    assert "replace the file at its present path" in (await announce(tmp_path / "other.pem")).error_message
    store.write_bytes(b"half a file")
    assert "the previous certificates stay in use" in (await announce(store)).error_message
    (command,) = broker.controller.commands
    assert "num.partitions" in repr(command)
    assert "listener.name" not in repr(command)


def with_group(directory: Path, **settings: str) -> Broker:
    broker = broker_with(directory, settings={key.replace("_", "."): value for key, value in settings.items()})
    image = broker.controller.image
    configs = {(GROUP, "readers"): {"consumer.session.timeout.ms": "50000"}, (METRICS, "all"): {"interval.ms": "1000"}}
    broker.controller.image = replace(image, configs={**image.configs, **configs})
    return broker


def test_group_configs_override_broker_configs(tmp_path: Path) -> None:
    """KIP-848."""
    result = entry(with_group(tmp_path), GROUP, "readers", "consumer.session.timeout.ms")
    assert (result.value, result.config_source) == ("50000", 8)
    broker_key = "group.consumer.session.timeout.ms"
    assert synonyms(result) == [("consumer.session.timeout.ms", "50000", 8), (broker_key, "45000", 5)]
    other = entry(with_group(tmp_path), GROUP, "others", "consumer.session.timeout.ms")
    assert (other.value, other.config_source) == ("45000", 5)


def test_client_metrics_are_described_and_listed(tmp_path: Path) -> None:
    """KIP-714, KIP-1000."""
    broker = with_group(tmp_path)
    assert {
        config.name: (config.value, config.config_source) for config in described(broker, METRICS, "all").configs
    } == {
        "interval.ms": ("1000", 7),
        "match": ("", 5),
        "metrics": ("", 5),
    }
    listed = broker.ask(ListConfigResourcesRequest(), 0).config_resources
    assert [(item.resource_type, item.resource_name) for item in listed] == [(METRICS, "all")]


@pytest.mark.parametrize(
    ("kind", "name", "changes"),
    [
        (GROUP, "readers", [("consumer.session.timeout.ms", "44999")]),
        (GROUP, "readers", [("consumer.session.timeout.ms", "60001")]),
        (GROUP, "readers", [("consumer.heartbeat.interval.ms", "4999")]),
        (GROUP, "readers", [("consumer.heartbeat.interval.ms", "50000")]),
        (METRICS, "all", [("match", "client_id=[")]),
    ],
)
@on_loop
async def test_disallowed_values_are_rejected_without_calling_the_controller(
    tmp_path: Path, kind: int, name: str, changes: list[tuple[str, str]]
) -> None:
    broker = with_group(tmp_path, group_consumer_max_heartbeat_interval_ms="55000")
    response = await broker.await_answer(changed(kind, name, *changes), 1)
    assert response.responses[0].error_code == ErrorCode.INVALID_CONFIG
    assert broker.controller.commands == []


@on_loop
async def test_logger_levels_can_be_changed_at_runtime(tmp_path: Path) -> None:
    """KIP-412."""
    broker, name = broker_with(tmp_path), "tests.levels"
    logger = logging.getLogger(name)
    try:
        response = await broker.await_answer(changed(BROKER_LOGGER, "1", (name, "ERROR")), 1)
        assert response.responses[0].error_code == ErrorCode.NONE
        assert logger.level == logging.ERROR
        assert entry(broker, BROKER_LOGGER, "1", name).value == "ERROR"
        for bad in ((name, "LOUD"), ("tests.nobody", "INFO")):
            response = await broker.await_answer(changed(BROKER_LOGGER, "1", (name, "INFO"), bad), 1)
            assert response.responses[0].error_code == ErrorCode.INVALID_CONFIG
        assert logger.level == logging.ERROR, "all changes hold, or none"
        logger.setLevel(logging.NOTSET)
        await broker.await_answer(changed(BROKER_LOGGER, "1", ("tests", "FATAL")), 1)
        assert entry(broker, BROKER_LOGGER, "1", name).value == "FATAL", "as its package says"
    finally:
        logger.setLevel(logging.NOTSET)
        logging.getLogger("tests").setLevel(logging.NOTSET)


def test_broker_id_and_log_dirs_are_described_under_kafkas_names(tmp_path: Path) -> None:
    broker = broker_with(tmp_path, settings={"log.dir": "/data"})
    assert entry(broker, BROKER, "1", "broker.id").value == "1"
    assert entry(broker, BROKER, "1", "log.dirs").value == "/data"


# ListConfigResources.


@pytest.mark.parametrize(
    ("types", "expected"),
    [
        ([], [(TOPIC, "s"), (TOPIC, "t"), (BROKER, "1"), (BROKER, "3"), (BROKER_LOGGER, "1"), (BROKER_LOGGER, "3")]),
        ([TOPIC], [(TOPIC, "s"), (TOPIC, "t")]),
        ([BROKER, 16, 32], [(BROKER, "1"), (BROKER, "3")]),
        ([BROKER_LOGGER], [(BROKER_LOGGER, "1"), (BROKER_LOGGER, "3")]),
    ],
)
def test_describable_resources_are_listed(tmp_path: Path, types: list[int], expected: list[tuple[int, str]]) -> None:
    """KIP-1142. The listed brokers are the same as in a Metadata response."""
    brokers = [broker_image(1), broker_image(2, fenced=True), broker_image(3)]
    topics = {"t": [partition_image()], "s": [partition_image()]}
    broker = Broker(tmp_path, cluster_image(topics, brokers=brokers))
    response = broker.ask(ListConfigResourcesRequest(resource_types=types), 1)
    assert response.error_code == ErrorCode.NONE
    assert [(item.resource_type, item.resource_name) for item in response.config_resources] == expected


def test_version_0_lists_only_client_metrics(tmp_path: Path) -> None:
    """KIP-1000."""
    response = broker_with(tmp_path).ask(ListConfigResourcesRequest(), 0)
    assert (response.error_code, list(response.config_resources)) == (ErrorCode.NONE, [])


def test_listing_an_unknown_resource_type_is_rejected(tmp_path: Path) -> None:
    response = broker_with(tmp_path).ask(ListConfigResourcesRequest(resource_types=[TOPIC, 99]), 1)
    assert (response.error_code, list(response.config_resources)) == (ErrorCode.UNSUPPORTED_VERSION, [])


def test_an_unsupported_operation_on_a_logger_is_reported_before_an_unknown_logger():
    changes = [("unknown", ConfigOperation.SET, "INFO"), ("root", ConfigOperation.APPEND, "INFO")]
    with pytest.raises(KafkaError) as raised:
        broker_loggers.alter(changes, validate_only=True)
    assert raised.value.code is ErrorCode.INVALID_REQUEST


def test_the_keys_of_a_listener_are_described_without_their_secrets(tmp_path):
    store, login = "listener.name.out.ssl.keystore.location", "listener.name.out.plain.sasl.jaas.config"
    broker = Broker(tmp_path, settings={store: "/out.pem", login: "secret"})
    configs = described(broker, BROKER, str(BROKER_ID), [store, login]).configs
    assert {each.name: each.value for each in configs} == {store: "/out.pem", login: None}


def test_the_internal_segment_size_applies_and_is_described_where_it_is_set(tmp_path):
    own = {"internal.segment.bytes": "200", "segment.bytes": "5000"}
    image = replace(cluster_image({"t": [partition_image()]}), configs={(TOPIC, "t"): own})
    assert TopicConfigs(BrokerProperties.of({}), BROKER_ID).log_config(image, "t").segment_bytes == 200
    assert own.items() <= {(each.name, each.value) for each in described(Broker(tmp_path, image), TOPIC, "t").configs}


@on_loop
async def test_a_missing_group_name_is_reported_before_an_invalid_value(tmp_path):
    config = IncrementalAlterableConfig(name="consumer.session.timeout.ms", value="1")
    request = IncrementalAlterConfigsRequest(
        resources=[IncrementalAlterConfigsResource(resource_type=GROUP, configs=[config])]
    )
    assert (await Broker(tmp_path).await_answer(request, 1)).responses[0].error_code == ErrorCode.INVALID_REQUEST
