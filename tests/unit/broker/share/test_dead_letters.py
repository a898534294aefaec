"""A given-up record needs another attempt until its dead letter is written."""

from types import SimpleNamespace

import pytest

from broker.log.config import LogConfig
from broker.metadata.live_properties import LiveProperties
from broker.share.dead_letters import DeadLetterWriter
from broker.share.settings import DeliveryDefaults, DeliverySettings
from broker.share.window import GivenUp
from cluster.config.properties import BrokerProperties
from cluster.errors import ErrorCode
from cluster.ids import ZERO_UUID
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import ResourceType
from cluster.records.batch import parse_header
from cluster.records.record import decode_records
from cluster.seams import Unavailable
from cluster.security.acls import Acl, AclOperation, AclResourceType, PatternType, Permission
from cluster.wire.messages.produce import PartitionProduceResponse, ProduceResponse, TopicProduceResponse
from tests.fakes.clocks import LoopClock
from tests.fakes.virtual_loop import run
from tests.unit.broker.api.rig import cluster_image, partition_image

TOPIC = "dlq.orders"


def write(outcome, refused=None):
    """Give up offsets 4 and 7. Return the finished offsets, and the problems that the status shows.

    `outcome` is the error code of their write, or the exception that it raises.

    With `refused`, only a batch with the dead letter of that offset fails.
    """

    async def send(leader, request, version, timeout_ms):
        if isinstance(outcome, Exception):
            raise outcome
        batch = request.topic_data[0].partition_data[0].records
        offsets = [
            int(dict(each.headers)["__dlq.errors.offset"]) for each in decode_records(batch, parse_header(batch))
        ]
        partition = PartitionProduceResponse(index=0, error_code=outcome if refused in (None, *offsets) else 0)
        return ProduceResponse(responses=[TopicProduceResponse(name=TOPIC, partition_responses=[partition])])

    async def main():
        opted_in = {TOPIC: {"errors.deadletterqueue.group.enable": "true"}}
        writer = DeadLetterWriter(
            peers=SimpleNamespace(send=send),
            controller=SimpleNamespace(image=cluster_image({TOPIC: [partition_image()]}, topic_configs=opted_in)),
            read_log=None,
            properties=LiveProperties(BrokerProperties.of({}), dict),
            log_config=lambda image, topic: LogConfig(retention_ms=-1),
            clock=LoopClock(),
        )
        source = SimpleNamespace(
            topic="orders", partition=0, topic_id=ZERO_UUID, key=0, role=SimpleNamespace(leader_epoch=0)
        )
        pending = [GivenUp(offset, delivery_count=5, is_rejected=False) for offset in (4, 7)]
        finished = await writer.write("workers", source, DeliverySettings(dead_letter_topic=TOPIC), pending)
        outcomes.extend((finished, [text for text, _ in writer.problems()]))

    outcomes = []
    run(main)
    return tuple(outcomes)


def test_a_written_dead_letter_is_finished():
    assert write(ErrorCode.NONE) == ([4, 7], [])


@pytest.mark.parametrize(
    "outcome",
    [Unavailable("dead"), ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.NOT_ENOUGH_REPLICAS, ErrorCode.REQUEST_TIMED_OUT],
)
def test_a_failure_that_may_pass_is_retried_before_the_status_shows_it(outcome, caplog):
    assert write(outcome) == ([], [])
    assert "given up in orders wait" in caplog.text


def test_a_failure_that_needs_a_repair_is_retried_and_shown():
    finished, (problem,) = write(ErrorCode.POLICY_VIOLATION)
    assert not finished
    assert "'dlq.orders'" in problem


@pytest.mark.parametrize("code", [ErrorCode.INVALID_RECORD, ErrorCode.MESSAGE_TOO_LARGE])
def test_a_refused_dead_letter_waits_and_those_before_it_are_written(code):
    assert write(code, refused=7) == ([4], [])
    finished, (problem,) = write(code, refused=4)
    assert not finished
    assert "refuses the dead letter of offset 4" in problem


def test_a_dead_letter_has_a_copy_unless_its_topic_is_open_to_everybody():
    def copies(defaults, protected="jobs", configs=None):
        acl = Acl(
            resource_type=AclResourceType.TOPIC,
            resource_name=protected,
            pattern_type=PatternType.PREFIXED,
            principal="User:ann",
            host="*",
            operation=AclOperation.READ,
            permission=Permission.ALLOW,
        )
        image = MetadataImage(acls=frozenset({acl}), configs={(ResourceType.GROUP, "workers"): configs or {}})
        settings = defaults.for_group(image, "workers")
        assert settings.copies_dead_letters or settings.hides_reasons or configs
        return settings.copies_dead_letters

    secured = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
    everyone = {"allow.everyone.if.no.acl.found": "true"}
    for settings in ({}, secured, everyone):
        assert copies(DeliveryDefaults(BrokerProperties.of(settings)))
    permissive = DeliveryDefaults(BrokerProperties.of(secured | everyone))
    assert not copies(permissive)
    assert copies(permissive, protected="dlq.")
    assert not copies(permissive, "dlq.workers", {"errors.deadletterqueue.topic.name": "dlq.open"})
    assert copies(permissive, configs={"errors.deadletterqueue.copy.record.enable": "true"})
