"""Removes the objects of deleted topics. That can take long, so nothing else waits for it."""

import logging
from typing import Final

from broker.log.deletion.objects import TopicDeleted, sweep
from broker.metadata.cluster_view import Images
from broker.tiering.store_watch import StoreWatch
from cluster.bucket import names
from cluster.bucket.bucket import Bucket
from cluster.metadata.image import MetadataImage
from cluster.seams import Clock, StoreError

log = logging.getLogger(__name__)

#: The search is repeated after this time, for uploads that were under way at the deletion.
PERIOD_MS: Final = 60_000


class DeletedTopics:
    def __init__(self, bucket: Bucket, watch: StoreWatch, images: Images, clock: Clock) -> None:
        self._bucket = bucket
        self._watch = watch
        self._images = images
        self._clock = clock
        self.problem = ""

    async def run(self, interval_ms: int) -> None:
        removed: object = None
        due_ms = 0
        while True:
            await self._clock.sleep_ms(interval_ms)
            image = self._images.image
            if self._bucket.deletion_ban or not (image.removed_topic_ids and self._watch.is_first()):
                self.problem = ""
            elif image.removed_topic_ids is not removed or self._clock.now_ms() >= due_ms:
                try:
                    await self._delete(image)
                    self.problem, removed, due_ms = "", image.removed_topic_ids, self._clock.now_ms() + PERIOD_MS
                except StoreError as error:
                    self._watch.check_soon()
                    had_failed, self.problem = self.problem, f"the objects of deleted topics are not removed: {error}"
                    if not had_failed:
                        log.warning("%s", self.problem)

    async def _delete(self, image: MetadataImage) -> None:
        listed = set(await self._bucket.children(names.cluster_directory(image) + names.TOPICS))
        for topic_id in sorted(each for each in image.removed_topic_ids if names.topic_directory(each) in listed):
            await sweep(self._bucket, TopicDeleted(image, topic_id))
