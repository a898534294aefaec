"""Apache Kafka and Blumfeld make the same authorization decisions.

No client logs in: the ACLs distinguish users by their loopback source address.
"""

import random
import re
from collections.abc import Iterable, Iterator
from functools import partial
from typing import NamedTuple

import pytest

from broker.api.operations import TOPIC_OPERATIONS
from broker.security.authorizer import AccessRules, Authorizer
from cluster.errors import ErrorCode
from cluster.security.acls import Acl, AclOperation, AclResourceType, PatternType, Permission
from cluster.security.principals import ALL_USERS, ANONYMOUS
from cluster.wire.messages.acls import (
    AclCreation,
    CreateAclsRequest,
    DeleteAclsFilter,
    DeleteAclsRequest,
    DescribeAclsRequest,
    DescribeAclsResponse,
)
from cluster.wire.messages.groups import FindCoordinatorRequest
from cluster.wire.messages.metadata import MetadataRequest, MetadataRequestTopic
from cluster.wire.messages.topics import CreatableTopic, CreateTopicsRequest
from cluster.wire.messages.transactions import InitProducerIdRequest
from tests.e2e.harness import running_cluster
from tests.interop.apache_kafka import running_kafka
from tests.interop.same_requests import Recorder, differences
from tests.interop.twin_settings import SETTINGS
from tests.unit.broker.api.guards.guarded import codes
from tests.unit.broker.api.guards.requests import (
    ALL,
    GROUP,
    NOTHING,
    READ,
    REFUSALS,
    RIGHTS,
    SECRET,
    TOPIC,
    TRANSACTION,
    WRITE,
    sample_requests,
)

pytestmark = pytest.mark.release


ADMINISTRATOR = "127.0.0.1"
#: The source address of each user.
ADDRESSES = {NOTHING: "127.0.0.2", READ: "127.0.0.3", WRITE: "127.0.0.4", ALL: "127.0.0.5"}

RULES = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    # Without this, the administrator could not create the first ACLs.
    "allow.everyone.if.no.acl.found": "true",
}

#: A pattern for the user, request and response field -> the reason for the difference.
KNOWN_DIFFERENCES = {r"ApiVersions": "the supported APIs differ"}


class Clusters(NamedTuple):
    """The bootstrap servers of the two single-node clusters."""

    ours: str
    theirs: str


@pytest.fixture(scope="module")
def clusters(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Clusters]:
    """Two clusters with the same ACLs."""
    ours, theirs = tmp_path_factory.mktemp("ours"), tmp_path_factory.mktemp("kafka")
    with running_kafka(theirs, RULES) as kafka, running_cluster(ours, nodes=1, settings=SETTINGS | RULES) as cluster:
        found = Clusters(cluster.bootstrap, kafka["PLAINTEXT"])
        for bootstrap in found:
            set_up(Recorder(bootstrap, ADMINISTRATOR))
        yield found


def set_up(administrator: Recorder) -> None:
    """Create the ACLs, and wait until they apply and topics, groups and transactions are usable."""
    entries = [entry(ADMINISTRATOR, *right) for right in RIGHTS[ALL]]
    entries += [entry(ADDRESSES[who], *right) for who, rights in RIGHTS.items() for right in rights]
    create(administrator, entries)
    topics = [CreatableTopic(name=name, num_partitions=1, replication_factor=1) for name in (TOPIC, SECRET)]
    assert set(codes(administrator.send_unrecorded(CreateTopicsRequest(topics=topics), 7))) == {ErrorCode.NONE}
    for kind, key in enumerate((GROUP, TRANSACTION)):
        request = FindCoordinatorRequest(key_type=kind, coordinator_keys=[key])
        administrator.until(request, lambda response: not response.coordinators[0].error_code, 4)
    for name in (None, "other"):
        producer = InitProducerIdRequest(transactional_id=name, transaction_timeout_ms=1000)
        administrator.until(producer, lambda response: not response.error_code, 4)


def entry(host: str, operation: AclOperation, kind: AclResourceType, name: str) -> Acl:
    return Acl(
        resource_type=kind,
        resource_name=name,
        pattern_type=PatternType.LITERAL,
        principal=ANONYMOUS,
        host=host,
        operation=operation,
        permission=Permission.ALLOW,
    )


def create(administrator: Recorder, entries: Iterable[Acl]) -> None:
    creations = [
        AclCreation(
            resource_type=acl.resource_type,
            resource_name=acl.resource_name,
            resource_pattern_type=acl.pattern_type,
            principal=acl.principal,
            host=acl.host,
            operation=acl.operation,
            permission_type=acl.permission,
        )
        for acl in entries
    ]
    assert set(codes(administrator.send_unrecorded(CreateAclsRequest(creations=creations), 3))) <= {ErrorCode.NONE}


