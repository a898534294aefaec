"""A step that can lose records, move keys or remove a permission needs a confirmation, and no other step does."""

import json
from dataclasses import replace
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.security.acls import OPERATIONS, Access, Acl, AclResourceType, PatternType, Permission
from tools.declared.file import read_service
from tools.declared.grant_lines import lines_that_allow, service_fields
from tools.declared.model import Declaration, Service, Topic
from tools.declared.planner import plan_cluster
from tools.declared.state import ClusterState, Configs, Security
from tools.declared.yaml_nodes import read_yaml
from tools.security.acl_rules import grant_entries

READING = frozenset(grant_entries("a", "read", "t"))


def topic_plan(topic, own=None, inherited=None):
    found = SimpleNamespace(partitions=dict.fromkeys(range(3), SimpleNamespace(replicas=(1, 2))))
    configs = Configs(values={**(inherited or {}), **(own or {})}, own=own or {})
    return plan_cluster(
        Declaration(topics={"t": topic}), ClusterState(topics={"t": found}, topic_configs={"t": configs})
    )


def acl_risks(wanted, found, **security):
    state = ClusterState(security=Security(acls=found, **security))
    plan = plan_cluster(Declaration(services={"a": Service(acls=wanted)}), state)
    return [each.risk and each.risk.name for each in plan.steps]


@pytest.mark.parametrize("place", ["own", "inherited"])
@pytest.mark.parametrize(
    ("key", "safer", "riskier"),
    [
        ("retention.ms", "2", "1"),
        ("retention.ms", "-1", "9999999999999"),
        ("retention.bytes", "-1", "0"),
        ("min.insync.replicas", "2", "1"),
        ("message.timestamp.after.max.ms", "3600000", "0"),
        ("max.compaction.lag.ms", "2", "1"),
        ("max.message.bytes", "2000", "1000"),
        ("cleanup.policy", "compact", "compact,delete"),
        ("share.isolation.level", "read_committed", "read_uncommitted"),
        ("share.auto.offset.reset", "earliest", "latest"),
        ("flush.messages", "1", "2"),
        ("unclean.leader.election.enable", "false", "TRUE"),
        ("remote.storage.enable", "true", "false"),
        ("errors.deadletterqueue.group.enable", "true", "false"),
        ("errors.deadletterqueue.copy.record.enable", "true", "false"),
        ("share.delivery.count.limit", "5", "2"),
        ("share.record.lock.duration.ms", "30000", "15000"),
        ("share.renew.acknowledge.enable", "true", "false"),
        ("blumfeld.share.retry.delay.ms", "500", "0"),
        ("blumfeld.share.retry.delay.max.ms", "60000", "1"),
    ],
)
def test_only_the_change_towards_loss_needs_a_confirmation(place, key, safer, riskier):
    [step] = topic_plan(Topic(configs={key: riskier}), **{place: {key: safer}}).steps
    assert step.risk.name == f"t/{key}={riskier}"
    [step] = topic_plan(Topic(configs={key: safer}), **{place: {key: riskier}}).steps
    assert step.risk is None


def test_another_spelling_is_no_change_and_pinning_a_default_is_harmless():
    wanted = Topic(configs={"cleanup.policy": "delete, compact", "preallocate": "False"})
    found = {"cleanup.policy": "compact,delete", "preallocate": "false"}
    assert topic_plan(wanted, own=found).steps == []
    assert [each.risk for each in topic_plan(wanted, inherited=found).steps] == [None, None]
    assert topic_plan(wanted, own=found | {"cleanup.policy": "compact"}).steps[0].risk


def test_what_the_file_omits_is_listed_and_kept():
    plan = topic_plan(Topic(), own={"retention.ms": "-1"})
    assert (plan.steps, plan.refusals, plan.omitted) == ([], [], ["topic t: retention.ms=-1"])


def test_more_partitions_need_a_confirmation_and_impossible_changes_name_their_command():
    assert topic_plan(Topic(partitions=4)).steps[0].risk.name == "t/partitions=4"
    fewer, replicas = topic_plan(Topic(partitions=2, replicas=3)).refusals
    assert ("blumfeld replay t --to" in fewer, "blumfeld topic reassign t --to" in replicas) == (True, True)


