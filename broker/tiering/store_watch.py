"""Checks that this broker can use the store, and finds out which brokers use the same one.

Each broker writes an object with its id and epoch. Without that check, a directory that is not shared would leave the
evicted records on one machine.
"""

import logging
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

from broker.log.deletion.objects import EarlierEpoch, delete_objects
from broker.metadata.commands import Controller
from broker.tiering.marks import StoreMarks
from cluster.bucket import names
from cluster.bucket.bucket import Bucket
from cluster.seams import Clock, StoreError
from cluster.tasks.wakeup import Wakeup

log = logging.getLogger(__name__)

CHECK_MS: Final = 15_000
#: The shortest pause between two checks.
RETRY_MS: Final = 500
#: A first check that takes longer counts as a problem before its timeout, because nothing is uploaded until it ends.
FIRST_CHECK_MS: Final = 5000


class StoreWatch:
    def __init__(
        self, *, broker_id: int, bucket: Bucket, marks: StoreMarks, controller: Controller, clock: Clock
    ) -> None:
        self._broker_id = broker_id
        self._bucket = bucket
        self._marks = marks
        self._controller = controller
        self._clock = clock
        self._listed: set[str] = set()
        self._wakeup = Wakeup()
        #: Why the last check has failed, or empty.
        self._failure = ""
        self._first_check_ms: int | None = None

    @property
    def problem(self) -> str:
        """Why this broker cannot use the store, or empty."""
        if self._failure or self._listed or self._first_check_ms is None:
            return self._failure
        is_overdue = self._clock.now_ms() - self._first_check_ms > FIRST_CHECK_MS
        return "the object store has not responded to the broker's first check yet" if is_overdue else ""

    @property
    def is_usable(self) -> bool:
        return not self.problem and not self.absent([self._broker_id])

    async def run(self) -> None:
        while True:
            if self._broker_id in self._controller.image.brokers:
                await self._check()
            await self._clock.sleep_ms(RETRY_MS)
            if self._listed and not self._failure:
                await self._wakeup.wait_at_most(self._clock, CHECK_MS)
            elif self._failure:
                await self._clock.sleep_ms(3 * RETRY_MS)

    def check_soon(self) -> None:
        self._wakeup.set()

    def absent(self, broker_ids: Iterable[int]) -> list[int]:
        """Return those of the brokers that have not written to this store since they started."""
        absent = [broker_id for broker_id in broker_ids if self._name_of(broker_id) not in self._listed]
        if absent:
            self.check_soon()
        return absent

    def is_first(self) -> bool:
        """Return whether this broker does the work for the whole cluster. For a moment, two brokers may."""
        unfenced = {each.broker_id for each in self._controller.image.brokers.values() if not each.fenced}
        return not self.problem and self._broker_id == min(unfenced.difference(self.absent(unfenced)), default=None)

    def _name_of(self, broker_id: int) -> str:
        broker = self._controller.image.brokers.get(broker_id)
        return f"{broker_id}-{-1 if broker is None else broker.broker_epoch}"

    async def _check(self) -> None:
        bucket, own = self._bucket, self._name_of(self._broker_id)
        directory = names.cluster_directory(self._controller.image) + names.BROKERS
        if self._first_check_ms is None:
            self._first_check_ms = self._clock.now_ms()
        try:
            await self._marks.check(refresh=True)
            listed = await bucket.children(directory)
            if own not in listed:
                await bucket.write(directory + own, b"")
                # Keys that may not delete can still upload. The deletion of garbage reports them.
                with suppress(StoreError):
                    await delete_objects(bucket, [directory + name for name in listed], EarlierEpoch(directory, own))
        except StoreError as error:
            if not self._failure:
                log.error("the object store %s cannot be used: %s", bucket.url, error)
            self._failure = str(error)
            return
        if self._failure or not self._listed:
            log.info("tiered storage uses the object store %s", bucket.url)
        self._listed, self._failure = {*listed, own}, ""
