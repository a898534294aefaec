"""Merges the source's replay ledger into that of the destination, which stays writable for the topics in use there."""

from collections.abc import Callable, Sequence
from typing import Final

from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.metadata.image import MetadataImage, TopicImage
from cluster.metadata.mirroring import is_read_only
from cluster.metadata.remote_log import EpochStart
from cluster.metadata.topic_names import REPLAY_LEDGER
from tools.copying.calls import BackupAdmin
from tools.mirror.errors import at_source
from tools.replay_ledger.copy import CopiedTopic, LedgerReader, ReplayCopy, read_epochs
from tools.replay_ledger.entries import LedgerEntries

#: The time until which entries are missing is rounded up to this, so that not every round writes it.
_LOSS_STEP_MS: Final = 60_000


class MirroredReplays:
    def __init__(self, source: BackupAdmin, destination: BackupAdmin, note: Callable[[str], None]) -> None:
        self._source = source
        self._destination = destination
        self._note = note
        self._ledger = LedgerReader(source)
        self._copy = ReplayCopy(destination, self._source_epochs)
        self._image = MetadataImage()

    async def update(self, source: MetadataImage, mirrored: Sequence[tuple[TopicImage, TopicImage]]) -> None:
        """Raises BackupError and KafkaError."""
        if (ledger := source.topic(REPLAY_LEDGER)) is None:
            return
        # A ledger that is itself a mirrored topic takes entries only once it is switched.
        if is_read_only((await self._destination.export_metadata())[1].mirror_state(REPLAY_LEDGER)):
            return
        entries = LedgerEntries()
        self._image, lost_until_ms = source, 0
        try:
            with at_source():
                entries = await self._ledger.read(ledger.topic_id)
        except KafkaError as error:
            if error.code is not ErrorCode.TOPIC_AUTHORIZATION_FAILED:
                raise
            lost_until_ms = (self._source.cluster.clock.wall_ms() // _LOSS_STEP_MS + 1) * _LOSS_STEP_MS
            self._note(
                f"this user may not read {REPLAY_LEDGER} at the source, so a replay of the copied records will need "
                "--in-doubt"
            )
        await self._copy.write(entries, [CopiedTopic(topic, copy.topic_id) for topic, copy in mirrored], lost_until_ms)

    async def _source_epochs(self, key: TopicPartition, offsets: range) -> list[EpochStart]:
        with at_source():
            return await read_epochs(self._source, key, self._image.topic_ids[key.topic], offsets)
