"""Reads the offsets that this broker's coordinators hold for some topics."""

from collections.abc import Iterator
from typing import TypeVar

from broker.maintenance.pacing import Pacer
from broker.requests.registry import ApiTable
from broker.requests.responses import RequestContext, await_response
from cluster.bucket.state import SavedGroup, SavedOffset
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.image import MetadataImage
from cluster.wire.messages.groups import ListGroupsRequest
from cluster.wire.messages.offsets import OffsetFetchRequest
from cluster.wire.messages.share_groups import DescribeShareGroupOffsetsRequest, ShareOffsetsQuery
from cluster.wire.schema import Request, Response

ResponseT = TypeVar("ResponseT", bound=Response)

#: A topic, a partition, an offset or -1, and its metadata.
_Row = tuple[str, int, int, str]


async def read_groups(apis: ApiTable, image: MetadataImage, topics: set[str], pacer: Pacer) -> dict[str, SavedGroup]:
    """Raises KafkaError unless the result is complete."""
    listing = await _call(apis, ListGroupsRequest(), 5)
    _check(listing.error_code)
    groups = {}
    for group in listing.groups:
        is_share = group.group_type == "share"
        rows = await (_start_offsets if is_share else _committed_offsets)(apis, group.group_id)
        if offsets := tuple(_of_topics(image, topics, rows)):
            groups[group.group_id] = SavedGroup(is_share, offsets)
        await pacer.step()
    return groups


def _of_topics(image: MetadataImage, topics: set[str], rows: list[_Row]) -> Iterator[SavedOffset]:
    for topic, partition, offset, metadata in sorted(rows):
        if offset >= 0 and topic in topics:
            yield SavedOffset(image.topic_ids[topic].hex(), partition, offset, metadata)


async def _committed_offsets(apis: ApiTable, group_id: str) -> list[_Row]:
    response = await _call(apis, OffsetFetchRequest(group_id=group_id, topics=None), 7)
    _check(response.error_code)
    return [
        (topic.name, each.partition_index, each.committed_offset, each.metadata or "")
        for topic in response.topics
        for each in topic.partitions
    ]


async def _start_offsets(apis: ApiTable, group_id: str) -> list[_Row]:
    request = DescribeShareGroupOffsetsRequest(groups=[ShareOffsetsQuery(group_id=group_id)])
    (group,) = (await _call(apis, request, 0)).groups
    for code in (group.error_code, *(each.error_code for topic in group.topics for each in topic.partitions)):
        _check(code)
    return [
        (topic.topic_name, each.partition_index, each.start_offset, "")
        for topic in group.topics
        for each in topic.partitions
    ]


def _check(code: int) -> None:
    if code not in (ErrorCode.NONE, ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION):
        raise KafkaError(ErrorCode(code))


async def _call(apis: ApiTable, request: Request[ResponseT], version: int) -> ResponseT:
    context = RequestContext(version, "tiering", listener="", client_address="tiering")
    response: ResponseT = await await_response(apis[request.api.key].handle(request, context))
    return response
