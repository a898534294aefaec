"""Collects the offsets of all partitions and groups from their leaders and coordinators.

The reports travel over the connections between nodes, so the cluster's metrics need no client credentials.
"""

import asyncio
import json
import logging
from collections.abc import Sequence
from typing import Final, TypeVar

from broker.metrics.cluster_metrics import OffsetReport
from broker.replication.manager import ReplicaManager
from broker.requests.registry import ApiTable
from broker.requests.responses import RequestContext, await_response
from cluster.metadata.image import BrokerImage, MetadataImage
from cluster.seams import Net, Unavailable
from cluster.wire.messages.consumer_groups import ConsumerGroupDescribeRequest
from cluster.wire.messages.groups import DescribeGroupsRequest, ListedGroup, ListGroupsRequest
from cluster.wire.messages.offsets import OffsetFetchRequest
from cluster.wire.messages.share_groups import (
    DescribeShareGroupOffsetsRequest,
    ShareGroupDescribeRequest,
    ShareOffsetsQuery,
)
from cluster.wire.messages.streams_groups import StreamsGroupDescribeRequest
from cluster.wire.schema import Request, Response

log = logging.getLogger(__name__)

ResponseT = TypeVar("ResponseT", bound=Response)

#: Call between brokers: an empty request -> an OffsetReport as JSON.
REPORT_OFFSETS: Final = "blumfeld.broker.Broker/ReportOffsets"
_GROUPS_TIMEOUT_S: Final = 2.0
_CALL_TIMEOUT_MS: Final = 3000
#: A report has no further groups once it has this many committed offsets or groups.
_ENTRIES_MAX: Final = 50_000
#: This many groups are read at a time. Requests of clients are served in between.
_GROUPS_PER_STEP: Final = 100


