"""Creates topics that clients request metadata for (auto.create.topics.enable).

Concurrent requests for the same name share one controller command. Source: Kafka's auto-creation, except that
the response waits for a leader, which saves clients a retry.
"""

import asyncio
from collections.abc import Iterable, Mapping
from functools import partial
from typing import Final

from broker.metadata.commands import Controller, submit_and_wait
from broker.metadata.topic_defaults import TopicDefaults
from cluster.errors import ErrorCode
from cluster.metadata.commands import CreateTopics
from cluster.metadata.results import CommandFailed
from cluster.seams import Spawner
from cluster.tasks.await_shared import await_shared
from cluster.tasks.single_flight import SingleFlight

#: How long a request may wait for the topic and its leader.
CREATE_TIMEOUT_MS: Final = 1000
#: The number of topics being created at a time. Further names are reported as unknown until there is capacity.
CREATIONS_MAX: Final = 1000


class TopicCreator:
    """Creates missing topics for one broker."""

    def __init__(self, *, controller: Controller, spawner: Spawner, defaults: TopicDefaults) -> None:
        self._defaults = defaults
        self._controller = controller
        self._spawner = spawner
        #: For each name being created, the results of the command that contains it.
        self._in_flight: dict[str, asyncio.Future[Mapping[str, ErrorCode]]] = {}

    async def create(self, names: Iterable[str]) -> dict[str, ErrorCode]:
        """Create the topics in `names`, and return the error code of each one that still does not exist."""
        requested = tuple(dict.fromkeys(names))
        new = tuple(name for name in requested if name not in self._in_flight)[: CREATIONS_MAX - len(self._in_flight)]
        if new:
            creation = SingleFlight[Mapping[str, ErrorCode]](
                spawner=self._spawner,
                name=f"creation of {len(new)} topics",
                work=partial(self._create, new),
                fallback=dict.fromkeys(new, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
            )
            self._in_flight |= dict.fromkeys(new, creation.begin())
        creations = {name: self._in_flight[name] for name in requested if name in self._in_flight}
        codes = {name: (await await_shared(creation))[name] for name, creation in creations.items()}
        return {name: code for name, code in codes.items() if code is not ErrorCode.NONE}

    async def _create(self, names: tuple[str, ...]) -> Mapping[str, ErrorCode]:
        try:
            command = CreateTopics(
                topics=tuple(self._defaults.new_topic(self._controller.image, name) for name in names)
            )
            result = await submit_and_wait(self._controller, command, CREATE_TIMEOUT_MS)
        finally:
            for name in names:
                del self._in_flight[name]
        if isinstance(result, CommandFailed):
            return dict.fromkeys(names, _metadata_error(result.error_code))
        codes = dict.fromkeys(names, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        for topic in result.topics:
            # The further brokers of a listed topic may still be starting, so the client has to retry.
            lacks_brokers = topic.error_code is ErrorCode.INVALID_REPLICATION_FACTOR
            if not (lacks_brokers and self._defaults.is_listed(self._controller.image, topic.name)):
                codes[topic.name] = _metadata_error(topic.error_code)
        return codes


def _metadata_error(code: ErrorCode) -> ErrorCode:
    """Map the result of a creation to the topic's error code in Metadata, which is retriable if a retry can help."""
    if code is ErrorCode.TOPIC_ALREADY_EXISTS:
        return ErrorCode.NONE
    return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION if code.retriable else code
