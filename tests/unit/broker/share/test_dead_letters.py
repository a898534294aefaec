"""A given-up record needs another attempt until its dead letter is written, unless no attempt can succeed."""

import asyncio
from types import SimpleNamespace

import pytest

from broker.metadata.live_properties import LiveProperties
from broker.share.dead_letters import DeadLetterWriter
from broker.share.settings import DeliverySettings
from broker.share.window import GivenUp
from cluster.config.properties import BrokerProperties
from cluster.errors import ErrorCode
from cluster.ids import ZERO_UUID
from cluster.seams import Unavailable
from cluster.wire.messages.produce import PartitionProduceResponse, ProduceResponse, TopicProduceResponse
from tests.fakes.clocks import LoopClock
from tests.unit.broker.api.rig import cluster_image, partition_image

TOPIC = "dlq.orders"


def finished_offsets(outcome):
    """Give up offsets 4 and 7. `outcome` is the error code of their write, or the exception that it raises."""

    async def send(leader, request, version, timeout_ms):
        if isinstance(outcome, Exception):
            raise outcome
        partition = PartitionProduceResponse(index=0, error_code=outcome)
        return ProduceResponse(responses=[TopicProduceResponse(name=TOPIC, partition_responses=[partition])])

    async def main():
        opted_in = {TOPIC: {"errors.deadletterqueue.group.enable": "true"}}
        writer = DeadLetterWriter(
            peers=SimpleNamespace(send=send),
            controller=SimpleNamespace(image=cluster_image({TOPIC: [partition_image()]}, topic_configs=opted_in)),
            read_log=None,
            properties=LiveProperties(BrokerProperties.of({}), dict),
            clock=LoopClock(),
        )
        source = SimpleNamespace(topic="orders", partition=0, topic_id=ZERO_UUID, role=SimpleNamespace(leader_epoch=0))
        pending = [GivenUp(offset, delivery_count=5, is_rejected=False) for offset in (4, 7)]
        return await writer.write("workers", source, DeliverySettings(dead_letter_topic=TOPIC), pending)

    return asyncio.run(main())


def test_a_written_dead_letter_is_finished():
    assert finished_offsets(ErrorCode.NONE) == [4, 7]


@pytest.mark.parametrize(
    "outcome",
    [Unavailable("dead"), ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.NOT_ENOUGH_REPLICAS, ErrorCode.REQUEST_TIMED_OUT],
)
def test_a_failure_that_may_pass_is_retried(outcome, caplog):
    assert finished_offsets(outcome) == []
    assert "and will retry" in caplog.text


def test_a_failure_that_cannot_pass_is_logged_and_not_retried(caplog):
    assert finished_offsets(ErrorCode.INVALID_RECORD) == [4, 7]
    assert "archives them without a dead letter" in caplog.text
