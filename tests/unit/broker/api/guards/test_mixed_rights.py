"""Every version of every API, with allowed and forbidden resources in one request, and with rights bound to a host."""

from copy import deepcopy

import pytest

from broker.api.guards.common import guarded, map_response
from broker.api.guards.table import GUARDS
from broker.api.pending_response import caller_of
from broker.requests.responses import RequestContext, await_response
from cluster.errors import ErrorCode
from cluster.security.acls import AclOperation, AclResourceType, Permission
from cluster.security.principals import user
from cluster.wire.codec import decode_message, encode_message
from cluster.wire.messages.metadata import MetadataRequest, MetadataRequestTopic
from cluster.wire.messages.offsets import OFFSET_FETCH
from cluster.wire.messages.share_groups import DESCRIBE_SHARE_GROUP_OFFSETS
from cluster.wire.schema import Struct
from tests.unit.broker.api.guards.guarded import HOST, GuardedBroker, codes, commit_offsets, entry
from tests.unit.broker.api.guards.requests import (
    ALL,
    GROUP,
    NOTHING,
    REFUSALS,
    RIGHTS,
    SECRET,
    TOPIC,
    TRANSACTION,
    sample_requests,
)
from tests.unit.broker.api.rig import topic_id
from tests.unit.broker.network.wire_rig import on_loop

#: Each resource that alice may use, mapped to a forbidden counterpart (its twin).
TWINS = {
    TOPIC: SECRET,
    topic_id(TOPIC): topic_id(SECRET),
    GROUP: SECRET,
    TRANSACTION: SECRET,
    "nobody": SECRET,
    "new": "new-secret",
    "unknown": SECRET,
}
ALICE = [
    entry("alice", AclOperation.ALL, kind, name)
    for kind in (AclResourceType.TOPIC, AclResourceType.GROUP, AclResourceType.TRANSACTIONAL_ID)
    for name in TWINS
    if isinstance(name, str)
]
#: These APIs reject the whole request if any part of it is forbidden.
ALL_OR_NOTHING = {"AddPartitionsToTxn", "ConsumerGroupHeartbeat"}


def twin(item):
    """Return a copy of `item` that names the forbidden twin, or None if `item` names no resource directly."""
    if isinstance(item, str | bytes):
        return TWINS.get(item)
    if not isinstance(item, Struct):
        return None
    names = [name for name in item.rows if isinstance(value := getattr(item, name), str | bytes) and value in TWINS]
    made = deepcopy(item)
    for name in names:
        setattr(made, name, TWINS[getattr(item, name)])
    return made if names else None


def mixtures(struct):
    """Yield copies of `struct`, each with a forbidden twin added at the start or end of one list, at any depth."""
    for name in struct.rows:
        items = getattr(struct, name)
        if not isinstance(items, list | tuple) or not items:
            continue
        lists = [[inner, *items[1:]] for inner in mixtures(items[0])] if isinstance(items[0], Struct) else []
        if (forbidden := twin(items[0])) is not None:
            lists += [[forbidden, *items], [*items, forbidden]]
        for each in lists:
            made = deepcopy(struct)
            setattr(made, name, deepcopy(each))
            yield made


def in_every_version(broker):
    """Yield each sample request in every supported version, as the broker would decode it."""
    for query in sample_requests(topic_id(TOPIC)):
        for version in broker.table[query.request.api.key].versions:
            if is_by_id_too_early(query.request, version):
                continue
            try:
                yield query, version, over_the_wire(query.request, version)
            except ValueError:
                # The request has a field or a null that this version cannot encode.
                continue


#: Their guards add errors to the groups of the handler's response, so they need the real handler.
WITH_TOPICS_BY_GROUP = (OFFSET_FETCH, DESCRIBE_SHARE_GROUP_OFFSETS)


def is_by_id_too_early(request, version):
    return (
        isinstance(request, MetadataRequest)
        and version < 12
        and any(each.name is None for each in request.topics or ())
    )


@pytest.mark.parametrize("version", [10, 11])
@on_loop
async def test_a_topic_id_in_a_version_that_ignores_ids_counts_as_an_empty_name(tmp_path, version):
    broker = GuardedBroker(tmp_path, (SECRET,))
    await broker.start()
    for who, code in (("admin", ErrorCode.INVALID_TOPIC_EXCEPTION), ("alice", ErrorCode.TOPIC_AUTHORIZATION_FAILED)):
        request = MetadataRequest(topics=[MetadataRequestTopic(name=None, topic_id=topic_id(SECRET))])
        (topic,) = over_the_wire(await broker.answer(who, request, version), version).topics
        assert (topic.name, topic.error_code) == ("", code)


def over_the_wire(request, version):
    received = decode_message(type(request), version, encode_message(request, version))
    for topic in getattr(received, "topic_data", ()):
        for partition in topic.partition_data:
            partition.records = bytes(partition.records)
    if hasattr(received, "records"):
        received.records = bytes(received.records)
    return received


