"""DescribeConfigs (32), AlterConfigs (33), IncrementalAlterConfigs (44), ListConfigResources (74).

The resources are topics, brokers, groups (KIP-848), the loggers of this process (KIP-412), and client metrics
subscriptions (KIP-714). Subscriptions are stored and shown, but no metrics are collected.

DescribeConfigs, versions 0-4. Version 1 adds sources and synonyms (KIP-226), version 3 types and documentation
(KIP-569). A null or empty list of keys means all keys. A broker describes only itself, or with the name "" the defaults
of all brokers. Kafka has dropped version 0, but sarama sends it up to release 1.40.

AlterConfigs, versions 0-2, replaces all configs of a resource. IncrementalAlterConfigs, versions 0-1, changes single
keys (KIP-339). Both are forwarded to the controller, and are atomic for each resource.

ListConfigResources, versions 0-1, lists the resources that can have configs. Version 0 lists only client metrics
subscriptions (KIP-1000); version 1 the requested types, or all (KIP-1142).
"""

import logging
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from itertools import repeat
from typing import Final

from broker.api.admin import broker_loggers
from broker.api.admin.config_entries import ConfigEntries, ConfigEntry, ConfigSource
from broker.api.admin.resource_checks import check_values
from broker.api.admin.state_topics import CLEANUP_POLICY, check_cleanup_policy
from broker.api.admin.store_renewals import StoreReader, renewal_keys
from broker.metadata.cluster_view import live_brokers
from broker.metadata.commands import TIMEOUT_MS_MIN, Controller, submit_and_wait
from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext
from broker.requests.turns import in_turns
from cluster.config.properties import BrokerProperties
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.cluster_state import is_state_key, without_state
from cluster.metadata.commands import (
    ConfigChange,
    ConfigChanges,
    ConfigOperation,
    ConfigReplacement,
    ConfigValue,
    IncrementalAlterConfigs,
    ReplaceConfigs,
)
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import ResourceType
from cluster.metadata.results import CommandFailed, ConfigsAltered
from cluster.metadata.topic_names import is_legal_name
from cluster.tasks.steps import Steps, collect
from cluster.wire.messages.configs import (
    ALTER_CONFIGS,
    DESCRIBE_CONFIGS,
    INCREMENTAL_ALTER_CONFIGS,
    LIST_CONFIG_RESOURCES,
    AlterConfigsRequest,
    AlterConfigsResource,
    AlterConfigsResourceResponse,
    AlterConfigsResponse,
    ConfigResource,
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResourceResult,
    DescribeConfigsResponse,
    DescribeConfigsResult,
    DescribeConfigsSynonym,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResource,
    IncrementalAlterConfigsResponse,
    ListConfigResourcesRequest,
    ListConfigResourcesResponse,
)

log = logging.getLogger(__name__)

#: The alter requests have no timeout field.
ALTER_TIMEOUT_MS: Final = 30_000
assert ALTER_TIMEOUT_MS >= TIMEOUT_MS_MIN

#: The resource type of loggers. They are local to this process, not part of the metadata.
BROKER_LOGGER: Final = 8
_ALTERABLE: Final = frozenset(ResourceType)
_LISTABLE: Final = frozenset((*ResourceType, BROKER_LOGGER))
#: Resource types that are listed only if they have configs.
_LISTED_WHEN_SET: Final = (ResourceType.GROUP, ResourceType.CLIENT_METRICS)
_SET_OR_DELETE: Final = (ConfigOperation.SET, ConfigOperation.DELETE)

#: The results that this broker decides without the controller, by resource type and name.
LocalResults = dict[tuple[int, str], tuple[ErrorCode, str]]
_FIRST_VERSION_WITH_TYPES: Final = 1


