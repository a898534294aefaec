"""Tests for the requests, output and input validation of `user`, `acl` and `quota`."""

import json
from pathlib import Path

import pytest

from cluster.security.acls import Acl, AclOperation, AclResourceType, PatternType, Permission
from cluster.security.scram import ScramMechanism, salted_password
from tests.unit.cli.conftest import Run
from tests.unit.client.fake_cluster import FakeCluster

BOTH = set(ScramMechanism)


def passwords(fake: FakeCluster, user: str, password: str) -> set[ScramMechanism]:
    """Return the mechanisms for which `password` is the user's password."""
    return {
        mechanism
        for (name, mechanism), (iterations, salt, salted) in fake.rights.users.items()
        if name == user and salted == salted_password(mechanism, password, salt, iterations)
    }


@pytest.mark.long
@pytest.mark.parametrize("given", ["s3cret", "s3cret\n", "s3cret\r\n", "\ufeffs3cret\n"])
def test_a_password_is_read_from_stdin(run: Run, fake: FakeCluster, given: str) -> None:
    output = run("user", "create", "alice", given=given)
    assert output.output == "created user alice, who logs in with SCRAM-SHA-256 or SCRAM-SHA-512\n"
    assert passwords(fake, "alice", "s3cret") == BOTH


def test_a_password_can_be_given_in_a_file_or_on_the_command_line(run: Run, fake: FakeCluster, tmp_path: Path) -> None:
    file = tmp_path / "password"
    file.write_text(" pä ss \n", "utf-8")
    assert run("user", "create", "alice", "--password-file", str(file)).exit_code == 0
    assert passwords(fake, "alice", " pä ss ") == BOTH
    output = run("user", "create", "alice", "--password", "new", "--mechanism", "scram-sha-256", "--iterations", "8192")
    assert output.output == "changed the password of alice, who logs in with SCRAM-SHA-256\n"
    assert passwords(fake, "alice", "new") == {ScramMechanism.SCRAM_SHA_256}
    assert passwords(fake, "alice", " pä ss ") == {ScramMechanism.SCRAM_SHA_512}


@pytest.mark.parametrize(
    ("arguments", "given", "expected"),
    [
        ((), "", "the standard input is empty: a user needs a password"),
        ((), "\n", "the standard input is empty"),
        ((), "s3cret\nother\n", "has several lines"),
        ((), b"\xff", "is not UTF-8"),
        ((), "s3cret" * 1000, "is too long for a password"),
        ((), "s3\0cret", "a null character"),
        (("--password", "s3cret", "--password-file", "-"), "s3cret", "cannot be combined"),
        (("--password-file", "/no/such"), "", "/no/such cannot be read"),
        (("--password", "s3cret", "--iterations", "10"), "", "4096<=x<=16384"),
    ],
)
def test_an_invalid_password_is_rejected(
    run: Run, fake: FakeCluster, arguments: tuple[str, ...], given: str | bytes, expected: str
) -> None:
    result = run("user", "create", "alice", *arguments, given=given)
    assert (result.exit_code, expected in result.output) == (2, True), result.output
    assert "s3cret" not in result.output
    assert not fake.rights.users


def test_user_names_are_escaped_in_output_and_quoted_in_suggested_commands(run: Run) -> None:
    name = "eve; reboot\nroot"
    output = run("user", "create", name, given="a").output
    output += run("user", "list", "--format", "kafka").output
    output += run(
        "acl", "add", "--allow-principal", name, "--producer", "--topic", "orders", "--format", "kafka"
    ).output
    output += run("quota", "set", "producer_byte_rate=1", "--user", name).output
    gone = run("user", "delete", name, name)
    assert "\nroot" not in output + gone.stdout + gone.stderr
    assert "--principal 'eve; reboot\\nroot'" in gone.stderr


def test_users_are_listed_and_deleted(run: Run, fake: FakeCluster) -> None:
    assert run("user", "list").stderr == "no users yet -> create one: blumfeld user create alice\n"
    run("user", "create", "alice", given="a")
    run("user", "create", "bob", "--mechanism", "SCRAM-SHA-512", given="b")
    assert run("user", "list").output == (
        "USER   LOGS IN BY\nalice  SCRAM-SHA-256, SCRAM-SHA-512\nbob    SCRAM-SHA-512\n"
    )
    assert run("user", "list", "--format", "kafka").output == "alice\nbob\n"
    listed = json.loads(run("user", "list", "--format", "json").output)
    assert listed[1] == {"user": "bob", "credentials": [{"mechanism": "SCRAM-SHA-512", "iterations": 4096}]}
    run("acl", "add", "--allow-principal", "alice", "--operation", "all", "--topic", "orders")
    gone = run("user", "delete", "alice", "eve")
    assert gone.exit_code == 3
    assert gone.stdout == "deleted user alice\n"
    assert (
        "its ACLs remain and would apply to a new user with this name -> blumfeld acl remove --principal alice"
        in gone.stderr
    )
    assert "RESOURCE_NOT_FOUND eve" in gone.stderr
    assert {user for user, _ in fake.rights.users} == {"bob"}