@pytest.mark.parametrize("who", RIGHTS)
def test_every_api_denies_the_same_requests(clusters: Clusters, who: str) -> None:
    ours, theirs = (Recorder(bootstrap, ADDRESSES[who], waits=False) for bootstrap in clusters)
    for recorder, bootstrap in zip((ours, theirs), clusters, strict=True):
        recorder.begin(who)
        topic_id = Recorder(bootstrap, ADMINISTRATOR).metadata(TOPIC).topic_id
        for number, query in enumerate(sample_requests(topic_id)):
            if query.version not in theirs.served.get(query.request.api.key, ()):
                continue
            response = recorder.ask(f"question {number}", query.request, query.version)
            expected = {query.refused[who]} if who in query.refused else set()
            assert REFUSALS.intersection(codes(response)) == expected, (query, response)
    if who == ALL:
        # test_same_responses compares the other responses.
        return
    found = [
        (f"{query} {place}", one, other)
        for query in ours.responses
        for place, one, other in differences(ours.responses[query], theirs.responses[query])
    ]
    unexplained = [
        f"{where}: {one} here, {other} in Kafka"
        for where, one, other in found
        if not any(re.search(pattern, where) for pattern in KNOWN_DIFFERENCES)
    ]
    assert not unexplained, "\n".join(unexplained)


#: Topics, and patterns that cover some of them.
NAMES = ("a", "ab", "abc", "abd", "b", "ba", "a.b", "x")
PATTERNS = ("a", "ab", "abc", "b", "ba", "*", "b*", "a.", "x", "abcd")
OPERATIONS = [
    operation for operation in AclOperation if operation is AclOperation.ALL or TOPIC_OPERATIONS >> operation & 1
]


def test_the_same_acls_allow_the_same_operations(clusters: Clusters) -> None:
    """Our authorizer agrees with Kafka's StandardAuthorizer on arbitrary sets of ACLs."""
    administrator = Recorder(clusters.theirs, ADMINISTRATOR)
    about_topics = {"resource_type_filter": AclResourceType.TOPIC, "pattern_type_filter": PatternType.ANY}
    any_entry = {**about_topics, "operation": AclOperation.ANY, "permission_type": Permission.ANY}
    users = {host: Recorder(clusters.theirs, host) for host in ("127.0.0.2", "127.0.0.3")}
    topics = [MetadataRequestTopic(name=name) for name in NAMES]
    wanted = MetadataRequest(topics=topics, allow_auto_topic_creation=False, include_topic_authorized_operations=True)
    for seed in range(200):
        entries = random_entries(random.Random(seed))
        administrator.send_unrecorded(DeleteAclsRequest(filters=[DeleteAclsFilter(**any_entry)]), 3)
        create(administrator, entries)
        administrator.until(DescribeAclsRequest(**any_entry), partial(has_entries, len(entries)), 3)
        authorizer = Authorizer(entries, AccessRules(allow_if_no_acl=True))
        for host, recorder in users.items():
            subject = authorizer.subject(ANONYMOUS, host)
            for described in recorder.send_unrecorded(wanted, 12).topics:
                topic = AclResourceType.TOPIC, described.name
                may_describe_topic = described.error_code != ErrorCode.TOPIC_AUTHORIZATION_FAILED
                assert may_describe_topic is subject.may(AclOperation.DESCRIBE, topic), (seed, host, topic)
                if may_describe_topic:
                    allowed = subject.operations(topic) & TOPIC_OPERATIONS
                    assert allowed == described.topic_authorized_operations, (seed, host, topic)
            producer = InitProducerIdRequest(transactional_id=None, transaction_timeout_ms=1000)
            may_write = recorder.send_unrecorded(producer, 4).error_code != ErrorCode.CLUSTER_AUTHORIZATION_FAILED
            assert may_write is subject.may_on_any_resource(AclOperation.WRITE, AclResourceType.TOPIC), (seed, host)


def has_entries(count: int, response: DescribeAclsResponse) -> bool:
    return sum(len(item.acls) for item in response.resources) == count


def random_entries(rng: random.Random) -> frozenset[Acl]:
    return frozenset(
        Acl(
            resource_type=AclResourceType.TOPIC,
            resource_name=rng.choice(PATTERNS),
            pattern_type=rng.choice((PatternType.LITERAL, PatternType.PREFIXED)),
            principal=rng.choice((ANONYMOUS, ALL_USERS, "User:other")),
            host=rng.choice(("*", "127.0.0.2", "127.0.0.3", "10.0.0.1")),
            operation=rng.choice(OPERATIONS),
            permission=rng.choice((Permission.ALLOW, Permission.ALLOW, Permission.DENY)),
        )
        for _ in range(rng.randint(0, 12))
    )
