"""Making topics that clients ask about (auto.create.topics.enable).

Owns the creations that are under way: many clients that ask about the same name cost one command. Never decides counts
or placement. Source: Kafka's auto-creation; the answer waits for a leader, because clients then need not ask twice.
"""

import asyncio
from collections.abc import Iterable, Mapping
from functools import partial
from typing import Final

from broker.metadata.commands import Controller, decided
from cluster.await_shared import await_shared
from cluster.errors import ErrorCode
from cluster.metadata.commands import CreateTopics, NewTopic
from cluster.metadata.results import CommandFailed
from cluster.seams import Spawner
from cluster.single_flight import SharedWork

#: How long a client's question may wait for the topic and its leader.
CREATE_TIMEOUT_MS: Final = 1000
#: Names that are being created at one time; others are unknown until there is room.
CREATIONS_MAX: Final = 1000


class TopicCreator:
    """One per broker."""

    def __init__(self, *, controller: Controller, spawner: Spawner) -> None:
        self._controller = controller
        self._spawner = spawner
        #: By name: what became of each name of the command that it is in.
        self._under_way: dict[str, asyncio.Future[Mapping[str, ErrorCode]]] = {}

    async def create(self, names: Iterable[str]) -> dict[str, ErrorCode]:
        """Make each of `names`; returns why it failed for those that do not exist now."""
        wanted = tuple(dict.fromkeys(names))
        new = tuple(name for name in wanted if name not in self._under_way)[: CREATIONS_MAX - len(self._under_way)]
        if new:
            creation = SharedWork[Mapping[str, ErrorCode]](
                spawner=self._spawner,
                name=f"creation of {len(new)} topics",
                work=partial(self._create, new),
                otherwise=dict.fromkeys(new, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
            )
            self._under_way |= dict.fromkeys(new, creation.begin())
        creations = {name: self._under_way[name] for name in wanted if name in self._under_way}
        codes = {name: (await await_shared(creation))[name] for name, creation in creations.items()}
        return {name: code for name, code in codes.items() if code is not ErrorCode.NONE}

    async def _create(self, names: tuple[str, ...]) -> Mapping[str, ErrorCode]:
        try:
            command = CreateTopics(topics=tuple(NewTopic(name=name) for name in names))
            result = await decided(self._controller, command, CREATE_TIMEOUT_MS)
        finally:
            for name in names:
                del self._under_way[name]
        if isinstance(result, CommandFailed):
            return dict.fromkeys(names, _told(result.error_code))
        codes = dict.fromkeys(names, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        codes.update((topic.name, _told(topic.error_code)) for topic in result.topics)
        return codes


def _told(code: ErrorCode) -> ErrorCode:
    """What a question about a topic hears of its creation's outcome: to come back, unless that is of no use."""
    if code is ErrorCode.TOPIC_ALREADY_EXISTS:
        return ErrorCode.NONE
    return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION if code.retriable else code
