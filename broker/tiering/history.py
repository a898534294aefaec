"""Finds out whether the store has another history, as after a return to disk snapshots, or beside a copy of the disks.

A broker takes a *step* at its start, and before it writes a point or a new version of a document: the controllers
record a name with the next number, and only then the store gets an object of that name. So a step that is unknown here,
and not older than the recorded ones, was taken by other controllers. A late or repeated PUT is known or older.

A broker that finds such a step writes a *conflict* with its number. No controllers know that name, so both histories
then stop taking steps and deleting, and a restore refuses. Only an operator can make the cluster step beyond it.
"""

import asyncio
import logging
from collections.abc import Mapping
from contextlib import suppress
from typing import Final

from broker.log.deletion.objects import Superseded, sweep
from broker.metadata.commands import Controller, submit_and_wait
from broker.tiering import store_watch
from broker.tiering.commits import TIMEOUT_MS
from broker.tiering.given_up_history import remove_other_history
from broker.tiering.marks import StoreMarks
from cluster.bucket import names
from cluster.bucket.bucket import Bucket
from cluster.metadata.commands import ConfigChange, ConfigChanges, ConfigOperation, IncrementalAlterConfigs
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import ResourceType
from cluster.metadata.store_history import BARRIER_PREFIX, GIVE_UP, GIVEN_UP, OTHER_HISTORY, STEP_PREFIX, recorded_steps
from cluster.seams import Clock, Rng, StoreError

log = logging.getLogger(__name__)

_POLL_MS: Final = 200
_RETRY_MS: Final = 2000
#: Another broker may still be writing one of the last steps, or reading it back.
_STEPS_KEPT: Final = 8
_CONFLICT: Final = (
    f"{OTHER_HISTORY}, because the cluster went back to disk snapshots or a copy of its disks has used the store. No "
    "object is deleted, and a restore refuses -> stop any copy, and see `blumfeld cluster give-up-history --help`"
)
_NOT_COMPARED: Final = "the store's history is not compared with the cluster's yet"


