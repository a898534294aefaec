"""An explanation agrees with the decision, and its cures allow the access."""

import shlex

from hypothesis import given
from hypothesis import strategies as st

from broker.security import recent_denials
from broker.security.authorizer import CLUSTER, AccessRules, Authorizer
from broker.security.explanations import explain
from broker.security.recent_denials import RecentDenials
from cli.acl import command, run
from client.admin.access_checks import AccessCheck
from cluster.security.acls import OPERATIONS, Access, AccessReason, AclOperation, AclResourceType
from tests.unit.broker.security.acl_entries import ENTRIES, HOST
from tools.reports.access import cures
from tools.security.acl_rules import build_filters, new_entries

TOPIC = AclResourceType.TOPIC


def result_of(steps):
    try:
        while True:
            next(steps)
    except StopIteration as end:
        return end.value


def checked(access, acls, rules):
    authorizer = Authorizer(acls, rules)
    reason, entries = result_of(explain(access, authorizer, acls))
    subject = authorizer.subject(access.principal, access.host)
    may_create_any = access.operation is AclOperation.CREATE and subject.may(AclOperation.CREATE, CLUSTER)
    assert reason.is_allowed == (may_create_any or subject.may(access.operation, (TOPIC, access.resource_name)))
    assert bool(entries) == (reason in (AccessReason.ALLOW_ENTRY, AccessReason.DENY_ENTRY))
    return AccessCheck(access=access, reason=reason, entries=tuple(entries))


def after_command(line, acls):
    _, _, name, *arguments = shlex.split(line)
    given = command.acl.commands[name].make_context(name, arguments).params
    rules = run.rules(**{key: given[key] for key in run.rules.__annotations__ if key in given})
    if name == "add":
        return acls | set(new_entries(rules))
    return {acl for acl in acls if not any(each.matches(acl) for each in build_filters(rules))}


@given(
    st.frozensets(ENTRIES.filter(lambda acl: acl.operation in (AclOperation.ALL, *OPERATIONS[TOPIC])), max_size=8),
    st.sampled_from(["a", "ab", "b"]),
    st.sampled_from(sorted(OPERATIONS[TOPIC])),
    st.booleans(),
)
def test_following_the_cures_allows_any_access_within_two_rounds(acls, name, operation, allow_if_no_acl):
    access, rules = Access("User:alice", HOST, operation, TOPIC, name), AccessRules(allow_if_no_acl=allow_if_no_acl)
    for _ in range(2):
        for line in cures(checked(access, acls, rules)):
            acls = after_command(line, acls)
    assert checked(access, acls, rules).reason.is_allowed


def test_no_cure_allows_all_resources_because_a_client_has_asked_for_that_name():
    assert cures(checked(Access("User:eve", HOST, AclOperation.READ, TOPIC, "*"), [], AccessRules())) == []


def test_one_principal_does_not_crowd_out_the_denials_of_another():
    denials, alice = RecentDenials(), Access("User:alice", HOST, AclOperation.READ, TOPIC, "orders")
    denials.add(alice, 1)
    denials.add(alice, 2)
    for number in range(1000):
        denials.add(alice._replace(principal="User:eve", resource_name=str(number)), 3)
    assert dict(denials.items())[alice] == (2, 2)
    assert len(list(denials.items())) == 1 + recent_denials.DENIALS_OF_PRINCIPAL_MAX
    for number in range(1000):
        denials.add(alice._replace(principal=f"User:{number}"), 4)
    assert len(list(denials.items())) == recent_denials.PRINCIPALS_MAX
