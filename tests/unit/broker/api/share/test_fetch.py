"""The limits and permissions of share sessions."""

import subprocess
import sys
from dataclasses import replace

import pytest

from broker import server
from broker.requests.responses import RequestContext, await_response
from cluster.errors import ErrorCode
from cluster.ids import Uuid
from cluster.metadata.releases import CURRENT, V0_14
from cluster.security.acls import AclOperation, AclResourceType
from cluster.wire.messages.api_versions import OWN_SOFTWARE_NAME, ApiVersionsRequest
from cluster.wire.messages.share_fetch import (
    SHARE_FETCH,
    AcknowledgementBatch,
    ShareAcknowledgeRequest,
    ShareFetchRequest,
    ShareTopic,
    ShareTopicPartition,
)
from tests.unit.broker.api.guards.guarded import GuardedBroker, entry
from tests.unit.broker.api.rig import topic_id
from tests.unit.broker.network.wire_rig import on_loop


def fetch(member_id="m", epoch=0, topics=()):
    return ShareFetchRequest(
        group_id="workers", member_id=member_id, share_session_epoch=epoch, max_records=1, topics=topics
    )


async def started(directory, *settings):
    broker = GuardedBroker(directory, ("jobs",), *settings)
    await broker.start()
    return broker


@on_loop
async def test_a_closed_connection_makes_room_for_another_session(tmp_path):
    broker = await started(tmp_path, {"group.share.max.share.sessions": "1"})
    context = RequestContext(2, "client", "PLAINTEXT", "10.0.0.9:1", close_callbacks={})
    assert not (await await_response(broker.table[SHARE_FETCH.key].handle(fetch("first"), context))).error_code
    assert (await broker.answer("alice", fetch(), 2)).error_code == ErrorCode.SHARE_SESSION_LIMIT_REACHED
    context.close_callbacks.popitem()[1]()
    assert not (await broker.answer("alice", fetch(), 2)).error_code


@on_loop
async def test_a_session_cannot_collect_unknown_partitions(tmp_path):
    broker = await started(tmp_path, {})
    codes = []
    for epoch in range(3):
        unknown = ShareTopic(
            topic_id=Uuid(bytes([epoch + 1]) * 16),
            partitions=[ShareTopicPartition(partition_index=number) for number in range(200)],
        )
        codes.append((await broker.answer("alice", fetch(epoch=epoch, topics=[unknown]), 2)).error_code)
    assert codes == [ErrorCode.NONE, ErrorCode.SHARE_SESSION_LIMIT_REACHED, ErrorCode.SHARE_SESSION_NOT_FOUND]


@on_loop
async def test_a_request_with_too_many_partitions_is_refused_as_a_whole(tmp_path):
    broker = await started(tmp_path, {})
    await broker.answer("alice", fetch(), 2)
    topics = [ShareTopic(topic_id=topic_id("jobs"), partitions=[ShareTopicPartition()] * 50_001)]
    acknowledge = ShareAcknowledgeRequest(group_id="workers", member_id="m", share_session_epoch=1, topics=topics)
    for request in (acknowledge, fetch(epoch=1, topics=topics)):
        assert (await broker.answer("alice", request, 2)).error_code == ErrorCode.INVALID_REQUEST


@on_loop
async def test_every_request_of_a_session_needs_permission_to_read_its_topics(tmp_path):
    broker = await started(tmp_path)
    broker.allow(entry("alice", AclOperation.READ, AclResourceType.GROUP, "workers"))
    accept = AcknowledgementBatch(acknowledge_types=[1])
    opening, acknowledging = (
        [ShareTopic(topic_id=topic_id("jobs"), partitions=[ShareTopicPartition(acknowledgement_batches=batches)])]
        for batches in ((), [accept])
    )
    for epoch, topics in enumerate((opening, (), acknowledging)):
        (result,) = (await broker.answer("alice", fetch(epoch=epoch, topics=topics), 2)).responses[0].partitions
        assert result.error_code == ErrorCode.TOPIC_AUTHORIZATION_FAILED
    assert result.acknowledge_error_code == ErrorCode.TOPIC_AUTHORIZATION_FAILED


@on_loop
async def test_an_upgraded_cluster_says_how_to_enable_share_groups(tmp_path):
    broker = await started(tmp_path, {})
    broker.show(replace(broker.controller.image, features={}))
    response = await broker.answer("alice", fetch(), 2)
    assert response.error_code == ErrorCode.UNSUPPORTED_VERSION
    assert "feature update share.version 1" in response.error_message


@pytest.mark.parametrize(
    ("software", "oldest", "is_told"),
    [(OWN_SOFTWARE_NAME, CURRENT, True), (OWN_SOFTWARE_NAME, V0_14, False), ("kgo", CURRENT, False)],
)
@on_loop
async def test_our_client_hears_of_partial_acquisition_once_all_brokers_have_it(tmp_path, software, oldest, is_told):
    broker = await started(tmp_path, {})
    image = broker.controller.image
    brokers = {number: replace(each, feature_level_max=CURRENT.level) for number, each in image.brokers.items()}
    brokers[9] = replace(brokers[1], broker_id=9, feature_level_max=oldest.level)
    broker.show(replace(image, brokers=brokers))
    request = ApiVersionsRequest(client_software_name=software, client_software_version="1")
    assert (await broker.answer("alice", request, 4)).acquires_parts_of_batches is is_told


@pytest.mark.long
def test_a_broker_starts_without_loading_the_delivery_of_share_groups():
    program = f"import sys, {server.__name__}; print([name for name in sys.modules if 'broker.share' in name])"
    assert subprocess.check_output([sys.executable, "-c", program], text=True).strip() == "[]"