class ConfigsApi:
    def __init__(
        self,
        *,
        broker_id: int,
        controller: Controller,
        entries: ConfigEntries,
        properties: BrokerProperties,
        read_stores: StoreReader | None = None,
    ) -> None:
        """`read_stores` loads renewed certificates. Without it, renewals are rejected like other listener changes."""
        self._read_stores = read_stores
        self._broker_id = broker_id
        self._controller = controller
        self._entries = entries
        self._properties = properties

    @serves(DESCRIBE_CONFIGS, "0-4")
    def describe_configs(self, request: DescribeConfigsRequest, context: RequestContext) -> DescribeConfigsResponse:
        # Topics share most entries, so each entry is converted once. It is kept, so that its id is not reused.
        converted: dict[int, tuple[ConfigEntry, DescribeConfigsResourceResult]] = {}
        synonyms, documentation = request.include_synonyms, request.include_documentation

        def convert(entry: ConfigEntry) -> DescribeConfigsResourceResult:
            if id(entry) not in converted:
                converted[id(entry)] = entry, _describe_entry(entry, synonyms=synonyms, documentation=documentation)
            return converted[id(entry)][1]

        return DescribeConfigsResponse(results=[self._describe(resource, convert) for resource in request.resources])

    def _describe(
        self, resource: DescribeConfigsResource, convert: Callable[[ConfigEntry], DescribeConfigsResourceResult]
    ) -> DescribeConfigsResult:
        result = DescribeConfigsResult(resource_type=resource.resource_type, resource_name=resource.resource_name)
        keys = frozenset(resource.configuration_keys or ())
        try:
            entries = self._entries_of(resource, keys)
        except KafkaError as error:
            result.error_code = error.code
            result.error_message = error.message
            return result
        result.configs = [convert(entry) for entry in entries if not keys or entry.key.name in keys]
        return result

    def _entries_of(self, resource: DescribeConfigsResource, keys: Collection[str]) -> Iterable[ConfigEntry]:
        """Return the entries of one resource, which include those of `keys`. Raises KafkaError."""
        image, name = self._controller.image, resource.resource_name
        _check_name(resource.resource_type, name)
        match resource.resource_type:
            case ResourceType.TOPIC:
                if not is_legal_name(name):
                    raise KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, "the topic name is invalid")
                if name not in image.topic_ids:
                    raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"topic {name} does not exist")
                return self._entries.of_topic(image, name, keys)
            case ResourceType.BROKER if name == "":
                return self._entries.of_all_brokers(image, keys)
            case ResourceType.BROKER if name == str(self._broker_id):
                return self._entries.of_broker(image)
            case ResourceType.BROKER:
                raise KafkaError(
                    ErrorCode.INVALID_REQUEST,
                    f"this is broker {self._broker_id}: send the request to the named broker, or use ''",
                )
            case ResourceType.GROUP:
                return self._entries.of_group(image, name)
            case ResourceType.CLIENT_METRICS:
                return self._entries.of_client_metrics(image, name)
            case other if other == BROKER_LOGGER:
                self._check_is_this_broker(name)
                return self._entries.of_loggers()
            case other:
                raise KafkaError(ErrorCode.INVALID_REQUEST, f"resource type {other} is not supported")

    def _check_is_this_broker(self, broker_id: str) -> None:
        if broker_id != str(self._broker_id):
            raise KafkaError(
                ErrorCode.INVALID_REQUEST, f"this is broker {self._broker_id}: send the request to the named broker"
            )

    @serves(ALTER_CONFIGS, "0-2")
    async def alter_configs(self, request: AlterConfigsRequest, context: RequestContext) -> AlterConfigsResponse:
        renewal_errors = await self._extract_renewals(request.resources)
        local_results = self._validate(
            (item, dict.fromkeys(self._stored(item)) | {config.name: config.value for config in item.configs})
            for item in request.resources
        )
        local_results |= renewal_errors
        command = ReplaceConfigs(
            resources=tuple(
                ConfigReplacement(
                    resource_type=ResourceType(item.resource_type),
                    resource_name=item.resource_name,
                    configs=tuple(ConfigValue(key=config.name, value=config.value) for config in item.configs),
                )
                for item in request.resources
                if item.resource_type in _ALTERABLE and _resource_key(item) not in local_results
            ),
            validate_only=request.validate_only,
        )
        result = await self._alter(self._sparing_state(command))
        return AlterConfigsResponse(responses=_alter_responses(request.resources, result, local_results))

    @serves(INCREMENTAL_ALTER_CONFIGS, "0-1")
    async def incremental_alter_configs(
        self, request: IncrementalAlterConfigsRequest, context: RequestContext
    ) -> IncrementalAlterConfigsResponse:
        renewal_errors = await self._extract_renewals(request.resources)
        local_results = self._validate(
            (
                item,
                {
                    config.name: config.value if config.config_operation == ConfigOperation.SET else None
                    for config in item.configs
                    if config.config_operation in _SET_OR_DELETE
                },
            )
            for item in request.resources
        )
        local_results |= renewal_errors
        loggers = [item for item in request.resources if item.resource_type == BROKER_LOGGER]
        for item in loggers:
            local_results[_resource_key(item)] = self._alter_loggers(item, validate_only=request.validate_only)
        valid = [
            item
            for item in request.resources
            if item.resource_type in _ALTERABLE and _operations_known(item) and _resource_key(item) not in local_results
        ]
        command = IncrementalAlterConfigs(
            resources=tuple(
                ConfigChanges(
                    resource_type=ResourceType(item.resource_type),
                    resource_name=item.resource_name,
                    changes=tuple(
                        ConfigChange(
                            key=config.name,
                            operation=ConfigOperation(config.config_operation),
                            value=None if config.config_operation == ConfigOperation.DELETE else config.value,
                        )
                        for config in item.configs
                    ),
                )
                for item in valid
            ),
            validate_only=request.validate_only,
        )
        result = await self._alter(command)
        return IncrementalAlterConfigsResponse(responses=_alter_responses(request.resources, result, local_results))

    async def _alter(self, command: IncrementalAlterConfigs | ReplaceConfigs) -> ConfigsAltered | CommandFailed:
        if not command.resources:
            return ConfigsAltered(resources=())
        return await submit_and_wait(self._controller, command, ALTER_TIMEOUT_MS)

    def _sparing_state(self, command: ReplaceConfigs) -> IncrementalAlterConfigs | ReplaceConfigs:
        """Clients do not see the keys that hold state, and a broker may add to those keys at any moment."""
        configs = self._controller.image.configs
        stored = [configs.get((each.resource_type, each.resource_name), {}) for each in command.resources]
        if not any(is_state_key(key) for values in stored for key in values):
            return command
        resources = []
        for item, values in zip(command.resources, stored, strict=True):
            omitted = sorted(without_state(values).keys() - {each.key for each in item.configs})
            changes = (
                *(ConfigChange(key=each.key, operation=ConfigOperation.SET, value=each.value) for each in item.configs),
                *(ConfigChange(key=key, operation=ConfigOperation.DELETE) for key in omitted),
            )
            resources.append(
                ConfigChanges(resource_type=item.resource_type, resource_name=item.resource_name, changes=changes)
            )
        return IncrementalAlterConfigs(resources=tuple(resources), validate_only=command.validate_only)

    def _stored(self, item: AlterConfigsResource | IncrementalAlterConfigsResource) -> Mapping[str, str]:
        if item.resource_type not in _ALTERABLE:
            return {}
        return self._controller.image.configs.get((ResourceType(item.resource_type), item.resource_name), {})

    def _validate(
        self, changes: Iterable[tuple[AlterConfigsResource | IncrementalAlterConfigsResource, dict[str, str | None]]]
    ) -> "LocalResults":
        """Return the errors for the resources whose new values this broker rejects."""
        local_results: LocalResults = {}
        for item, values in changes:
            try:
                _check_name(item.resource_type, item.resource_name)
                check_values(self._properties, item.resource_type, self._stored(item), values)
                if item.resource_type == ResourceType.TOPIC:
                    _check_cleanup_policy(item, values)
                    self._entries.check_topic(self._controller.image, self._stored(item), values)
            except KafkaError as error:
                local_results[_resource_key(item)] = (error.code, error.message)
        return local_results

    async def _extract_renewals(
        self, resources: Iterable[AlterConfigsResource | IncrementalAlterConfigsResource]
    ) -> "LocalResults":
        """Remove the keys that announce a certificate renewal. Returns the errors for unusable files."""
        local_results: LocalResults = {}
        for item in resources:
            if self._read_stores is None or _resource_key(item) != (ResourceType.BROKER, str(self._broker_id)):
                continue
            try:
                keys = await renewal_keys(
                    self._properties, {each.name: each.value for each in item.configs}, self._read_stores
                )
            except KafkaError as error:
                local_results[_resource_key(item)] = (error.code, error.message)
            else:
                item.configs = [each for each in item.configs if each.name not in keys]  # type: ignore[assignment]
        return local_results

    def _alter_loggers(self, item: IncrementalAlterConfigsResource, *, validate_only: bool) -> tuple[ErrorCode, str]:
        changes = [(config.name, config.config_operation, config.value) for config in item.configs]
        try:
            self._check_is_this_broker(item.resource_name)
            broker_loggers.alter(changes, validate_only=validate_only)
        except KafkaError as error:
            return error.code, error.message
        if changes and not validate_only:
            log.warning("a client changed the levels of loggers: %s", {name: level for name, _, level in changes})
        return ErrorCode.NONE, ""

    @serves(LIST_CONFIG_RESOURCES, "0-1")
    def list_config_resources(
        self, request: ListConfigResourcesRequest, context: RequestContext
    ) -> HandlerResult[ListConfigResourcesResponse]:
        if not _LISTABLE.issuperset(request.resource_types):
            return ListConfigResourcesResponse(error_code=ErrorCode.UNSUPPORTED_VERSION)
        types: Collection[int] = (ResourceType.CLIENT_METRICS,)
        if context.api_version >= _FIRST_VERSION_WITH_TYPES:
            types = request.resource_types or _LISTABLE
        return in_turns(_list_resources(self._controller.image, frozenset(types), context.listener))


