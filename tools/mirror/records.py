"""Reads the committed records of one partition, for the few logs whose content a mirror has to understand."""

from collections.abc import AsyncIterator

from client.offsets import EARLIEST
from cluster.ids import TopicPartition, Uuid
from cluster.records.record import ControlType, Record, decode_records, parse_end_txn_marker
from tools.backup.calls import BackupAdmin
from tools.backup.fetched_batches import checked_batches, whole_batches


class RecordReader:
    def __init__(self, admin: BackupAdmin, key: TopicPartition, topic_id: Uuid) -> None:
        self._admin = admin
        self._key = key
        self.topic_id = topic_id
        self._position: int | None = None
        #: The records of each producer's open transaction.
        self._open: dict[int, list[Record]] = {}

    async def read(self) -> AsyncIterator[Record]:
        """Yield the records from the end of the last call to the end of the log; those of a transaction at its marker.

        Raises BackupError and KafkaError.
        """
        key = self._key
        if self._position is None:
            self._position = (await self._admin.offsets_at([key], EARLIEST))[key].offset
        while True:
            data = await self._admin.fetch_batches(key, self.topic_id, self._position, -1)
            batches, at = whole_batches(key, data), 0
            for header, _ in checked_batches(key, batches, self._position, 2**63, may_begin_earlier=True):
                records = list(decode_records(batches, header, at)) if header.record_count else []
                if header.is_control:
                    marker = parse_end_txn_marker(records)
                    ended = [] if marker is None else self._open.pop(header.producer_id, [])
                    records = ended if marker is not None and marker.control_type is ControlType.COMMIT else []
                elif header.is_transactional:
                    self._open.setdefault(header.producer_id, []).extend(records)
                    records = []
                for record in records:
                    yield record
                at, self._position = at + header.size, header.next_offset
            if not batches or self._position >= data.high_watermark:
                return
