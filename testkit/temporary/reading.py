"""Reads whole topics for the assertions of a test."""

from collections.abc import Iterator, Mapping

from client import ConsumerRecord, TopicPartition, sync
from cluster.host.steady_clock import steady_s


def committed_records(
    config: Mapping[str, str], ends: dict[TopicPartition, int], count: int, timeout_s: float
) -> Iterator[ConsumerRecord]:
    """Yield the records below `ends`, and later ones until there are `count`. Raises TimeoutError and KafkaError.

    The timeout starts again with each record below `ends`, so a large topic does not cause it.
    """
    with sync.Consumer(config, auto_offset_reset="earliest", isolation_level="read_committed") as consumer:
        consumer.assign(list(ends))
        deadline, seen = steady_s() + timeout_s, 0
        while (ends := {key: end for key, end in ends.items() if consumer.position(key) < end}) or seen < count:
            if steady_s() > deadline:
                unread = f"{', '.join(map(str, ends))} cannot be read to the end; a transaction may be open"
                raise TimeoutError(
                    f"after {timeout_s:g} s, {unread if ends else f'{seen} of {count} records are there'}"
                )
            records = consumer.poll(50)
            yield from records
            seen += len(records)
            if any(each.offset < ends.get(TopicPartition(*each[:2]), 0) for each in records):
                deadline = steady_s() + timeout_s