def _check_name(kind: int, name: str) -> None:
    if not name and kind in (ResourceType.GROUP, ResourceType.CLIENT_METRICS):
        raise KafkaError(ErrorCode.INVALID_REQUEST, "the name of the resource must not be empty")


def _check_cleanup_policy(
    item: AlterConfigsResource | IncrementalAlterConfigsResource, values: Mapping[str, str | None]
) -> None:
    if CLEANUP_POLICY in values:
        check_cleanup_policy(item.resource_name, values[CLEANUP_POLICY])
    if isinstance(item, IncrementalAlterConfigsResource):
        for each in item.configs:
            if (each.name, each.config_operation) == (CLEANUP_POLICY, ConfigOperation.APPEND):
                check_cleanup_policy(item.resource_name, each.value)


def _list_resources(image: MetadataImage, types: Collection[int], listener: str) -> Steps[ListConfigResourcesResponse]:
    resources = yield from collect(
        (int(kind), name) if kind in _LISTED_WHEN_SET else None for kind, name in image.configs
    )
    resources += zip(repeat(int(ResourceType.TOPIC)), image.topic_ids)
    for broker in live_brokers(image, listener):
        resources += ((kind, str(broker.node_id)) for kind in (int(ResourceType.BROKER), BROKER_LOGGER))
    listed = yield from collect(
        ConfigResource(resource_name=name, resource_type=kind) if kind in types else None
        for kind, name in sorted(resources)
    )
    return ListConfigResourcesResponse(config_resources=listed)