class StoreHistory:
    """Owns `bucket.deletion_ban`. The methods raise StoreError."""

    def __init__(
        self, broker_id: int, bucket: Bucket, marks: StoreMarks, controller: Controller, clock: Clock, rng: Rng
    ) -> None:
        self._broker_id = broker_id
        self._bucket = bucket
        self._marks = marks
        self._controller = controller
        self._clock = clock
        self._rng = rng
        self._lock = asyncio.Lock()
        self._barrier_lock = asyncio.Lock()
        #: The highest number of another history that this process has seen, or -1.
        self._other_number = -1
        #: A recorded step that the store may lack.
        self._unwritten = ""
        #: Whether documents and points may be written. A broker that starts into another history leaves that history's
        #: in place. One that was here first goes on, so that a copy does not end the original's restore points.
        self.may_write = False
        self._failure = ""
        #: None until this broker has the metadata.
        self._given_up_at_start: str | None = None
        bucket.deletion_ban = _NOT_COMPARED

    @property
    def is_other(self) -> bool:
        return self._other_number >= self._own_number

    @property
    def problem(self) -> str:
        return "; ".join(filter(None, (_CONFLICT if self.is_other else "", self._failure)))

    @property
    def given_up(self) -> str:
        """Empty at the start. Changes whenever a history is given up, after which any document may be missing."""
        value = self._controller.image.cluster_value(GIVEN_UP)
        return "" if self._given_up_at_start in (None, value) else value

    @property
    def _own_number(self) -> int:
        return names.highest_number(recorded_steps(self._controller.image))

    @property
    def _directory(self) -> str:
        return names.cluster_directory(self._controller.image) + names.HISTORY

    async def run(self, watch: store_watch.StoreWatch) -> None:
        due_ms = 0
        while True:
            await self._clock.sleep_ms(_RETRY_MS if self._failure else _POLL_MS)
            if not watch.is_usable:
                continue
            if self._given_up_at_start is None:
                self._given_up_at_start = self._controller.image.cluster_value(GIVEN_UP)
            is_asked = bool(self._controller.image.cluster_value(GIVE_UP)) and watch.is_first()
            is_ban_outdated = bool(self._bucket.deletion_ban) and not self.is_other
            if not (is_asked or is_ban_outdated or self._failure or self._clock.now_ms() >= due_ms):
                continue
            try:
                if is_asked:
                    await self._give_up()
                await (self.compare() if self.may_write else self.take_step())
                self._failure, due_ms = "", self._clock.now_ms() + store_watch.CHECK_MS
            except StoreError as error:
                watch.check_soon()
                self._failure = f"the store's history cannot be {'given up' if is_asked else 'compared'}: {error}"

    async def compare(self) -> None:
        await self._marks.check()
        listed = names.steps_among(await self._bucket.children(self._directory))
        if self._unknown_number(listed) > self._other_number:
            # Another broker's step may be newer than this broker's metadata.
            await self.current_image()
            self._note_other(self._unknown_number(listed))
        if not self.is_other:
            self._bucket.deletion_ban = "" if self.may_write else _NOT_COMPARED
        elif (conflict := names.conflict_name(self._other_number)) not in listed:
            await self._bucket.write(self._directory + conflict, b"")

    async def take_step(self) -> None:
        """Compare, and take a step unless the store has another history."""
        async with self._lock:
            await self.compare()
            if self.is_other:
                return
            if self._unwritten not in recorded_steps(self._controller.image):
                self._unwritten = await self._record(self._own_number + 1, {})
            await self._write_step()

    async def report_other(self) -> None:
        """Enter the state for an object that is newer than `current_image`, but came without a step."""
        self._note_other(self._own_number)
        await self.compare()

    async def current_image(self) -> MetadataImage:
        """Return metadata that is newer than this call, as a change shows that this broker has made since."""
        async with self._barrier_lock:
            key, value = f"{BARRIER_PREFIX}{self._broker_id}", self._rng.uuid().hex()
            await self._alter({key: value})
            if self._controller.image.cluster_value(key) != value:
                raise StoreError("the controllers have not confirmed that this broker's metadata is current")
            return self._controller.image

    def _unknown_number(self, listed: list[str]) -> int:
        """Return the highest number of another history in a listing of steps, or -1."""
        numbers = map(names.number_of, set(listed).difference(recorded_steps(self._controller.image)))
        own_number = self._own_number
        return max((each for each in numbers if each is not None and each >= own_number), default=-1)

    def _note_other(self, number: int) -> None:
        was_other, self._other_number = self.is_other, max(number, self._other_number)
        if self.is_other:
            self._bucket.deletion_ban = _CONFLICT
            if not was_other:
                log.error("%s", _CONFLICT)

    async def _record(self, number: int, further: Mapping[str, str | None]) -> str:
        """Have the controllers record a new step in place of the older ones, and return its name."""
        name, steps = names.new_stem(number, self._rng.uuid()), recorded_steps(self._controller.image)
        older = [STEP_PREFIX + each for each in steps if (names.number_of(each) or 0) < number]
        await self._alter({**dict.fromkeys(older), STEP_PREFIX + name: "taken", **further})
        # Another broker may have taken a further step already.
        if name not in recorded_steps(self._controller.image) and self._own_number <= number:
            raise StoreError("the controllers have not yet recorded the marker that this broker writes to the store")
        return name

    async def _alter(self, values: Mapping[str, str | None]) -> None:
        changes = tuple(
            ConfigChange(key=key, operation=ConfigOperation.SET if value else ConfigOperation.DELETE, value=value)
            for key, value in values.items()
        )
        resource = ConfigChanges(resource_type=ResourceType.BROKER, resource_name="", changes=changes)
        await submit_and_wait(self._controller, IncrementalAlterConfigs(resources=(resource,)), TIMEOUT_MS)

    async def _write_step(self) -> None:
        await self._bucket.write(self._directory + self._unwritten, b"")
        number, self._unwritten, self.may_write = names.highest_number([self._unwritten]), "", True
        if not self.is_other:
            self._bucket.deletion_ban = ""
        # Keys that may not delete can still upload. The deletion of garbage reports them.
        with suppress(StoreError):
            await sweep(self._bucket, Superseded(self._directory, number - _STEPS_KEPT))

    async def _give_up(self) -> None:
        async with self._lock:
            await self.compare()
            number, further = max(self._own_number, self._other_number) + 1, dict[str, str | None]({GIVE_UP: None})
            if self.is_other:
                log.warning("an operator gives up the other history of the store %s", self._bucket.url)
                cluster = names.cluster_directory(self._controller.image)
                await remove_other_history(self._bucket, cluster, self.current_image, self._rng)
                # Another broker may have finished first, and the removal has then hit this cluster's new documents.
                further[GIVEN_UP] = self._rng.uuid().hex()
            self._unwritten = await self._record(number, further)
            await self._write_step()
