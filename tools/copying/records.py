"""Reads the committed records of one partition, for the few logs whose content a copy has to understand."""

from collections.abc import AsyncIterator

from client.offsets import EARLIEST
from cluster.ids import TopicPartition, Uuid
from cluster.records.batch import BatchHeader
from cluster.records.record import ControlType, Record, decode_records, parse_end_txn_marker
from cluster.seams import Buffer
from tools.copying.calls import BackupAdmin
from tools.copying.fetched_batches import checked_batches, whole_batches


class CommittedRecords:
    """Decodes the batches of one log, in their order. No I/O."""

    def __init__(self) -> None:
        #: The records of each producer's open transaction.
        self._open: dict[int, list[Record]] = {}

    def add(self, batches: Buffer, header: BatchHeader, position: int) -> list[Record]:
        """Return the records that this batch commits: those of a transaction come at its marker."""
        records = list(decode_records(batches, header, position)) if header.record_count else []
        if header.is_control:
            marker = parse_end_txn_marker(records)
            ended = [] if marker is None else self._open.pop(header.producer_id, [])
            return ended if marker is not None and marker.control_type is ControlType.COMMIT else []
        if header.is_transactional:
            self._open.setdefault(header.producer_id, []).extend(records)
            return []
        return records


class RecordReader:
    """Each call goes on from the end of the last call to the end of the log, and raises BackupError and KafkaError."""

    def __init__(self, admin: BackupAdmin, key: TopicPartition, topic_id: Uuid) -> None:
        self._admin = admin
        self._key = key
        self.topic_id = topic_id
        self._position: int | None = None
        self._committed = CommittedRecords()

    async def read(self) -> AsyncIterator[Record]:
        async for batch in self.batches():
            for record in self._committed.add(*batch):
                yield record

    async def batches(self) -> AsyncIterator[tuple[Buffer, BatchHeader, int]]:
        """Yield a buffer for each batch, with the batch's header and position."""
        key = self._key
        if self._position is None:
            self._position = (await self._admin.offsets_at([key], EARLIEST))[key].offset
        while True:
            data = await self._admin.fetch_batches(key, self.topic_id, self._position, -1)
            batches, at = whole_batches(key, data), 0
            for header, _ in checked_batches(key, batches, self._position, 2**63, may_begin_earlier=True):
                yield batches, header, at
                at, self._position = at + header.size, header.next_offset
            if not batches or self._position >= data.high_watermark:
                return