class OffsetReports:
    """`coordinator_apis` are the coordinators' handlers without their guards."""

    def __init__(self, *, net: Net, broker_id: int, replicas: ReplicaManager, coordinator_apis: ApiTable) -> None:
        self._net = net
        self._broker_id = broker_id
        self._replicas = replicas
        self._apis = coordinator_apis
        net.serve_call(REPORT_OFFSETS, self._serve)

    async def collect(self, image: MetadataImage) -> dict[int, OffsetReport | None]:
        """Return the report of each unfenced broker, or None for one that does not respond."""
        brokers = [broker for _, broker in sorted(image.brokers.items()) if not broker.fenced]
        reports = await asyncio.gather(*map(self._report_of, brokers))
        return {broker.broker_id: report for broker, report in zip(brokers, reports, strict=True)}

    async def _report_of(self, broker: BrokerImage) -> OffsetReport | None:
        if broker.broker_id == self._broker_id:
            return await self._own_report()
        try:
            data = await self._net.call(
                broker.node_endpoint, REPORT_OFFSETS, b"", _CALL_TIMEOUT_MS, receiver=broker.name
            )
        except Unavailable as error:
            log.debug("broker %d did not report its offsets: %s", broker.broker_id, error)
            return None
        return OffsetReport(*json.loads(data)[: len(OffsetReport._fields)])

    async def _serve(self, _caller: str, _request: bytes) -> bytes:
        return json.dumps(await self._own_report()).encode()

    async def _own_report(self) -> OffsetReport:
        groups: list[tuple[str, int]] = []
        commits: list[tuple[str, str, int, int]] = []
        share_groups: list[tuple[str, int]] = []
        share_partitions: list[tuple[str, str, int, int, int, int]] = []
        expired: list[tuple[str, str, int, int]] = []
        try:
            async with asyncio.timeout(_GROUPS_TIMEOUT_S):
                is_complete = await self._read_groups(groups, commits)
                is_complete &= await self._read_share_groups(share_groups, share_partitions, expired)
        except TimeoutError:
            is_complete = False
        # Read after the commits, so that a lag is not understated.
        partitions = [(p.topic, p.partition, p.tiers.start_offset, p.high_watermark) for p in self._replicas.leaders()]
        return OffsetReport(partitions, groups, commits, is_complete, share_groups, share_partitions, expired)

    async def _read_groups(self, groups: list[tuple[str, int]], commits: list[tuple[str, str, int, int]]) -> bool:
        """Add this broker's groups and their commits to the lists. Return whether all of them were added."""
        listing = await self._call(ListGroupsRequest(), 5)
        is_complete = not listing.error_code
        for start in range(0, len(listing.groups), _GROUPS_PER_STEP):
            if max(len(groups), len(commits)) >= _ENTRIES_MAX:
                return False
            step = listing.groups[start : start + _GROUPS_PER_STEP]
            group_ids = [group.group_id for group in step if group.group_type != "share"]
            counts = await self._member_counts(step)
            groups += counts
            is_complete &= len(counts) == len(group_ids)
            requests = [OffsetFetchRequest(group_id=group_id, topics=None) for group_id in group_ids]
            responses = await asyncio.gather(*(self._call(request, 7) for request in requests))
            for group_id, response in zip(group_ids, responses, strict=True):
                is_complete = is_complete and not response.error_code
                commits += [
                    (group_id, topic.name, each.partition_index, each.committed_offset)
                    for topic in response.topics
                    for each in topic.partitions
                    if each.committed_offset >= 0
                ]
        return is_complete

    async def _read_share_groups(
        self,
        groups: list[tuple[str, int]],
        partitions: list[tuple[str, str, int, int, int, int]],
        expired: list[tuple[str, str, int, int]],
    ) -> bool:
        """Like `_read_groups`, for share groups. A partition is left out while its numbers are unknown."""
        listing = await self._call(ListGroupsRequest(types_filter=["share"]), 5)
        is_complete = not listing.error_code
        for number, group_id in enumerate((group.group_id for group in listing.groups), 1):
            if max(len(groups), len(partitions)) >= _ENTRIES_MAX:
                return False
            if not number % _GROUPS_PER_STEP:
                # The calls about a group without partitions never suspend.
                await asyncio.sleep(0)
            (group,) = (await self._call(ShareGroupDescribeRequest(group_ids=[group_id]), 1)).groups
            request = DescribeShareGroupOffsetsRequest(
                groups=[ShareOffsetsQuery(group_id=group_id)], include_counts=True
            )
            (offsets,) = (await self._call(request, 1)).groups
            if group.error_code or offsets.error_code:
                is_complete = False
                continue
            groups.append((group_id, len(group.members)))
            is_complete &= not any(each.error_code for topic in offsets.topics for each in topic.partitions)
            partitions += [
                (
                    group_id,
                    topic.topic_name,
                    each.partition_index,
                    max(0, each.lag - each.counts.held),
                    each.counts.held,
                    each.counts.given_up,
                )
                for topic in offsets.topics
                for each in topic.partitions
                if each.counts is not None
            ]
            expired += [
                (group_id, topic.topic_name, each.partition_index, each.counts.expired)
                for topic in offsets.topics
                for each in topic.partitions
                if each.counts is not None
            ]
        return is_complete

    async def _member_counts(self, listed: Sequence[ListedGroup]) -> list[tuple[str, int]]:
        def ids(group_type: str) -> list[str]:
            return [group.group_id for group in listed if group.group_type == group_type]

        classic = await self._call(DescribeGroupsRequest(groups=ids("classic")), 5)
        consumer = await self._call(ConsumerGroupDescribeRequest(group_ids=ids("consumer")), 0)
        counts = [(group.group_id, len(group.members)) for group in classic.groups if not group.error_code]
        counts += [(group.group_id, len(group.members)) for group in consumer.groups if not group.error_code]
        if streams_ids := ids("streams"):
            streams = await self._call(StreamsGroupDescribeRequest(group_ids=streams_ids), 0)
            counts += [(group.group_id, len(group.members)) for group in streams.groups if not group.error_code]
        return counts

    async def _call(self, request: Request[ResponseT], version: int) -> ResponseT:
        context = RequestContext(version, "metrics", listener="", client_address="metrics")
        response: ResponseT = await await_response(self._apis[request.api.key].handle(request, context))
        return response
