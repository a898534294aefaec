"""A producer for loads of many records, whose results are only counted."""

from collections.abc import Iterable, Iterator

from client.producer.open_batches import append_to_open
from client.producer.producer import Producer
from cluster.records.record import Headers

#: The caller's own number for a record, and its key, value, headers, timestamp and partition.
NumberedRecord = tuple[int, bytes | None, bytes | None, Headers, int | None, int | None]


class BulkProducer(Producer):
    def append_all(
        self, topic: str, records: Iterable[NumberedRecord], default_partition: int | None, last_headers: Headers
    ) -> Iterator[NumberedRecord]:
        """Put records into the open batches, and yield each one that needs `send`, such as the first of a batch.

        The caller must send that record, with the default partition and the last headers, before it takes the next.
        The records between two of these get the same time, so `records` must not wait. Not for transactions.
        """
        writer = self.writer
        assert writer.transactions is None, "only `send` checks that a transaction is open"
        append_keyless, batches, now_ms = writer.intake.append_keyless, writer.plain_batches.get(topic), self._wall_ms()
        update_counters = writer.sender.open_batches.update_counters
        try:
            for record in records:
                _, key, value, headers, timestamp_ms, partition = record
                if batches is not None:
                    fields = key, value, now_ms if timestamp_ms is None else timestamp_ms, headers + last_headers
                    if partition is None:
                        partition = default_partition
                    if (
                        append_keyless(topic, batches, fields, 0)
                        if key is None and partition is None
                        else append_to_open(batches, partition, fields, 0)
                    ) is not None:
                        continue
                update_counters()
                yield record
                batches, now_ms = writer.plain_batches.get(topic), self._wall_ms()
        finally:
            update_counters()
