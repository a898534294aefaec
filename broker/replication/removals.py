"""Converts between a log's removals and their message. No I/O."""

from collections.abc import Iterable

from broker.log.catalog.entry import Purge, Span
from broker.log.partition_log import PartitionLog
from cluster.rpc.replication_pb2 import Removals
from cluster.rpc.replication_pb2 import Span as SpanMessage


def removals_of(log: PartitionLog) -> Removals:
    given_up = [span._asdict() for span in log.given_up]
    return Removals(purge_offset=log.purge.offset, purge_stamp=log.purge.stamp, given_up=given_up)


def purge_in(removals: Removals) -> Purge:
    return Purge(removals.purge_offset, removals.purge_stamp)


def spans_in(removals: Removals) -> list[Span]:
    return spans_of(removals.given_up)


def spans_of(messages: Iterable[SpanMessage]) -> list[Span]:
    return [Span(each.leader_epoch, each.first_offset, each.next_offset) for each in messages]