def entry(operation: AclOperation, **changes: object) -> Acl:
    values = {
        "resource_type": AclResourceType.TOPIC,
        "resource_name": "orders",
        "pattern_type": PatternType.LITERAL,
        "principal": "User:alice",
        "host": "*",
        "operation": operation,
        "permission": Permission.ALLOW,
    }
    return Acl(**{**values, **changes})  # type: ignore[arg-type]


IN_GROUP = {"resource_type": AclResourceType.GROUP, "resource_name": "billing"}
IN_TRANSACTION = {"resource_type": AclResourceType.TRANSACTIONAL_ID, "resource_name": "tx"}
ON_CLUSTER = {"resource_type": AclResourceType.CLUSTER, "resource_name": "kafka-cluster"}
PREFIXED = {"pattern_type": PatternType.PREFIXED}

#: The ACLs that kafka-acls.sh creates for the same options, except where a comment notes a difference.
ADDED = [
    ("--allow-principal User:alice --operation all --topic orders", {entry(AclOperation.ALL)}),
    ("--allow-principal alice --topic orders --operation Read", {entry(AclOperation.READ)}),
    (
        "--allow-principal alice --producer --topic orders --transactional-id tx",
        {
            *(entry(each) for each in (AclOperation.WRITE, AclOperation.DESCRIBE, AclOperation.CREATE)),
            *(entry(each, **IN_TRANSACTION) for each in (AclOperation.WRITE, AclOperation.DESCRIBE)),
        },
    ),
    (
        "--allow-principal alice --consumer --topic orders --group billing",
        {entry(AclOperation.READ), entry(AclOperation.DESCRIBE), entry(AclOperation.READ, **IN_GROUP)},
    ),
    (
        "--allow-principal alice --producer --idempotent --topic orders",
        {
            *(entry(each) for each in (AclOperation.WRITE, AclOperation.DESCRIBE, AclOperation.CREATE)),
            entry(AclOperation.IDEMPOTENT_WRITE, **ON_CLUSTER),
        },
    ),
    (
        # A prefix of "*" would mean names that begin with a star.
        "--allow-principal alice --consumer --topic orders --group * --resource-pattern-type prefixed",
        {
            entry(AclOperation.READ, **PREFIXED),
            entry(AclOperation.DESCRIBE, **PREFIXED),
            entry(AclOperation.READ, resource_type=AclResourceType.GROUP, resource_name="*"),
        },
    ),
    (
        "--deny-principal * --deny-host 10.0.0.1 --deny-host 10.0.0.2 --operation alter-configs --cluster",
        {
            entry(
                AclOperation.ALTER_CONFIGS,
                **ON_CLUSTER,
                principal="User:*",
                host=host,
                permission=Permission.DENY,
            )
            for host in ("10.0.0.1", "10.0.0.2")
        },
    ),
]


@pytest.mark.long
@pytest.mark.parametrize(("options", "entries"), ADDED)
def test_added_acls_match_kafka_acls_and_are_removed_by_the_same_options(
    run: Run, fake: FakeCluster, options: str, entries: set[Acl]
) -> None:
    other = entry(AclOperation.READ, principal="User:other")
    fake.rights.acls.add(other)
    added = run("acl", "add", *options.split())
    assert added.exit_code == 0, added.output
    assert fake.rights.acls == {*entries, other}
    options = options.replace("--idempotent", "--cluster").replace("type prefixed", "type any")
    trial = run("acl", "remove", *options.split(), "--dry-run")
    assert trial.output.endswith("would be removed\n")
    assert fake.rights.acls == {*entries, other}
    assert run("acl", "remove", *options.split()).exit_code == 0
    assert fake.rights.acls == {other}


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ("--topic orders", "specify a principal, such as --allow-principal alice"),
        ("--allow-principal alice", "specify a resource"),
        ("--allow-principal alice --topic orders", "--producer, --consumer, --operation read or --operation all"),
        (
            "--allow-principal alice --topic orders --operation reed",
            "'reed' is not an operation: choose from all, read",
        ),
        ("--allow-principal alice --group g --operation write", "write does not apply to a group: the operations are"),
        ("--allow-principal alice --topic tmp-*", "--topic tmp- --resource-pattern-type prefixed"),
        ("--allow-principal alice --consumer --topic orders", "--consumer needs a --group"),
        ("--allow-principal alice --producer --transactional-id t", "--producer needs a --topic"),
        ("--allow-principal alice --producer --topic t --group g", "--producer and --consumer do not apply to a group"),
        ("--deny-principal alice --producer --topic orders", "--producer and --consumer only allow"),
        ("--deny-principal alice --topic orders --deny-host 10.0.0.0/33", "is not a valid address range"),
        ("--deny-principal alice --topic orders --deny-host eve.example", "names are not resolved"),
        ("--allow-principal alice --topic orders --deny-host 10.0.0.7", "--deny-host needs a --deny-principal"),
        ("--deny-principal alice --topic orders --allow-host 10.0.0.7", "--allow-host needs an --allow-principal"),
    ],
)
def test_invalid_acl_options_are_rejected(run: Run, fake: FakeCluster, options: str, expected: str) -> None:
    result = run("acl", "add", *options.split())
    assert (result.exit_code, expected in " ".join(result.output.split())) == (2, True), result.output
    assert not fake.rights.acls


