"""Each printed command of a denial allows the denied access, and the first one allows a producer."""

import shlex

import pytest

from broker.security.authorizer import AccessRules, Authorizer
from cli.acl import run as acl_commands
from cli.acl.command import add
from client.admin.access_checks import AccessCheck
from cluster.net.tls_server import denial_of
from cluster.security.acls import CLUSTER_NAME, OPERATIONS, Access, AccessReason, AclOperation, AclResourceType
from testkit.temporary.denials import denials_of
from tools.security.acl_rules import new_entries

TOPIC, CLUSTER = AclResourceType.TOPIC, AclResourceType.CLUSTER
IDEMPOTENT_WRITE = Access("User:shop", "127.0.0.1", AclOperation.IDEMPOTENT_WRITE, CLUSTER, CLUSTER_NAME)
NAMES = {
    TOPIC: "orders",
    AclResourceType.GROUP: "anna's $group",
    AclResourceType.TRANSACTIONAL_ID: "-copy 1",
    CLUSTER: CLUSTER_NAME,
}
ACCESSES = [
    Access("User:shop", "127.0.0.1", operation, kind, name)
    for kind, name in NAMES.items()
    for operation in sorted(OPERATIONS[kind] - {AclOperation.IDEMPOTENT_WRITE})
]


def subject_after(command):
    options = add.make_context("add", shlex.split(command)[3:]).params
    for name in ("style", "bootstrap_server", "directory", "timeout_ms", "settings", "settings_file"):
        del options[name]
    return Authorizer(new_entries(acl_commands.rules(**options)), AccessRules()).subject("User:shop", "127.0.0.1")


@pytest.mark.parametrize("access", ACCESSES, ids=lambda each: f"{each.operation.name}-{each.resource_type.name}")
def test_each_command_allows_the_access(access):
    [denial] = denials_of([access], {})
    assert denial.commands
    for command in denial.commands:
        assert command in str(denial)
        assert subject_after(command).may(access.operation, (access.resource_type, access.resource_name))


def test_the_first_command_of_a_producers_denials_allows_it_to_write():
    describe = Access("User:shop", "127.0.0.1", AclOperation.DESCRIBE, TOPIC, "orders")
    of_another_user = describe._replace(principal="User:other", resource_name="other")
    for denial in denials_of([IDEMPOTENT_WRITE, describe, of_another_user], {})[:2]:
        assert subject_after(denial.commands[0]).may(AclOperation.WRITE, (TOPIC, "orders"))
        assert "other" not in str(denial)


def test_a_client_that_disconnects_during_its_handshake_is_not_said_to_lack_the_ca_file():
    [denial] = denials_of([denial_of(ConnectionResetError())], {})
    assert "harmless if the client was closed" in str(denial)


def test_no_command_is_suggested_for_a_wildcard_or_for_what_is_allowed_now():
    wildcard, allowed = ACCESSES[0]._replace(resource_name="*"), ACCESSES[0]
    checks = {allowed: AccessCheck(access=allowed, reason=AccessReason.SUPER_USER, entries=())}
    assert [each.commands for each in denials_of([wildcard, allowed], checks)] == [(), ()]
