"""Writes the records of stray logs back into the topics of a running cluster."""

from collections.abc import Collection

from client.admin.admin import Admin
from client.cli.failures import CommandFailed, exit_code_of, format_error
from client.cli.options import Target
from client.cli.terminal import echo
from client.offsets import EARLIEST, LATEST
from client.producer.producer import Producer
from cluster.errors import KafkaError
from cluster.seams import Disk
from node.salvage.recovery import SalvageError, StoredLog, records_of, stored_logs


async def restore_records(target: Target, disk: Disk, topics: Collection[str]) -> None:
    """Write back each stray log, or only those of `topics` if given. Raises CommandFailed."""
    logs = [log for log in stored_logs(disk) if log.is_stray and (not topics or log.partition.topic in topics)]
    if not logs:
        raise CommandFailed("no logs were set aside here" + (" for these topics" if topics else ""))
    async with Admin(target.config()) as admin, Producer(target.config()) as producer:
        for log in logs:
            if log.partition.topic.startswith("__"):
                echo(f"{log.partition}: skipped, internal topic")
            elif await _is_empty(admin, log, logs):
                await _restore_log(producer, disk, log)
            else:
                echo(f"{log.partition}: skipped, the partition already has records")


async def _is_empty(admin: Admin, log: StoredLog, logs: list[StoredLog]) -> bool:
    """Return whether the partition has never been written to. Raises CommandFailed if it does not exist."""
    topic = log.partition.topic
    metadata = (await admin.describe_topics([topic]))[topic]
    if isinstance(metadata, KafkaError) or log.partition.partition >= len(metadata.partitions):
        needed = 1 + max(other.partition.partition for other in logs if other.partition.topic == topic)
        raise CommandFailed(
            f"{log.partition} cannot be restored: there is no topic {topic} with {needed} partitions -> create it: "
            f"blumfeld topic create {topic} -p {needed}"
        )
    for end in (EARLIEST, LATEST):
        result = (await admin.list_offsets({log.partition: end}))[log.partition]
        if isinstance(result, KafkaError):
            raise CommandFailed(format_error(result), exit_code_of(result))
        if result.offset > 0:
            return False
    return True


async def _restore_log(producer: Producer, disk: Disk, log: StoredLog) -> None:
    topic, number = log.partition
    count, damage = 0, ""
    try:
        for batch in records_of(disk, log):
            for record in batch:
                timestamp_ms = record.timestamp if record.timestamp >= 0 else None
                await producer.send(
                    topic,
                    record.value,
                    key=record.key,
                    partition=number,
                    timestamp_ms=timestamp_ms,
                    headers=record.headers,
                )
            count += len(batch)
            if producer.counters.first_error is not None:
                break
    except SalvageError as error:
        damage = f"; {error}"
    await producer.flush()
    failure = producer.counters.first_error
    if failure is not None:
        raise CommandFailed(f"{log.partition}: {format_error(failure)}", exit_code_of(failure))
    echo(f"{log.partition}: {count:,} records restored; {log.directory} can be removed{damage}")
