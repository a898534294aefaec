"""ACL decisions, which must match those of Kafka's StandardAuthorizer.

`tests/interop/test_same_authorization.py` runs against the StandardAuthorizer itself.
"""

from collections.abc import Collection

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.security import authorizer
from broker.security.authorizer import ALL_OPERATIONS, CLUSTER, AccessRules, Authorizer, Subject, access_rules
from cluster.config.properties import BrokerProperties
from cluster.security.acls import Acl, AclOperation, AclResourceType, Permission, covers
from cluster.security.principals import ALL_USERS, node
from tests.unit.broker.security.acl_entries import ALICE, ENTRIES, HOST, NAMES, TOPIC, entry


def alice(*acls: Acl, host: str = HOST, rules: AccessRules = AccessRules()) -> Subject:  # noqa: B008
    return Authorizer(frozenset(acls), rules).subject(ALICE, host)


def may(subject: Subject, name: str, operation: AclOperation = AclOperation.READ) -> bool:
    return subject.may(operation, (TOPIC, name))


def test_access_is_denied_without_a_matching_allow_acl() -> None:
    assert not may(alice(), "orders")
    assert not may(alice(entry("orders", principal="User:bob")), "orders")
    assert not may(alice(entry("orders", kind=AclResourceType.GROUP)), "orders")


def test_an_acl_matches_a_literal_name_a_prefix_or_a_wildcard() -> None:
    for covering in (entry("orders"), entry("ord", prefixed=True), entry("orders", prefixed=True), entry("*")):
        assert may(alice(covering), "orders"), covering
    for other in (entry("order"), entry("orders-2"), entry("orders-", prefixed=True), entry("*", prefixed=True)):
        assert not may(alice(other), "orders"), other


@pytest.mark.parametrize("allowing", [entry("orders"), entry("o", prefixed=True), entry("*")])
@pytest.mark.parametrize("principal", [ALICE, ALL_USERS])
def test_deny_overrides_allow(allowing: Acl, principal: str) -> None:
    """This holds even if the allow ACL is more specific than the deny ACL."""
    for denying in (
        entry("orders", deny=True, principal=principal),
        entry("or", deny=True, prefixed=True, principal=principal),
        entry("*", deny=True, principal=principal),
        entry("*", AclOperation.ALL, deny=True, principal=principal),
    ):
        assert not may(alice(allowing, denying), "orders")


def test_read_write_delete_and_alter_imply_describe() -> None:
    """KIP-11. Denying one of these operations does not deny Describe."""
    for operation in (AclOperation.READ, AclOperation.WRITE, AclOperation.DELETE, AclOperation.ALTER):
        subject = alice(entry("orders", operation), entry("orders", operation, deny=True))
        assert may(subject, "orders", AclOperation.DESCRIBE)
        assert not may(subject, "orders", operation)
    subject = alice(entry("orders", AclOperation.ALTER_CONFIGS), entry("other", AclOperation.CREATE))
    assert may(subject, "orders", AclOperation.DESCRIBE_CONFIGS)
    assert not may(subject, "orders", AclOperation.DESCRIBE)
    assert not may(subject, "other", AclOperation.DESCRIBE)


def test_super_users_and_nodes_may_do_everything() -> None:
    denied = frozenset((entry("*", AclOperation.ALL, deny=True, principal=ALL_USERS),))
    decides = Authorizer(denied, AccessRules(super_users=frozenset((ALICE,))))
    for principal in (ALICE, node("broker-2")):
        assert decides.subject(principal, HOST).operations((TOPIC, "orders")) == ALL_OPERATIONS
        assert decides.subject(principal, HOST).may_on_any_resource(AclOperation.WRITE, TOPIC)
    assert not decides.subject("User:bob", HOST).operations((TOPIC, "orders"))


def test_resources_without_acls_can_be_open_by_default() -> None:
    rules = AccessRules(allow_if_no_acl=True)
    entries = (entry("orders", principal="User:bob"), entry("in", prefixed=True, principal="User:bob", host="9.9.9.9"))
    for name, expected in (("orders", False), ("invoices", False), ("other", True), ("i", True)):
        assert may(alice(*entries, rules=rules), name) is expected, name
    assert not may(alice(entry("*", principal="User:bob"), rules=rules), "other")


