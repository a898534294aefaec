"""Refuses a topic whose name differs from another only in case, if the log directory cannot tell them apart.

A partition's directory is named after its topic, and the default file system of macOS ignores case. Differs from Kafka,
which creates such a topic. A broker knows only its own log directory, and checks only the creations that it forwards.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Protocol, TypeVar, cast

from broker.metadata.commands import Controller
from cluster.errors import ErrorCode
from cluster.metadata.commands import CommandOf, CreateTopics
from cluster.metadata.image import MetadataImage
from cluster.metadata.results import CreatedTopic, TopicsCreated
from cluster.metadata.topic_names import INTERNAL_TOPICS

ResultT = TypeVar("ResultT")


class Directory(Protocol):
    def exists(self, path: str) -> bool: ...


def ignores_case(log_dir: Directory) -> bool:
    """Return whether a file that every log directory has is also found under its name in capitals."""
    return log_dir.exists("META.PROPERTIES")


class CaseCheckingController:
    """A `Controller` that takes the colliding topics out of each CreateTopics command."""

    def __init__(self, controller: Controller) -> None:
        self._controller = controller
        self._indexed: Mapping[str, Any] | None = None
        #: The names of existing topics, and of those being created, by their lower case.
        self._existing: dict[str, str] = {}
        self._in_flight: dict[str, str] = {}

    @property
    def image(self) -> MetadataImage:
        return self._controller.image

    @property
    def broker_epoch(self) -> int:
        return self._controller.broker_epoch

    async def submit(self, command: CommandOf[ResultT], timeout_ms: int, *, wait_applied: bool = False) -> ResultT:
        if isinstance(command, CreateTopics):
            return cast(ResultT, await self._create(command, timeout_ms, wait_applied))
        return await self._controller.submit(command, timeout_ms, wait_applied=wait_applied)

    async def _create(self, command: CreateTopics, timeout_ms: int, wait_applied: bool) -> TopicsCreated:
        names = self.image.topic_ids
        if names is not self._indexed:
            known = [*INTERNAL_TOPICS, *names]
            self._indexed, self._existing = names, dict(zip(map(str.lower, known), known, strict=True))
        claimed: dict[str, str] = {}
        refused: dict[str, CreatedTopic] = {}
        for topic in command.topics:
            name, lower = topic.name, topic.name.lower()
            other = self._existing.get(lower) or self._in_flight.get(lower) or claimed.setdefault(lower, name)
            if other != name and name not in names:
                refused[name] = _collision(name, other)
        allowed = tuple(topic for topic in command.topics if topic.name not in refused)
        if not allowed:
            return TopicsCreated(topics=tuple(refused.values()))
        if command.validate_only:
            claimed = {}
        self._in_flight |= claimed
        try:
            rest = replace(command, topics=allowed)
            result = await self._controller.submit(rest, timeout_ms, wait_applied=wait_applied)
        finally:
            for lower in claimed:
                del self._in_flight[lower]
        return TopicsCreated(topics=(*result.topics, *refused.values()))


def _collision(name: str, other: str) -> CreatedTopic:
    return CreatedTopic(
        name=name,
        error_code=ErrorCode.INVALID_TOPIC_EXCEPTION,
        error_message=f"Topic '{name}' collides with topic '{other}': the file system of the broker's log directory "
        "ignores case. Choose a name that differs in more than case.",
    )
