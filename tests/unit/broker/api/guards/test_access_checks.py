"""For generated ACLs, `acl check` says what the broker does with real requests."""

import random

import pytest

from client.admin.access_checks import _check
from cluster.security.acls import (
    CLUSTER_NAME,
    OPERATIONS,
    Access,
    AclOperation,
    AclResourceType,
    PatternType,
    Permission,
)
from cluster.wire.messages.access_checks import AccessQuestion, CheckedAccess
from cluster.wire.messages.acls import DescribeAclsRequest
from cluster.wire.messages.transactions import InitProducerIdRequest
from tests.unit.broker.api.guards.guarded import AUTHORIZER, HOST, GuardedBroker, codes, entry
from tests.unit.broker.api.guards.requests import GROUP, REFUSALS, TOPIC, TRANSACTION, sample_requests
from tests.unit.broker.api.rig import topic_id
from tests.unit.broker.network.wire_rig import on_loop
from tools.reports.access import cures, left_out_text

Op, Kind = AclOperation, AclResourceType
#: The first sample request of each of these APIs needs exactly this access.
NEEDS = {
    "Produce": (Op.WRITE, Kind.TOPIC, TOPIC),
    "Fetch": (Op.READ, Kind.TOPIC, TOPIC),
    "ListOffsets": (Op.DESCRIBE, Kind.TOPIC, TOPIC),
    "DeleteRecords": (Op.DELETE, Kind.TOPIC, TOPIC),
    "CreateTopics": (Op.CREATE, Kind.TOPIC, "new"),
    "CreatePartitions": (Op.ALTER, Kind.TOPIC, TOPIC),
    "Heartbeat": (Op.READ, Kind.GROUP, GROUP),
    "DescribeGroups": (Op.DESCRIBE, Kind.GROUP, GROUP),
    "EndTxn": (Op.WRITE, Kind.TRANSACTIONAL_ID, TRANSACTION),
    "DescribeAcls": (Op.DESCRIBE, Kind.CLUSTER, CLUSTER_NAME),
    "InitProducerId": (Op.IDEMPOTENT_WRITE, Kind.CLUSTER, CLUSTER_NAME),
}


def generated_entry(rng):
    _, kind, name = rng.choice(list(NEEDS.values()))
    literal, prefixed = PatternType.LITERAL, PatternType.PREFIXED
    name, pattern = rng.choice([(name, literal), ("*", literal), (name[:2], prefixed), ("other", literal)])
    return entry(
        rng.choice(["alice", "alice", "*", "bob"]),
        rng.choice([Op.ALL, *sorted(OPERATIONS[kind])]),
        kind,
        name,
        pattern_type=pattern,
        permission=rng.choice([Permission.ALLOW] * 3 + [Permission.DENY]),
        host=rng.choice(["*", "*", HOST, "10.0.0.0/8", "192.168.0.1"]),
    )


async def checks(broker, host):
    accesses = [CheckedAccess(**Access("User:alice", host, *need)._asdict()) for need in NEEDS.values()]
    response = await broker.answer("admin", DescribeAclsRequest(access_question=AccessQuestion(accesses=accesses)), 3)
    return dict(zip(NEEDS, map(_check, response.access_answer.checks), strict=True))


@pytest.mark.long
@pytest.mark.parametrize("is_open", ["false", "true"])
@on_loop
async def test_a_check_agrees_with_the_response_or_names_the_entries_for_hosts(tmp_path, is_open):
    broker = GuardedBroker(tmp_path, (TOPIC,), AUTHORIZER | {"allow.everyone.if.no.acl.found": is_open})
    await broker.start()
    rng, outcomes = random.Random(0), set()
    for _ in range(60):
        broker.allow(*(acls := [generated_entry(rng) for _ in range(rng.randrange(16))]))
        requests = {it.request.api.name: it[:2] for it in reversed(list(sample_requests(topic_id(TOPIC))))}
        requests["InitProducerId"] = InitProducerIdRequest(transactional_id=None), 4
        with_host, without = await checks(broker, HOST), await checks(broker, "")
        for api in NEEDS:
            is_allowed = REFUSALS.isdisjoint(codes(await broker.answer("alice", *requests[api])))
            outcomes.add((api, is_allowed))
            assert with_host[api].reason.is_allowed == is_allowed, (api, acls)
            assert without[api].reason.is_allowed == is_allowed or left_out_text(without[api]), (api, acls)
            assert set(with_host[api].entries) <= set(acls)
        assert cures(with_host["InitProducerId"]) == []
    assert len(outcomes) == 2 * len(NEEDS)
