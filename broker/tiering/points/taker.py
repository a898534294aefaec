"""Decides when the first broker takes a restore point, writes it, and deletes what earlier points alone have used."""

import logging
from collections.abc import Awaitable, Callable
from typing import Final

from broker.log.deletion.objects import InNoPoint, Superseded, delete_objects, sweep
from broker.metadata.cluster_view import Images
from broker.tiering.leader import TieringServices
from broker.tiering.points.attempt import Attempt
from broker.tiering.points.cut import PointFailed
from broker.tiering.points.member import METHOD, PointMember
from cluster.bucket import names, points
from cluster.bucket.points import Point, PointLog
from cluster.ids import TopicIdPartition, broker_name
from cluster.metadata.image import TopicImage
from cluster.metadata.remote_log import COPIED_TOPICS
from cluster.metadata.store_history import GIVEN_UP
from cluster.metadata.topic_names import CONSUMER_OFFSETS
from cluster.seams import Net, StoreError, Unavailable
from cluster.wire.messages.backup import HOLD_MS_MAX

log = logging.getLogger(__name__)

#: The first point of a cluster with groups, and the first snapshot of a topic, wait no longer than this.
FIRST_MS = 60_000
#: The pause after a failed attempt doubles up to the second value.
BACKOFF_MS: Final = (500, 30_000)
#: A late point is a problem after this time of failed attempts, or of waiting for uploads.
FAILING_MS = 60_000
WAITING_MS: Final = 1_200_000