async def through_the_guards(broker, request, version):
    """Return the encoded requests that the handler receives from alice, and the authorization errors in the
    response.
    """
    seen = []

    def handler(request, context):
        seen.append(encode_message(request, version))
        return request.api.response()

    context = RequestContext(version, "test", "PLAINTEXT", f"{HOST}:5000", principal=user("alice"), host=HOST)
    reply = guarded(broker.access, GUARDS[request.api], handler)(request, context)
    response = await await_response(map_response(reply, lambda _: None, request, version))
    return seen, REFUSALS.intersection(codes(over_the_wire(response, version)))


@pytest.mark.long
@on_loop
async def test_the_handler_gets_the_allowed_part_of_a_request_and_the_rest_is_denied(tmp_path):
    broker = GuardedBroker(tmp_path, (TOPIC, SECRET, "unknown"))
    await broker.start()
    broker.allow(*ALICE)
    tried, wrong = {}, []
    for query, version, request in in_every_version(broker):
        alone, audit_log = await through_the_guards(broker, deepcopy(request), version)
        if audit_log or not alone or ALL in query.refused or request.api in WITH_TOPICS_BY_GROUP:
            continue
        for mixed in mixtures(request):
            tried.setdefault(request.api, set()).add(version)
            described = f"{mixed} v{version}"
            seen, audit_log = await through_the_guards(broker, mixed, version)
            if not audit_log or seen != ([] if request.api.name in ALL_OR_NOTHING else alone):
                wrong.append(f"{described}: the handler got {seen}, the client {audit_log}")
    assert not wrong, "\n".join(wrong)
    untried = {api.name: sorted(set(broker.table[api.key].versions) - versions) for api, versions in tried.items()}
    # These versions name one resource only, or are for brokers alone.
    assert {name: left for name, left in untried.items() if left} == {
        "FindCoordinator": [0, 1, 2, 3],
        "AddPartitionsToTxn": [4, 5],
    }
    assert len(tried) >= 24, "APIs that name several resources"


@on_loop
async def test_every_version_of_offset_fetch_hides_the_offsets_of_forbidden_groups_and_topics(tmp_path):
    """The OffsetFetch guard lets the handler read all topics and removes forbidden topics from the response."""
    broker = GuardedBroker(tmp_path, (TOPIC, SECRET))
    await broker.start()
    for group in (GROUP, SECRET):
        await commit_offsets(broker, group, TOPIC, SECRET)
    broker.allow(*ALICE)
    tried = set()
    for _, version, request in in_every_version(broker):
        for mixed in mixtures(request) if request.api is OFFSET_FETCH else ():
            response = over_the_wire(await broker.answer("alice", mixed, version), version)
            groups = [(group.group_id, group.topics) for group in response.groups] or [(GROUP, response.topics)]
            shown = {
                (group, topic.name or (TOPIC if topic.topic_id == topic_id(TOPIC) else SECRET))
                for group, topics in groups
                for topic in topics
                if any(partition.committed_offset >= 0 for partition in topic.partitions)
            }
            assert shown <= {(GROUP, TOPIC)}
            if shown and REFUSALS.intersection(codes(response)):
                tried.add(version)
    assert tried == set(broker.table[OFFSET_FETCH.key].versions)


@on_loop
async def test_no_api_version_bypasses_its_guard(tmp_path):
    broker = GuardedBroker(tmp_path, (TOPIC, SECRET))
    await broker.start()
    refused = {}
    for query, version, request in in_every_version(broker):
        if NOTHING in query.refused:
            seen, audit_log = await through_the_guards(broker, request, version)
            # Metadata still needs its handler for the list of brokers.
            is_refused = not seen or (isinstance(request, MetadataRequest) and audit_log)
            refused.setdefault((request.api.name, version), []).append(is_refused)
    assert [key for key, outcomes in refused.items() if not any(outcomes)] == []


@pytest.mark.long
@pytest.mark.parametrize(
    ("allowed_from", "denied_from", "counts"),
    [(HOST, None, True), ("10.0.0.0/8", "10.0.0.8", True), ("10.0.0.8", None, False), ("*", HOST, False)],
)
@on_loop
async def test_host_specific_acls_apply_only_to_that_host_in_every_api(tmp_path, allowed_from, denied_from, counts):
    broker = GuardedBroker(tmp_path, (TOPIC, SECRET))
    await broker.start()
    rights = [(who, *right) for who, own in RIGHTS.items() for right in own]
    denied = [entry(*right, host=denied_from, permission=Permission.DENY) for right in rights if denied_from]
    # Denying Read or Write does not deny the implied Describe.
    denied += [
        entry(who, AclOperation.DESCRIBE, kind, name, host=denied_from, permission=Permission.DENY)
        for who, _, kind, name in rights
        if denied_from
    ]
    broker.allow(*(entry(*right, host=allowed_from) for right in rights), *denied)
    for who in RIGHTS.keys() - {NOTHING}:
        judged_as = who if counts else NOTHING
        for query in sample_requests(topic_id(TOPIC)):
            response = await broker.answer(who, query.request, query.version)
            expected = {query.refused[judged_as]} if judged_as in query.refused else set()
            assert REFUSALS.intersection(codes(response)) == expected, (who, query)
        # Subscription patterns are matched later, using the principal and host that the coordinator stored.
        member = caller_of(RequestContext(1, "test", "PLAINTEXT", f"{HOST}:5000", principal=user(who), host=HOST))
        assert broker.access.may_describe_topic(member, TOPIC) is counts