def test_taking_a_permission_away_needs_a_confirmation():
    denying = frozenset(replace(each, permission=Permission.DENY) for each in READING)
    assert acl_risks(READING, ()) == [None]
    assert acl_risks(frozenset(), READING) == ["a/remove:topic:t"]
    assert acl_risks(READING | denying, READING) == ["a/deny:topic:t"]
    assert acl_risks(denying, grant_entries("*", "read", "*")) == ["a/deny:topic:t"]
    assert acl_risks(denying, grant_entries("b", "read", "t")) == [None]


def test_the_confirmation_of_one_removal_confirms_no_other():
    writing = frozenset(grant_entries("a", "write", "t"))
    denying = frozenset(replace(each, permission=Permission.DENY) for each in READING)
    assert acl_risks(READING, READING | writing) == ["a/remove:topic:t/keep=read,describe"]
    assert acl_risks(writing, READING | writing) == ["a/remove:topic:t/keep=write,create,describe"]
    assert acl_risks(READING, READING | denying) == ["a/remove-deny:topic:t"]


def test_a_removal_keeps_its_confirmation_after_an_interruption():
    writing = frozenset(grant_entries("a", "write", "t"))
    assert acl_risks(READING, READING | {min(writing)}) == acl_risks(READING, READING | writing)


def test_the_first_entry_of_a_resource_needs_a_confirmation_if_all_users_may_use_it_until_then():
    denying = frozenset(replace(each, permission=Permission.DENY) for each in READING)
    of_other = grant_entries("b", "write", "t")
    assert acl_risks(READING, (), is_open_without_entries=True) == ["a/restrict:topic:t"]
    assert acl_risks(denying, (), is_open_without_entries=True) == ["a/restrict:topic:t"]
    assert acl_risks(READING, of_other, is_open_without_entries=True) == [None]


def entries_of(text):
    [(key, value)] = read_yaml(f"a: {text}", "f").entries()
    return read_service(key, value, None).acls


OPERATIONS_BY_TYPE = [(kind, operation) for kind, operations in OPERATIONS.items() for operation in sorted(operations)]


@st.composite
def acls(draw):
    kind, operation = draw(st.sampled_from(OPERATIONS_BY_TYPE))
    is_cluster = kind is AclResourceType.CLUSTER
    names = ["kafka-cluster"] if is_cluster else ["t", "on", "*"] + ["t*", "t,u"] * (kind is AclResourceType.GROUP)
    name = draw(st.sampled_from(names))
    return Acl(
        resource_type=kind,
        resource_name=name,
        pattern_type=draw(st.sampled_from([PatternType.LITERAL, PatternType.PREFIXED][: 1 + (name == "t")])),
        principal="User:a",
        host=draw(st.sampled_from(["*", "*", "10.0.0.1"])),
        operation=operation,
        permission=draw(st.sampled_from([Permission.ALLOW, Permission.ALLOW, Permission.DENY])),
    )


@given(st.frozensets(acls(), max_size=20), st.booleans())
def test_exported_fields_give_back_exactly_the_entries(entries, has_grant):
    entries |= READING if has_grant else frozenset()
    fields = service_fields("a", entries)
    assert entries_of(json.dumps(fields)) == entries
    assert not has_grant or "t" in fields["read"]


@pytest.mark.parametrize(("kind", "operation"), OPERATIONS_BY_TYPE)
def test_each_suggested_line_allows_the_denied_request(kind, operation):
    name = "kafka-cluster" if kind is AclResourceType.CLUSTER else "010"
    for line in lines_that_allow(Access("User:a", "", operation, kind, name)):
        entries = {(each.resource_type, each.resource_name, each.operation) for each in entries_of(f"{{{line}}}")}
        implying = [operation.READ] * (operation is operation.DESCRIBE)
        assert entries & {(kind, name, each) for each in (operation, *implying)}
