"""CreateTopics (19), DeleteTopics (20), CreatePartitions (37). Any broker accepts them and forwards them.

CreateTopics, versions 2-7. Version 4 allows -1 for the cluster's defaults (KIP-464), 5 returns the resulting configs
(KIP-525), 6 adds quotas (KIP-599), 7 topic ids (KIP-516). An operator may create an internal topic ahead of time.

DeleteTopics, versions 1-6. Version 5 adds error messages and quotas, 6 deletion by id (KIP-516).

CreatePartitions, versions 0-3. The count is the new total (KIP-195). Version 3 adds quotas.

The response is sent once every live broker has applied the change, so the next request to any broker sees it.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, Final

from broker.api.admin.config_entries import ConfigEntries, ConfigEntry, ConfigSource
from broker.api.admin.state_topics import CLEANUP_POLICY, check_cleanup_policy, why_no_more_partitions
from broker.metadata.commands import Controller, submit_and_wait
from broker.metadata.topic_defaults import SCHEMAS_TOPIC
from broker.quotas.mutation_quota import MESSAGE as QUOTA_EXCEEDED
from broker.quotas.mutation_quota import MutationQuota
from broker.requests.registry import Handle, serves
from broker.requests.responses import RequestContext
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import ZERO_UUID, Uuid
from cluster.metadata.commands import (
    Assignment,
    ConfigValue,
    CreatePartitions,
    CreateTopics,
    DeleteTopics,
    NewPartitions,
    NewTopic,
    TopicReference,
)
from cluster.metadata.request_limits import PARTITIONS_MAX, TOPICS_MAX
from cluster.metadata.results import CommandFailed, CreatedTopic
from cluster.tasks.steps import Steps, collect
from cluster.wire.messages.topics import (
    CREATE_PARTITIONS,
    CREATE_TOPICS,
    DELETE_TOPICS,
    CreatableTopic,
    CreatableTopicConfig,
    CreatableTopicConfigs,
    CreatableTopicResult,
    CreatePartitionsAssignment,
    CreatePartitionsRequest,
    CreatePartitionsResponse,
    CreatePartitionsTopic,
    CreatePartitionsTopicResult,
    CreateTopicsRequest,
    CreateTopicsResponse,
    DeletableTopicResult,
    DeleteTopicsRequest,
    DeleteTopicsResponse,
)
from cluster.wire.schema import Response

_FIRST_CREATE_VERSION_WITH_CONFIGS: Final = 5
_FIRST_CREATE_VERSION_WITH_QUOTAS: Final = 6
_FIRST_DELETE_VERSION_WITH_QUOTAS: Final = 5
_FIRST_PARTITIONS_VERSION_WITH_QUOTAS: Final = 3
_FIRST_DELETE_VERSION_WITH_DISABLED: Final = 3

#: The name and the id of a topic to delete. None and the zero id mean "not given".
TopicNameOrId = tuple[str | None, Uuid]


class TopicsApi:
    """Handles CreateTopics, DeleteTopics and CreatePartitions.

    `deletion_enabled` is delete.topic.enable, `default_partitions` num.partitions. `internal_topics` are those topics
    as the brokers would create them.
    """

    def __init__(
        self,
        *,
        controller: Controller,
        configs: ConfigEntries,
        deletion_enabled: bool,
        default_partitions: int,
        quota: MutationQuota,
        internal_topics: Sequence[NewTopic],
    ) -> None:
        self._internal_topics = {topic.name: topic for topic in (*internal_topics, SCHEMAS_TOPIC)}
        self._default_partitions = default_partitions
        self._quota = quota
        self._controller = controller
        self._configs = configs
        self._deletion_enabled = deletion_enabled
        #: The last entry of each key, and its form in a response. Topics share the entries that they do not override.
        self._converted: dict[str, tuple[ConfigEntry, CreatableTopicConfigs]] = {}

    def refusal(
        self, request: CreateTopicsRequest | CreatePartitionsRequest | DeleteTopicsRequest
    ) -> Steps[Handle | None]:
        """Check the limits of a request that is served in slices, of which the controller sees only one at a time."""
        count = len(request.topics) + (len(request.topic_names) if isinstance(request, DeleteTopicsRequest) else 0)
        if count > TOPICS_MAX:
            return partial(_refuse, f"{count} topics in one request; at most {TOPICS_MAX} are allowed")
        partitions = 0
        if isinstance(request, CreateTopicsRequest):
            partitions = sum((yield from collect(map(self._requested_partitions, request.topics))))
        elif isinstance(request, CreatePartitionsRequest):
            partitions = sum((yield from collect(map(self._added_partitions, request.topics))))
        if partitions > PARTITIONS_MAX:
            excess = f"Excessively large number of partitions per request: {partitions}; {PARTITIONS_MAX} are allowed."
            return partial(_refuse, excess)
        return None

    @serves(CREATE_TOPICS, "2-7")
    async def create_topics(self, request: CreateTopicsRequest, context: RequestContext) -> CreateTopicsResponse:
        for topic in request.topics:
            if topic.name in self._internal_topics:
                self._complete(topic, self._internal_topics[topic.name])
        if request.validate_only:
            return await self._create(request, context)
        strict = context.api_version >= _FIRST_CREATE_VERSION_WITH_QUOTAS
        request.topics, throttled = self._quota.split(
            context, request.topics, self._requested_partitions, strict=strict
        )
        response = await self._create(request, context)
        response.topics = [
            *response.topics,
            *(
                CreatableTopicResult(
                    name=topic.name, error_code=ErrorCode.THROTTLING_QUOTA_EXCEEDED, error_message=QUOTA_EXCEEDED
                )
                for topic in throttled
            ),
        ]
        response.throttle_time_ms = self._quota.throttle_time_ms(context)
        return response

    def _complete(self, topic: CreatableTopic, configured: NewTopic) -> None:
        """Fill in what a request for an internal topic leaves open."""
        # Differs from Kafka, where the defaults of ordinary topics apply, so that retention deletes committed offsets.
        configs = {each.key: each.value for each in configured.configs} | {
            each.name: each.value for each in topic.configs
        }
        topic.configs = [CreatableTopicConfig(name=name, value=value) for name, value in configs.items()]
        if topic.assignments:
            return
        if topic.num_partitions == -1:
            topic.num_partitions = configured.partitions
        if topic.replication_factor == -1 and configured.replication_factor != -1:
            active = sum(broker.active for broker in self._controller.image.brokers.values())
            topic.replication_factor = min(configured.replication_factor, max(active, 1))

    def _requested_partitions(self, topic: CreatableTopic) -> int:
        return topic.num_partitions if topic.num_partitions > 0 else len(topic.assignments) or self._default_partitions

    async def _create(self, request: CreateTopicsRequest, context: RequestContext) -> CreateTopicsResponse:
        created = {topic.name: refusal for topic in request.topics if (refusal := self._config_refusal(topic))}
        requested = [topic for topic in request.topics if topic.name not in created]
        failure: CommandFailed | None = None
        if requested:
            command = CreateTopics(
                topics=tuple(_new_topic(topic) for topic in requested), validate_only=request.validate_only
            )
            result = await submit_and_wait(self._controller, command, request.timeout_ms)
            if isinstance(result, CommandFailed):
                failure = result
            else:
                created |= {topic.name: topic for topic in result.topics}
        with_configs = context.api_version >= _FIRST_CREATE_VERSION_WITH_CONFIGS
        configs = {topic.name: topic.configs if request.validate_only else () for topic in request.topics}
        return CreateTopicsResponse(
            topics=[
                self._creation_result(name, created.get(name), failure, given, with_configs)
                for name, given in configs.items()
            ]
        )

    def _config_refusal(self, topic: CreatableTopic) -> CreatedTopic | None:
        configs = {each.name: each.value for each in topic.configs}
        try:
            check_cleanup_policy(topic.name, configs.get(CLEANUP_POLICY))
            self._configs.check_topic(self._controller.image, {}, configs)
        except KafkaError as error:
            return CreatedTopic(name=topic.name, error_code=error.code, error_message=error.message)
        return None

    def _creation_result(
        self,
        name: str,
        topic: CreatedTopic | None,
        failure: CommandFailed | None,
        given: Sequence[CreatableTopicConfig],
        with_configs: bool,
    ) -> CreatableTopicResult:
        if topic is None:
            assert failure is not None, "the controller returns a result for every topic"
            return CreatableTopicResult(name=name, error_code=failure.error_code, error_message=failure.message)
        if topic.error_code is not ErrorCode.NONE:
            return CreatableTopicResult(
                name=name, error_code=topic.error_code, error_message=topic.error_message or None
            )
        configs: Sequence[CreatableTopicConfigs] = ()
        if with_configs:
            configs = self._effective_configs(name, {config.name: config.value for config in given})
        return CreatableTopicResult(
            name=name,
            topic_id=topic.topic_id,
            num_partitions=topic.partitions,
            replication_factor=topic.replication_factor,
            configs=configs,
        )

    def _effective_configs(self, name: str, given: Mapping[str, str | None]) -> list[CreatableTopicConfigs]:
        """Return a topic's configs. With `validate_only` the topic does not exist, so `given` supplies its
        overrides.
        """
        configs = []
        for entry in self._configs.of_topic(self._controller.image, name):
            key = entry.key.name
            if (value := given.get(key)) is not None:
                configs.append(_created_config(replace(entry, value=value, source=ConfigSource.TOPIC)))
                continue
            if key not in self._converted or self._converted[key][0] is not entry:
                self._converted[key] = entry, _created_config(entry)
            configs.append(self._converted[key][1])
        return configs

    @serves(DELETE_TOPICS, "1-6")
    async def delete_topics(self, request: DeleteTopicsRequest, context: RequestContext) -> DeleteTopicsResponse:
        requested = topics_to_delete(request)
        if not self._deletion_enabled:
            supports_error = context.api_version >= _FIRST_DELETE_VERSION_WITH_DISABLED
            code = ErrorCode.TOPIC_DELETION_DISABLED if supports_error else ErrorCode.INVALID_REQUEST
            return DeleteTopicsResponse(
                responses=_deletion_errors(requested, code, "delete.topic.enable is false on this broker")
            )
        unambiguous, ambiguous = split_ambiguous(requested)
        responses = _deletion_errors(
            ambiguous, ErrorCode.INVALID_REQUEST, "give each topic once, either by name or by id"
        )
        strict = context.api_version >= _FIRST_DELETE_VERSION_WITH_QUOTAS
        admitted, throttled = self._quota.split(context, unambiguous, self._partition_count, strict=strict)
        responses += _deletion_errors(throttled, ErrorCode.THROTTLING_QUOTA_EXCEEDED, QUOTA_EXCEEDED)
        if admitted:
            responses += await self._delete(admitted, request.timeout_ms)
        return DeleteTopicsResponse(responses=responses, throttle_time_ms=self._quota.throttle_time_ms(context))

    def _partition_count(self, reference: TopicNameOrId) -> int:
        name, topic_id = reference
        image = self._controller.image
        topic = image.topics.get(topic_id) if name is None else image.topic(name)
        return 0 if topic is None else len(topic.partitions)

    async def _delete(self, requested: Sequence[TopicNameOrId], timeout_ms: int) -> list[DeletableTopicResult]:
        references = tuple(
            TopicReference(name=name) if name is not None else TopicReference(topic_id=topic_id)
            for name, topic_id in requested
        )
        result = await submit_and_wait(self._controller, DeleteTopics(topics=references), timeout_ms)
        if isinstance(result, CommandFailed):
            return _deletion_errors(requested, result.error_code, result.message)
        return [
            DeletableTopicResult(
                name=topic.name,
                topic_id=topic.topic_id,
                error_code=topic.error_code,
                error_message=topic.error_message or None,
            )
            for topic in result.topics
        ]

    @serves(CREATE_PARTITIONS, "0-3")
    async def create_partitions(
        self, request: CreatePartitionsRequest, context: RequestContext
    ) -> CreatePartitionsResponse:
        refused = {topic.name: reason for topic in request.topics if (reason := why_no_more_partitions(topic.name))}
        request.topics = [topic for topic in request.topics if topic.name not in refused]
        response = await self._add_partitions_within_quota(request, context)
        response.results = [
            *response.results,
            *(
                CreatePartitionsTopicResult(name=name, error_code=ErrorCode.POLICY_VIOLATION, error_message=reason)
                for name, reason in refused.items()
            ),
        ]
        return response

    async def _add_partitions_within_quota(
        self, request: CreatePartitionsRequest, context: RequestContext
    ) -> CreatePartitionsResponse:
        if request.validate_only:
            return await self._add_partitions(request)
        strict = context.api_version >= _FIRST_PARTITIONS_VERSION_WITH_QUOTAS
        request.topics, throttled = self._quota.split(context, request.topics, self._added_partitions, strict=strict)
        response = await self._add_partitions(request)
        response.results = [
            *response.results,
            *(
                CreatePartitionsTopicResult(
                    name=topic.name, error_code=ErrorCode.THROTTLING_QUOTA_EXCEEDED, error_message=QUOTA_EXCEEDED
                )
                for topic in throttled
            ),
        ]
        response.throttle_time_ms = self._quota.throttle_time_ms(context)
        return response

    def _added_partitions(self, topic: CreatePartitionsTopic) -> int:
        return max(topic.count - self._partition_count((topic.name, ZERO_UUID)), 0)

    async def _add_partitions(self, request: CreatePartitionsRequest) -> CreatePartitionsResponse:
        if not request.topics:
            return CreatePartitionsResponse()
        command = CreatePartitions(
            topics=tuple(
                NewPartitions(
                    name=topic.name,
                    count=topic.count,
                    assignments=_assignments(topic.assignments),
                )
                for topic in request.topics
            ),
            validate_only=request.validate_only,
        )
        result = await submit_and_wait(self._controller, command, request.timeout_ms)
        if isinstance(result, CommandFailed):
            return CreatePartitionsResponse(
                results=[
                    CreatePartitionsTopicResult(
                        name=topic.name, error_code=result.error_code, error_message=result.message
                    )
                    for topic in request.topics
                ]
            )
        return CreatePartitionsResponse(
            results=[
                CreatePartitionsTopicResult(
                    name=topic.name, error_code=topic.error_code, error_message=topic.error_message or None
                )
                for topic in result.topics
            ]
        )


def _created_config(entry: ConfigEntry) -> CreatableTopicConfigs:
    return CreatableTopicConfigs(
        name=entry.key.name, value=entry.value, config_source=entry.source, is_sensitive=entry.is_sensitive
    )


def _refuse(message: str, request: Any, _context: RequestContext) -> Response:
    code = ErrorCode.POLICY_VIOLATION
    if isinstance(request, DeleteTopicsRequest):
        return DeleteTopicsResponse(responses=_deletion_errors(topics_to_delete(request), code, message))
    errors: list[Any] = [{"name": topic.name, "error_code": code, "error_message": message} for topic in request.topics]
    if isinstance(request, CreateTopicsRequest):
        return CreateTopicsResponse(topics=[CreatableTopicResult(**error) for error in errors])
    return CreatePartitionsResponse(results=[CreatePartitionsTopicResult(**error) for error in errors])


def topics_to_delete(request: DeleteTopicsRequest) -> list[TopicNameOrId]:
    """Return the topics of either list: `topics` from version 6 on, and `topic_names` before."""
    return [(state.name, state.topic_id) for state in request.topics] or [
        (name, ZERO_UUID) for name in request.topic_names
    ]


def split_ambiguous(requested: Sequence[TopicNameOrId]) -> tuple[list[TopicNameOrId], list[TopicNameOrId]]:
    """Return the topics that are given once, by either name or id, and the others, which are rejected."""
    unambiguous: list[TopicNameOrId] = []
    ambiguous: list[TopicNameOrId] = []
    for (name, topic_id), count in Counter(requested).items():
        is_unambiguous = count == 1 and (name is None) != (topic_id == ZERO_UUID)
        (unambiguous if is_unambiguous else ambiguous).append((name, topic_id))
    return unambiguous, ambiguous


def _assignments(given: Sequence[CreatePartitionsAssignment] | None) -> tuple[tuple[int, ...], ...]:
    """Convert the replica assignments of a request for the controller.

    Null becomes (), which lets the controller choose. An empty list becomes one empty assignment, which it rejects.
    """
    if given is None:
        return ()
    return tuple(tuple(item.broker_ids) for item in given) or ((),)


def _new_topic(topic: CreatableTopic) -> NewTopic:
    return NewTopic(
        name=topic.name,
        partitions=topic.num_partitions,
        replication_factor=topic.replication_factor,
        assignments=tuple(
            Assignment(partition=item.partition_index, replicas=tuple(item.broker_ids)) for item in topic.assignments
        ),
        configs=tuple(ConfigValue(key=config.name, value=config.value) for config in topic.configs),
    )


def _deletion_errors(requested: Sequence[TopicNameOrId], code: ErrorCode, message: str) -> list[DeletableTopicResult]:
    return [
        DeletableTopicResult(name=name, topic_id=topic_id, error_code=code, error_message=message)
        for name, topic_id in requested
    ]
