"""One attempt at a restore point, across all brokers. Methods raise PointFailed.

`hold commits → read the groups → read the ends → release → upload`, as for the cut of a backup. A group's offsets are
read before the ends, so the output for all input below them lies below the ends.
"""

import asyncio
import json
from collections.abc import Awaitable, Callable, Collection, Iterable
from contextlib import suppress
from typing import Any, Final

from broker.metadata.cluster_view import Images
from broker.tiering.points.cut import PointFailed
from broker.tiering.points.member import WAIT_MS
from cluster.bucket.points import Point, PointLog, key_text, logs_from, stored_topics
from cluster.bucket.state import groups_from
from cluster.ids import TopicIdPartition
from cluster.metadata.image import MetadataImage
from cluster.metadata.remote_log import UNFINISHED_RESTORE
from cluster.metadata.topic_names import INTERNAL_TOPICS
from cluster.seams import Clock, Unavailable
from cluster.wire.messages.backup import HOLD_MS_MAX

_TIMEOUT_MS: Final = WAIT_MS + 3000
_POLL_MS: Final = 5

#: Sends a request to a broker, with a timeout. Raises Unavailable.
Call = Callable[[int, bytes, int], Awaitable[bytes]]


class Attempt:
    """One attempt at a restore point, run by the broker that takes the points.

    `cut` reads the groups' offsets and the ends of the logs. `save` then waits until the store has all records below
    those ends. Both raise PointFailed.
    """

    def __init__(self, name: str, patterns: tuple[str, ...], call: Call, images: Images, clock: Clock) -> None:
        self._name = name
        self._patterns = patterns
        self._call = call
        self._images = images
        self._clock = clock
        self._brokers = sorted(each.broker_id for each in images.image.brokers.values() if not each.fenced)
        #: For each broker, the leader epochs of its stored partitions.
        self._led: dict[int, dict[str, int]] = {}

    async def cut(self) -> Point:
        """Return the point without its logs."""
        image = self._images.image
        topics = self._topics(image)
        coordinators = self._by_leader(image, INTERNAL_TOPICS)
        # Commits are not held if a leader is missing, a coordinator is loading, or the groups would take too long.
        self._by_leader(image, topics)
        began_ms = self._clock.now_ms()
        await self._ask_all("groups", lambda broker: (sorted(topics), coordinators[broker]))
        if self._clock.now_ms() - began_ms > HOLD_MS_MAX // 2:
            raise PointFailed(f"reading the offsets of all groups takes more than {HOLD_MS_MAX // 2} ms")
        try:
            async with asyncio.timeout(HOLD_MS_MAX / 1000):
                return await self._cut_during_hold(coordinators)
        except (PointFailed, TimeoutError) as error:
            with suppress(PointFailed):
                await self._ask_all("cancel", lambda _: ())
            raise PointFailed(str(error) or f"the offsets could not be read within {HOLD_MS_MAX} ms") from None

    async def _cut_during_hold(self, coordinators: dict[int, dict[str, int]]) -> Point:
        taken_ms = self._clock.wall_ms()
        await self._ask_all("hold", lambda _: (HOLD_MS_MAX,))
        topics = self._topics(image := self._images.image)
        self._led = self._by_leader(image, topics)
        rows = await self._ask_all("groups", lambda broker: (sorted(topics), coordinators[broker]))
        await self._ask_all("cut", lambda broker: (self._led[broker],))
        # The newest metadata has every partition that has got output, and every leader that has taken some.
        newest_offset = max(await self._ask_all("hold", lambda _: (0,)))
        for _ in range(HOLD_MS_MAX // _POLL_MS):
            if (image := self._images.image).offset >= newest_offset:
                now_led = self._by_leader(image, self._topics(image))
                if (now_led, self._by_leader(image, INTERNAL_TOPICS)) != (self._led, coordinators):
                    break
                return Point(taken_ms, {}, {name: group for each in rows for name, group in groups_from(each).items()})
            await self._clock.sleep_ms(_POLL_MS)
        raise PointFailed("topics or leaders have changed while the offsets were read")

    async def save(self, number: int, logs: dict[str, PointLog]) -> dict[str, PointLog]:
        """Return the logs of the point. `logs` has the topic snapshots to continue, and gets the new ones."""

        async def save_on(broker: int) -> None:
            await self._ask(broker, "save", number, {key: logs[key] for key in self._led[broker] if key in logs})
            while (result := await self._ask(broker, "result")) is None:
                pass
            rows, failure = result
            logs.update(logs_from(rows))
            if failure:
                raise PointFailed(failure)
            if rows.keys() != self._led[broker].keys():
                raise PointFailed(f"broker {broker} has given up the attempt")

        await _all(map(save_on, self._brokers))
        return {key: logs[key] for led in self._led.values() for key in led}

    def _topics(self, image: MetadataImage) -> set[str]:
        """A point in the middle of a restore would pass for a whole state of the cluster."""
        if image.cluster_value(UNFINISHED_RESTORE):
            raise PointFailed(
                "`blumfeld restore` is running, or has not finished. To accept the cluster as it is, run "
                f"`blumfeld cluster config --unset {UNFINISHED_RESTORE}`"
            )
        return stored_topics(image, self._patterns)

    def _by_leader(self, image: MetadataImage, topics: Collection[str]) -> dict[int, dict[str, int]]:
        led: dict[int, dict[str, int]] = {each: {} for each in self._brokers}
        for topic in filter(None, map(image.topic, sorted(topics))):
            for number, state in enumerate(topic.partitions):
                if state.leader not in led:
                    raise PointFailed(f"{topic.name}/{number} has no leader")
                led[state.leader][key_text(TopicIdPartition(topic.topic_id, number))] = state.leader_epoch
        return led

    async def _ask_all(self, step: str, arguments: Callable[[int], tuple[object, ...]]) -> list[Any]:
        return await _all(self._ask(each, step, *arguments(each)) for each in self._brokers)

    async def _ask(self, broker: int, step: str, *arguments: object) -> Any:
        request = json.dumps([step, self._name, *arguments]).encode()
        try:
            response = json.loads(await self._call(broker, request, _TIMEOUT_MS))
        except Unavailable as error:
            raise PointFailed(f"broker {broker} does not respond, or has no object store: {error}") from None
        if "failure" in response:
            raise PointFailed(f"broker {broker}: {response['failure']}")
        return response["result"]


async def _all(calls: Iterable[Awaitable[Any]]) -> list[Any]:
    """A failure lets the other calls end, so that no hold arrives after its release and no finished upload is lost."""

    async def outcome(call: Awaitable[Any]) -> Any:
        try:
            return await call
        except PointFailed as error:
            return error

    results = await asyncio.gather(*map(outcome, calls))
    for each in results:
        if isinstance(each, PointFailed):
            raise each
    return results