def test_acls_are_listed_by_resource(run: Run, fake: FakeCluster) -> None:
    assert run("acl", "list").stderr == "no such entries -> create one: blumfeld acl add --help\n"
    fake.rights.acls = {
        entry(AclOperation.READ),
        entry(AclOperation.WRITE, resource_name="ord", principal="User:bob", **PREFIXED),
        entry(AclOperation.READ, **IN_GROUP),
    }
    assert run("acl", "list").output == (
        "PRINCIPAL   PERMISSION  OPERATION  RESOURCE  PATTERN   NAME     HOST\n"
        "User:bob    ALLOW       WRITE      TOPIC     PREFIXED  ord      *\n"
        "User:alice  ALLOW       READ       TOPIC     LITERAL   orders   *\n"
        "User:alice  ALLOW       READ       GROUP     LITERAL   billing  *\n"
    )
    assert len(json.loads(run("acl", "list", "--principal", "alice", "--format", "json").output)) == 2
    assert len(json.loads(run("acl", "list", "--topic", "orders", "--format", "json").output)) == 1
    match = run("acl", "list", "--topic", "orders", "--resource-pattern-type", "match", "--format", "kafka")
    assert match.output == (
        "Current ACLs for resource `ResourcePattern(resourceType=TOPIC, name=ord, patternType=PREFIXED)`:\n"
        "\t(principal=User:bob, host=*, operation=WRITE, permissionType=ALLOW)\n\n"
        "Current ACLs for resource `ResourcePattern(resourceType=TOPIC, name=orders, patternType=LITERAL)`:\n"
        "\t(principal=User:alice, host=*, operation=READ, permissionType=ALLOW)\n\n"
    )


def test_remove_without_a_filter_is_rejected(run: Run, fake: FakeCluster) -> None:
    fake.rights.acls = {entry(AclOperation.READ)}
    assert run("acl", "remove").exit_code == 2
    assert run("acl", "remove", "--principal", "bob").exit_code == 3
    assert fake.rights.acls == {entry(AclOperation.READ)}


def test_a_cluster_without_an_authorizer_says_so(run: Run, fake: FakeCluster) -> None:
    fake.rights.has_authorizer = False
    for arguments in (("list",), ("add", "--allow-principal", "alice", "--producer", "--topic", "orders")):
        output = run("acl", *arguments)
        assert output.exit_code == 1
        assert output.stderr.count("the cluster has no authorizer") == 1


def test_quotas_are_set_and_listed(run: Run, fake: FakeCluster) -> None:
    assert "no quotas" in run("quota", "list").stderr
    output = run("quota", "set", "producer_byte_rate=1.5M", "consumer-byte-rate=2Mi", "--user", "alice")
    assert output.output == "user alice  has  producer_byte_rate=1500000, consumer_byte_rate=2097152\n"
    assert run("quota", "set", "request_percentage=12.5", "--user", "alice", "--client-defaults").exit_code == 0
    assert run("quota", "set", "connection_creation_rate=5", "--ip", "10.0.0.1").exit_code == 0
    dry = run("quota", "set", "controller_mutation_rate=5", "--user-defaults", "--dry-run").output
    assert dry == "any other user  could get  controller_mutation_rate=5\n"
    assert run("quota", "set", "--unset", "consumer_byte_rate", "--user", "alice").exit_code == 0
    assert run("quota", "list").output == (
        "FOR                              QUOTA                     VALUE\n"
        "ip 10.0.0.1                      connection_creation_rate  5\n"
        "user alice                       producer_byte_rate        1500000\n"
        "user alice, any other client-id  request_percentage        12.5\n"
    )
    listed = json.loads(run("quota", "list", "--client-defaults", "--format", "json").output)
    assert listed == [{"entity": {"user": "alice", "client-id": None}, "quotas": {"request_percentage": 12.5}}]


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ("producer_byte_rate=1M", "specify an entity"),
        ("--user alice", "nothing to change"),
        ("producer_byte_rat=1 --user alice", "did you mean producer_byte_rate?"),
        ("producer_byte_rate --user alice", "is not NAME=VALUE"),
        ("producer_byte_rate=-1 --user alice", "expected bytes per second"),
        ("producer_byte_rate=1T --user alice", "expected bytes per second"),
        ("request_percentage=1M --user alice", "expected a number"),
        ("request_percentage=nan --user alice", "expected a number"),
        ("producer_byte_rate=1 --unset producer_byte_rate --user alice", "cannot be both set and unset"),
        ("producer_byte_rate=1 --user alice --user-defaults", "are different quotas"),
        ("producer_byte_rate=1 --user alice --ip 10.0.0.1", "an address quota cannot be combined"),
    ],
)
def test_an_invalid_quota_is_rejected(run: Run, fake: FakeCluster, options: str, expected: str) -> None:
    result = run("quota", "set", *options.split())
    assert (result.exit_code, expected in " ".join(result.output.split())) == (2, True), result.output
    assert not fake.rights.quotas