@pytest.mark.parametrize(
    ("host", "client", "expected"),
    [
        ("*", "10.1.2.3", True),
        ("10.1.2.3", "10.1.2.3", True),
        ("10.1.2.3", "10.1.2.4", False),
        ("10.0.0.0/8", "10.1.2.3", True),
        ("10.1.2.3/8", "10.9.9.9", True),
        ("10.1.2.0/25", "10.1.2.200", False),
        ("0.0.0.0/0", "::1", False),
        # Different notations of an address are equal.
        ("0:0:0:0:0:0:0:1", "::1", True),
        ("2001:DB8::/32", "2001:db8:1::7", True),
        ("fe80::1", "fe80::1%eth0", True),
        ("10.0.0.0/8", "::ffff:10.1.2.3", True),
        # A host that is not an IP address matches no client.
        ("example.org", "10.1.2.3", False),
        ("10.0.0.0/33", "10.1.2.3", False),
        ("10.0.0.0/255.0.0.0", "10.1.2.3", False),
        ("10.0.0.0/8", "", False),
        ("*", "", True),
    ],
)
def test_an_acl_applies_only_to_matching_hosts(host: str, client: str, expected: bool) -> None:
    """KIP-1276."""
    assert may(alice(entry("orders", host=host), host=client), "orders") is expected
    denied = alice(entry("orders"), entry("orders", host=host, deny=True), host=client)
    assert may(denied, "orders") is not expected


def test_an_idempotent_producer_needs_one_topic_that_it_may_write_to() -> None:
    """KIP-679."""
    write = AclOperation.WRITE
    for entries, expected in (
        ((), False),
        ((entry("orders", write),), True),
        ((entry("orders", AclOperation.ALL),), True),
        ((entry("orders", AclOperation.READ),), False),
        ((entry("*", write),), True),
        ((entry("*", write), entry("*", write, deny=True)), False),
        ((entry("orders", write), entry("orders", write, deny=True)), False),
        ((entry("orders", write), entry("ord", write, deny=True, prefixed=True)), False),
        ((entry("ord", write, prefixed=True), entry("orders", write, deny=True, prefixed=True)), True),
        ((entry("ord", write, prefixed=True), entry("o", write, deny=True, prefixed=True)), False),
        ((entry("ord", write, prefixed=True), entry("ord", write, deny=True)), True),
        ((entry("orders", write), entry("o", AclOperation.READ, deny=True, prefixed=True)), True),
    ):
        assert alice(*entries).may_on_any_resource(write, TOPIC) is expected, entries


@given(st.frozensets(ENTRIES, max_size=12), st.booleans())
def test_decisions_match_a_scan_of_all_acls(acls: frozenset[Acl], allow_if_no_acl: bool) -> None:
    subject = alice(*acls, rules=AccessRules(allow_if_no_acl=allow_if_no_acl))
    for name in (*NAMES, "abcd", "c"):
        for operation in AclOperation:
            if operation not in (AclOperation.ANY, AclOperation.ALL):
                expected = _looked_up(acls, name, operation, allow_if_no_acl)
                assert subject.may(operation, (TOPIC, name)) is expected, (name, operation)


def _looked_up(acls: Collection[Acl], name: str, operation: AclOperation, allow_if_no_acl: bool) -> bool:
    covering = [acl for acl in acls if covers(acl, name)]
    if not covering:
        return allow_if_no_acl
    allows = False
    for acl in covering:
        if acl.principal == "User:bob" or acl.host == "192.168.0.1":
            continue
        if acl.permission is Permission.DENY:
            if acl.operation in (operation, AclOperation.ALL):
                return False
            continue
        implied = {
            AclOperation.DESCRIBE: (AclOperation.READ, AclOperation.WRITE, AclOperation.DELETE, AclOperation.ALTER),
            AclOperation.DESCRIBE_CONFIGS: (AclOperation.ALTER_CONFIGS,),
        }.get(operation, ())
        allows = allows or acl.operation in (operation, AclOperation.ALL, *implied)
    return allows


def test_the_decision_cache_is_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    """Clients choose resource names, and on some listeners also user names."""
    monkeypatch.setattr(authorizer, "CACHED_RESULTS_MAX", 100)
    monkeypatch.setattr(authorizer, "SUBJECTS_MAX", 10)
    decides = Authorizer(frozenset((entry("a", prefixed=True, principal=ALL_USERS),)), AccessRules())
    for number in range(1000):
        subject = decides.subject(f"User:{number % 30}", HOST)
        assert may(subject, f"a{number}")
        assert not may(subject, f"b{number}" * 100)
        assert len(decides.subjects) <= 10
        assert sum(len(known._allowed) for known in decides.subjects.values()) <= 100


def test_without_an_authorizer_there_are_no_rules() -> None:
    assert access_rules(BrokerProperties.of({"super.users": ALICE})) is None
    name = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    rules = access_rules(BrokerProperties.of({"authorizer.class.name": name, "super.users": ALICE}))
    assert rules == AccessRules(super_users=frozenset((ALICE,)))


def test_the_cluster_is_one_resource() -> None:
    subject = alice(entry("kafka-cluster", AclOperation.ALTER, kind=AclResourceType.CLUSTER))
    assert subject.may(AclOperation.ALTER, CLUSTER)
    assert subject.may(AclOperation.DESCRIBE, CLUSTER)
    assert not subject.may(AclOperation.CLUSTER_ACTION, CLUSTER)
