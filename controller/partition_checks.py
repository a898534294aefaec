"""Checks the partitions that a command has changed, apart from the code that has decided the change. No I/O."""

from collections.abc import Iterable

from cluster.diagnostics.invariants import report_violation
from cluster.metadata.image import MetadataImage, PartitionImage
from cluster.metadata.records import NO_LEADER, CausedRecord, PartitionChangeRecord, PartitionRecord


def check_partitions(old: MetadataImage, new: MetadataImage, records: Iterable[CausedRecord]) -> None:
    for item in records:
        record = item.record
        if isinstance(record, PartitionRecord | PartitionChangeRecord):
            after = new.partition(record.topic_id, record.partition)
            if after is not None and (problem := _problem(old.partition(record.topic_id, record.partition), after)):
                report_violation(f"{new.topics[record.topic_id].name}/{record.partition} {problem}")


def _problem(before: PartitionImage | None, after: PartitionImage) -> str | None:
    isr = set(after.isr)
    if not isr.isdisjoint(after.elr) or not isr.union(after.elr).issubset(after.replicas):
        return f"has the ISR {after.isr} and the ELR {after.elr}, which are not disjoint parts of {after.replicas}"
    if after.leader != NO_LEADER and after.leader not in isr:
        return f"has the leader {after.leader}, which is not in its ISR {after.isr}"
    if before is not None and after.leader_epoch < before.leader_epoch + (after.leader != before.leader):
        return (
            f"has the leader {after.leader} in epoch {after.leader_epoch}, "
            f"after the leader {before.leader} in epoch {before.leader_epoch}"
        )
    return None
