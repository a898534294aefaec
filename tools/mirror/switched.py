"""Notices that a switched topic lacks records of its source, or still has those of a rehearsal."""

from client.offsets import EARLIEST, LATEST
from cluster.ids import TopicPartition, Uuid
from cluster.metadata.image import MetadataImage
from cluster.records.batch import parse_header
from tools.copying.calls import BackupAdmin
from tools.copying.fetched_batches import whole_batches
from tools.copying.progress import work_through
from tools.mirror.errors import at_source
from tools.mirror.ledger import LEDGER_TOPIC, Item, Kind, Ledger
from tools.mirror.partition import is_same_batch
from tools.mirror.topics import TopicPlan, describe_renewal


class SwitchedTopics:
    def __init__(self, source: BackupAdmin, destination: BackupAdmin, ledger: Ledger) -> None:
        self._source = source
        self._destination = destination
        self._ledger = ledger
        #: The partitions of the last plan that were switched by force.
        self.forced: set[TopicPartition] = set()
        #: The source's end offset of each partition of a mirrored topic when the last batches were found equal.
        self._compared: dict[tuple[Uuid, int], int] = {}

    async def find_problems(self, plan: TopicPlan, destination: MetadataImage) -> dict[str, str]:
        """Return a sentence for each topic that differs. Raises BackupError and KafkaError."""
        problems: dict[str, str] = {}
        switched_ends = plan.switched_ends
        with at_source():
            ends = await self._source.offsets_at(switched_ends, LATEST)

        async def check(key: TopicPartition) -> None:
            (topic, copy, _), end_offset = plan.switched[key.topic], ends[key].offset
            place = (copy.topic_id, key.partition)
            if end_offset <= switched_ends[key] and (
                end_offset == self._compared.get(place, 0)
                or await self._is_same_at(key, topic.topic_id, copy.topic_id, end_offset - 1)
            ):
                self._compared[place] = end_offset
            else:
                problems[key.topic] = (
                    f"{key.topic} was switched, but the source has records that the destination lacks -> after a "
                    f"rehearsal, {describe_renewal(key.topic)} once the producers have moved and sent those records "
                    "again"
                )

        await work_through(ends, check)
        return await self._find_trial_records(plan, destination) | problems

    async def _find_trial_records(self, plan: TopicPlan, destination: MetadataImage) -> dict[str, str]:
        """Nothing tells a rehearsal from a failover, so the operator must decide about the records written since."""
        # A dry run must not create the ledger.
        written = await self._ledger.read() if plan.switched and destination.topic(LEDGER_TOPIC) else {}
        names = {name for name, each in plan.switched.items() if Item(Kind.FORCED, each.copy.topic_id.hex()) in written}
        switched_ends = {
            TopicPartition(name, number): end_offset
            for name in names
            for number, end_offset in enumerate(plan.switched[name].end_offsets)
        }
        self.forced = set(switched_ends)
        return {
            key.topic: f"{key.topic} was switched with --force, and has records that the source lacks -> after a "
            f"rehearsal, {describe_renewal(key.topic)}"
            for key, end in (await self._destination.offsets_at(switched_ends, LATEST)).items()
            if end.offset > switched_ends[key]
        }

    async def _is_same_at(self, key: TopicPartition, source_id: Uuid, copy_id: Uuid, offset: int) -> bool:
        """A forced switch may have put an abort marker where the source has a record or a commit marker."""
        copied = await _batch_at(self._destination, key, copy_id, offset)
        with at_source():
            original = await _batch_at(self._source, key, source_id, offset)
        return not copied or not original or is_same_batch(copied, original)


async def _batch_at(admin: BackupAdmin, key: TopicPartition, topic_id: Uuid, offset: int) -> bytes:
    """Return no bytes if retention or compaction has removed the batch."""
    if offset < (await admin.offsets_at([key], EARLIEST))[key].offset:
        return b""
    batch = whole_batches(key, await admin.fetch_batches(key, topic_id, offset, -1, max_bytes=1))
    return bytes(batch) if batch and parse_header(batch).base_offset <= offset else b""