class PointTaker:
    """The task that takes restore points when they are due, on the first broker only.

    `save_metadata` returns once the store has the present topics.
    """

    def __init__(
        self,
        *,
        broker_id: int,
        net: Net,
        member: PointMember,
        images: Images,
        save_metadata: Callable[[], Awaitable[None]],
        services: TieringServices,
    ) -> None:
        self._broker_id = broker_id
        self._net = net
        self._member = member
        self._images = images
        self._save_metadata = save_metadata
        self._services = services
        self._bucket = services.bucket
        self._clock = services.clock
        #: The newest point in the store: its number and name, or None until it is read, and its contents.
        self._newest: tuple[int, str] | None = None
        self._point = Point()
        self._refusals = 0
        self._given_up = services.history.given_up
        #: The logs of that point, and those that failed attempts have saved since.
        self._logs: dict[str, PointLog] = {}
        self._new_since_ms: int | None = None
        self._due_since_ms: int | None = None
        self._failure = ""
        #: The time at which garbage is deleted, the objects, and the reason.
        self._garbage: tuple[int, list[str], InNoPoint] | None = None
        self._has_copies = False

    @property
    def _is_replaced(self) -> bool:
        """Whether the newest point is the empty one that a broker writes when it gives up another history."""
        is_empty = self._newest is not None and self._newest[0] > 0 and not self._point.taken_ms
        is_unread = self._given_up != self._services.history.given_up
        return is_unread or (is_empty and bool(self._images.image.cluster_value(GIVEN_UP)))

    @property
    def problem(self) -> str:
        if self._is_replaced:
            return f"no restore point was taken since another history was given up: {self._failure or 'it is due'}"
        late_ms = 0 if self._due_since_ms is None else self._clock.now_ms() - self._due_since_ms
        if late_ms < (FAILING_MS if self._failure else WAITING_MS):
            return ""
        why = self._failure or "it waits for uploads, or for an open transaction"
        return f"the next restore point is late, so a restore would bring older offsets and topic snapshots: {why}"

    async def run(self, interval_ms: int) -> None:
        backoff_ms = 0
        is_logged = False
        while True:
            await self._clock.sleep_ms(max(interval_ms, backoff_ms))
            if not self._services.history.may_write:
                continue
            try:
                given_up = self._services.history.given_up
                await self._work()
                self._given_up = given_up
                backoff_ms = 0
                is_logged = False
                self._failure = ""
                self._due_since_ms = None
            except (PointFailed, StoreError) as error:
                backoff_ms = min(max(2 * backoff_ms, BACKOFF_MS[0]), BACKOFF_MS[1], max(self._period_ms, HOLD_MS_MAX))
                self._failure = str(error)
                self._due_since_ms = self._due_since_ms or self._clock.now_ms()
                if self.problem and not is_logged:
                    is_logged = True
                    log.warning("%s", self.problem)

    @property
    def _period_ms(self) -> int:
        """A little less than the lag, so that the uploads for a point take the place of the regular ones."""
        return self._services.properties.integer("blumfeld.remote.upload.max.lag.ms") * 9 // 10

    @property
    def _patterns(self) -> tuple[str, ...]:
        return tuple(self._services.properties.list(COPIED_TOPICS))

    @property
    def _cluster(self) -> str:
        return names.cluster_directory(self._images.image)

    async def _work(self) -> None:
        if not self._services.watch.is_first():
            self._newest = None
            return
        if self._newest is None or self._is_replaced or self._refusals != self._services.marks.refusals:
            await self._read_newest()
        if self._is_replaced or self._is_due():
            self._due_since_ms = self._due_since_ms or self._clock.now_ms()
            await self._take()
            self._due_since_ms = self._new_since_ms = None
        if self._garbage is not None and not self._bucket.deletion_ban and self._clock.now_ms() >= self._garbage[0]:
            (_, listed, reason), self._garbage = self._garbage, None
            try:
                await self._services.marks.check()
                await sweep(self._bucket, Superseded(self._cluster + names.POINTS, reason.number - 1))
                await delete_objects(self._bucket, listed, reason)
            except StoreError as error:
                log.warning("old restore points and topic snapshots stay until the next point: %s", error)

    def _is_due(self) -> bool:
        image = self._images.image
        point = self._point
        now_ms = self._clock.now_ms()
        topics = list(filter(None, map(image.topic, points.stored_topics(image, self._patterns))))
        has_new = any(map(self._is_new, topics))
        self._new_since_ms = (self._new_since_ms or now_ms) if has_new else None
        # A point uploads segments that are not full, which is worth doing early only for groups and topic snapshots.
        is_urgent = CONSUMER_OFFSETS in image.topic_ids or not all(each.partitions[0].is_tiered for each in topics)
        wait_ms = min(FIRST_MS, self._period_ms) if is_urgent else self._period_ms
        if self._new_since_ms is not None and now_ms - self._new_since_ms >= wait_ms:
            return True
        return (bool(point.logs) or self._has_copies) and abs(self._clock.wall_ms() - point.taken_ms) >= self._period_ms

    def _is_new(self, topic: TopicImage) -> bool:
        """Return whether the topic waits for the cluster's first point, or for the first snapshot of a partition."""
        if topic.partitions[0].is_tiered:
            return not self._point.logs
        last = TopicIdPartition(topic.topic_id, len(topic.partitions) - 1)
        return not self._point.logs.get(points.key_text(last), PointLog()).is_copy

    async def _read_newest(self) -> int:
        refusals = self._services.marks.refusals
        await self._services.marks.check()
        newest = max(await points.list_points(self._bucket, self._cluster), default=(0, ""))
        if newest != self._newest:
            self._point = (await points.read_point(self._bucket, newest[1]) if newest[0] else None) or Point()
            # After the loss of points, their numbers are used again, and new points would count as superseded.
            self._newest = newest
            self._logs = dict(self._point.logs)
            self._garbage = None
        self._refusals = refusals
        return newest[0]

    async def _take(self) -> None:
        number = await self._read_newest() + 1
        unique = self._services.rng.uuid()
        attempt = Attempt(unique.hex(), self._patterns, self._call, self._images, self._clock)
        point = await attempt.cut()
        point = point._replace(logs=await attempt.save(number, self._logs))
        if not await self._services.marks.record(has_copies=any(each.is_copy for each in point.logs.values())):
            raise PointFailed("the controllers have not recorded the store's mark")
        await self._save_metadata()
        sizes = await points.list_copies(self._bucket, self._cluster)
        await self._services.marks.check()
        lost = {key: found[0] for key, each in point.logs.items() if (found := points.missing_pieces(each, sizes))}
        for key, piece in lost.items():
            log.warning("the object %s is missing or truncated, and its partition is copied again", piece.name)
            del self._logs[key]
        if lost:
            raise PointFailed("the store lacks objects of the topic snapshots")
        await self._services.history.take_step()
        name = names.point_name(self._cluster, number, unique)
        await self._bucket.write(name, points.render_point(point))
        self._newest = (number, name)
        self._point = point
        self._logs = dict(point.logs)
        self._has_copies = bool(sizes)
        if self._garbage is None:
            await self._find_garbage(number, name, list(sizes))

    async def _find_garbage(self, number: int, name: str, objects: list[str]) -> None:
        """See `InNoPoint`. A restore beside the running cluster gets log.segment.delete.delay.ms to finish."""
        listed = await points.list_points(self._bucket, self._cluster)
        referenced = set[str]()
        if listed[-1:] != [(number, name)]:
            return
        for each in (each for at, each in listed if at >= number - 1):
            if (point := await points.read_point(self._bucket, each)) is None:
                return
            referenced |= point.piece_names()
        due_ms = self._clock.now_ms() + self._services.properties.integer("log.segment.delete.delay.ms")
        self._garbage = due_ms, objects, InNoPoint(self._cluster + names.COPIES, number, referenced)

    async def _call(self, broker_id: int, request: bytes, timeout_ms: int) -> bytes:
        if broker_id == self._broker_id:
            return await self._member.serve(broker_name(broker_id), request)
        if (broker := self._images.image.brokers.get(broker_id)) is None:
            raise Unavailable(f"broker {broker_id} is not registered")
        return await self._net.call(broker.node_endpoint, METHOD, request, timeout_ms, receiver=broker.name)