def _describe_entry(entry: ConfigEntry, *, synonyms: bool, documentation: bool) -> DescribeConfigsResourceResult:
    result = DescribeConfigsResourceResult(
        name=entry.key.name,
        value=entry.value,
        read_only=entry.read_only,
        is_default=entry.source is ConfigSource.DEFAULT,
        config_source=entry.source,
        is_sensitive=entry.is_sensitive,
        config_type=entry.key.type,
        documentation=entry.key.doc if documentation else None,
    )
    if synonyms:
        result.synonyms = [
            DescribeConfigsSynonym(name=synonym.name, value=synonym.value, source=synonym.source)
            for synonym in entry.synonyms
            if synonym.value is not None or entry.is_sensitive
        ]
    return result


def _operations_known(resource: IncrementalAlterConfigsResource) -> bool:
    operations = frozenset(ConfigOperation)
    return all(config.config_operation in operations for config in resource.configs)


def _resource_key(resource: AlterConfigsResource | IncrementalAlterConfigsResource) -> tuple[int, str]:
    return resource.resource_type, resource.resource_name


def _alter_responses(
    resources: Sequence[AlterConfigsResource | IncrementalAlterConfigsResource],
    result: ConfigsAltered | CommandFailed,
    local_results: "LocalResults",
) -> list[AlterConfigsResourceResponse]:
    """Return one result for each resource, in request order. A resource without any result is invalid."""
    results = {}
    if isinstance(result, ConfigsAltered):
        results = {
            (item.resource_type, item.resource_name): (item.error_code, item.error_message) for item in result.resources
        }
        missing = (ErrorCode.INVALID_REQUEST, "unknown resource type or config operation")
    else:
        missing = (result.error_code, result.message)
    responses = []
    for item in resources:
        kind = item.resource_type
        outcome = local_results.get(_resource_key(item))
        if outcome is None and kind in _ALTERABLE:
            outcome = results.get((ResourceType(kind), item.resource_name))
        code, message = outcome or missing
        responses.append(
            AlterConfigsResourceResponse(
                error_code=code, error_message=message or None, resource_type=kind, resource_name=item.resource_name
            )
        )
    return responses
