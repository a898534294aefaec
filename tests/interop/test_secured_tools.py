"""Kafka's tools print the same for a secured Blumfeld cluster as for Apache Kafka, for users with and without ACLs.

Each step below runs on both clusters, and the complete output is compared.
"""

import re
from collections.abc import Iterator
from contextlib import ExitStack
from typing import NamedTuple

import pytest

from tests.e2e.security.logins import java
from tests.interop.clients import CLIENTS
from tests.interop.jvm import ProgramResult, shared_jvm
from tests.interop.runs import need
from tests.interop.secured import USERS, Secured, secured_blumfeld, secured_kafka

pytestmark = pytest.mark.release


ACLS = "org.apache.kafka.tools.AclCommand"
CONFIGS = "kafka.admin.ConfigCommand"
TOPICS = "org.apache.kafka.tools.TopicCommand"
GROUPS = "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand"
PRODUCER = "org.apache.kafka.tools.ConsoleProducer"
CONSUMER = "org.apache.kafka.tools.consumer.ConsoleConsumer"
OFFSETS = "org.apache.kafka.tools.GetOffsetShell"
QUORUM = "org.apache.kafka.tools.MetadataQuorumCommand"
LOG_DIRS = "org.apache.kafka.tools.LogDirsCommand"
TRANSACTIONS = "org.apache.kafka.tools.TransactionsCommand"
FEATURES = "org.apache.kafka.tools.FeatureCommand"
TOKENS = "org.apache.kafka.tools.DelegationTokenCommand"
ELECTION = "org.apache.kafka.tools.LeaderElectionCommand"
REASSIGN = "org.apache.kafka.tools.reassign.ReassignPartitionsCommand"


class Step(NamedTuple):
    """One run of a tool by a user. `stdin` is a producer's input. The user "nobody" has invalid credentials."""

    who: str
    tool: str
    arguments: str
    stdin: str = ""


STEPS = [
    Step("admin", TOPICS, "--create --topic alice-words"),
    Step("admin", TOPICS, "--create --topic bob-words"),
    # Before any ACLs exist.
    Step("alice", TOPICS, "--list"),
    Step("alice", TOPICS, "--describe --topic alice-words"),
    Step("alice", TOPICS, "--create --topic alice-others"),
    Step("alice", ACLS, "--list"),
    Step("alice", ACLS, "--add --allow-principal User:alice --operation All --topic alice-words"),
    Step("alice", PRODUCER, "--topic alice-words", "one\n"),
    Step("alice", CONSUMER, "--topic alice-words --from-beginning --group alice-readers --timeout-ms 5000"),
    Step("nobody", TOPICS, "--list"),
    # Creating ACLs.
    Step("admin", ACLS, "--add --allow-principal User:alice --producer --resource-pattern-type prefixed --topic al"),
    Step("admin", ACLS, "--add --allow-principal User:alice --consumer --topic alice-words --group alice-readers"),
    Step("admin", ACLS, "--add --allow-principal User:bob --operation All --topic bob-words --group * "),
    Step("admin", ACLS, "--add --deny-principal User:bob --deny-host 10.0.0.1 --operation Write --topic bob-words"),
    Step("admin", ACLS, "--add --allow-principal User:bob --operation ClusterAction --cluster"),
    Step("admin", ACLS, "--add --allow-principal User:bob --transactional-id moves --operation Write"),
    Step("admin", ACLS, "--add --allow-principal User:bob --user-principal User:alice --operation DescribeTokens"),
    Step("admin", ACLS, "--list"),
    Step("admin", ACLS, "--list --topic alice-words --resource-pattern-type match"),
    Step("admin", ACLS, "--list --principal User:alice"),
    Step("admin", ACLS, "--add --allow-principal alice --operation Read --topic alice-words"),
    Step("admin", ACLS, "--add --allow-principal User:alice --operation Read --cluster"),
    Step("admin", ACLS, "--remove --force --allow-principal User:bob --operation ClusterAction --cluster"),
    Step("admin", ACLS, "--remove --force --topic nothing-there"),
    Step("admin", ACLS, "--list --cluster"),
    # With the ACLs.
    Step("alice", TOPICS, "--list"),
    Step("alice", TOPICS, "--describe"),
    Step("alice", TOPICS, "--describe --topic bob-words"),
    Step("alice", TOPICS, "--create --topic alice-others"),
    Step("alice", TOPICS, "--create --topic others"),
    Step("alice", TOPICS, "--alter --topic alice-words --partitions 2"),
    Step("alice", TOPICS, "--delete --topic alice-words"),
    Step("alice", PRODUCER, "--topic alice-words", "one\ntwo\n"),
    Step("alice", PRODUCER, "--topic bob-words", "three\n"),
    Step("alice", PRODUCER, "--topic alice-words --producer-property acks=1", "three\n"),
    Step("alice", CONSUMER, "--topic alice-words --from-beginning --group alice-readers --max-messages 3"),
    Step("alice", CONSUMER, "--topic alice-words --from-beginning --group others --timeout-ms 5000"),
    Step("alice", CONSUMER, "--topic bob-words --from-beginning --group alice-readers --timeout-ms 5000"),
    Step("bob", GROUPS, "--list"),
    Step("alice", GROUPS, "--list"),
    Step("alice", GROUPS, "--describe --group alice-readers"),
    Step("alice", GROUPS, "--describe --group others"),
    Step("alice", GROUPS, "--describe --all-groups"),
    Step("bob", GROUPS, "--describe --group alice-readers"),
    Step("alice", GROUPS, "--reset-offsets --group alice-readers --topic alice-words --to-earliest --execute"),
    Step("alice", GROUPS, "--delete --group alice-readers"),
    Step("alice", GROUPS, "--delete-offsets --group alice-readers --topic alice-words"),
    Step("admin", GROUPS, "--delete --group alice-readers"),
    Step("alice", OFFSETS, "--topic alice-words"),
    Step("alice", OFFSETS, "--topic-partitions bob-words:0"),
    Step("alice", QUORUM, "describe --status"),
    Step("alice", LOG_DIRS, "--describe --topic-list alice-words"),
    Step("alice", TRANSACTIONS, "list"),
    Step("alice", TRANSACTIONS, "describe --transactional-id moves"),
    Step("alice", FEATURES, "upgrade --feature group.version=1"),
    Step("alice", TOKENS, "--create --max-life-time-period -1"),
    Step("alice", TOKENS, "--describe"),
    Step("alice", ELECTION, "--election-type preferred --all-topic-partitions"),
    Step("alice", REASSIGN, "--list"),
    # Configurations, users and quotas.
    Step("alice", CONFIGS, "--describe --topic alice-words"),
    Step("alice", CONFIGS, "--alter --topic alice-words --add-config retention.ms=5"),
    Step("alice", CONFIGS, "--describe --broker 1"),
    Step("alice", CONFIGS, "--describe --entity-type users"),
    Step("alice", CONFIGS, "--alter --user alice --add-config SCRAM-SHA-256=[password=new]"),
    Step("alice", CONFIGS, "--alter --user alice --add-config producer_byte_rate=1024"),
    Step("admin", CONFIGS, "--alter --user carol --add-config SCRAM-SHA-256=[iterations=8192,password=of-carol]"),
    Step("admin", CONFIGS, "--alter --user carol --add-config SCRAM-SHA-512=[password=of-carol]"),
    Step("admin", CONFIGS, "--alter --user carol --add-config SCRAM-SHA-512=[iterations=100,password=of-carol]"),
    Step(
        "admin",
        CONFIGS,
        "--alter --user dave --add-config SCRAM-SHA-256=[iterations=8192,password=x],SCRAM-SHA-512=[password=x]",
    ),
    Step("admin", CONFIGS, "--describe --user dave"),
    Step("admin", CONFIGS, "--describe --user carol"),
    Step("admin", CONFIGS, "--describe --entity-type users"),
    Step("carol", TOPICS, "--list"),
    Step("admin", CONFIGS, "--alter --user carol --delete-config SCRAM-SHA-256"),
    Step("admin", CONFIGS, "--alter --user carol --delete-config SCRAM-SHA-256"),
    Step("admin", CONFIGS, "--describe --user carol"),
    Step("admin", CONFIGS, "--alter --user alice --add-config producer_byte_rate=1048576,consumer_byte_rate=2097152"),
    Step("admin", CONFIGS, "--alter --user alice --client app --add-config request_percentage=50.5"),
    Step("admin", CONFIGS, "--alter --user-defaults --add-config controller_mutation_rate=10"),
    Step("admin", CONFIGS, "--alter --client-defaults --add-config producer_byte_rate=1000"),
    Step("admin", CONFIGS, "--alter --user alice --client-defaults --add-config consumer_byte_rate=7"),
    Step("admin", CONFIGS, "--alter --client app --add-config producer_byte_rate=9000000"),
    Step("admin", CONFIGS, "--alter --entity-type ips --entity-name 10.0.0.1 --add-config connection_creation_rate=5"),
    Step("admin", CONFIGS, "--alter --ip-defaults --add-config connection_creation_rate=100"),
    Step("admin", CONFIGS, "--alter --ip nowhere.example --add-config connection_creation_rate=5"),
    Step("admin", CONFIGS, "--alter --ip 10.0.0.1 --add-config producer_byte_rate=5"),
    Step("admin", CONFIGS, "--alter --user alice --add-config producer_byte_rate=0"),
    Step("admin", CONFIGS, "--alter --user alice --add-config producer_byte_rate=-5"),
    Step("admin", CONFIGS, "--alter --user alice --add-config producer_byte_rate=1.5"),
    Step("admin", CONFIGS, "--alter --user alice --add-config nonsense=5"),
    Step("admin", CONFIGS, "--describe --user alice"),
    Step("admin", CONFIGS, "--describe --entity-type users"),
    Step("admin", CONFIGS, "--describe --entity-type clients"),
    Step("admin", CONFIGS, "--describe --entity-type users --entity-type clients"),
    Step("admin", CONFIGS, "--describe --user alice --entity-type clients"),
    Step("admin", CONFIGS, "--describe --entity-type ips"),
    Step("admin", CONFIGS, "--describe --ip 10.0.0.1"),
    Step("admin", CONFIGS, "--alter --user alice --delete-config producer_byte_rate,consumer_byte_rate"),
    Step("admin", CONFIGS, "--alter --user alice --delete-config request_percentage"),
    Step("admin", CONFIGS, "--describe --user alice"),
    Step("admin", CONFIGS, "--alter --user bob --delete-config SCRAM-SHA-256,SCRAM-SHA-512"),
    Step("admin", CONFIGS, "--describe --user bob"),
]

#: A pattern for output that differs between clusters -> its replacement.
NOT_COMPARED = {
    r"127\.0\.0\.1:\d+": "ADDRESS",
    r"TopicId: \S+": "TopicId",
    r"adminclient-\d+": "adminclient",
    r"(SCRAM-SHA-512=iterations=\d+), (SCRAM-SHA-256=iterations=\d+)": r"\2, \1",
    r"--command-config \S+": "--command-config",
    # This heading precedes whichever list comes first.
    r"^(ACLs for principal .*)": r"\1\n",
    # Java stack traces.
    r"^\s+at .*|^\s+\.\.\. \d+ more": "",
    # Kafka sometimes includes its internal request object in a denial.
    r"Request Request\(.*\) (is not authorized|needs \w+ permission)\.": "Cluster authorization failed.",
    # Our message adds advice.
    r"Quota (\w+) must be greater than 0": r"\1 must be greater than 0",
    r"(must be greater than 0): to block a client, use an ACL": r"\1",
    r"Configuration (\w+) must be a whole number": r"\1 cannot be a fractional value.",
}


class Clusters(NamedTuple):
    ours: Secured
    theirs: Secured


@pytest.fixture(scope="module")
def clusters(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Clusters]:
    """Two single-node clusters."""
    need(CLIENTS["console"].missing())
    with ExitStack() as stack:
        found = Clusters(
            stack.enter_context(secured_blumfeld(tmp_path_factory.mktemp("ours"), nodes=1)),
            stack.enter_context(secured_kafka(tmp_path_factory.mktemp("kafka"))),
        )
        for cluster in found:
            for name in (*USERS, "carol", "nobody"):
                login = cluster.login(name, "SCRAM-SHA-256")
                settings = "".join(f"{key}={value}\n" for key, value in java(login).items())
                (cluster.folder / f"{name}.properties").write_text(settings)
        yield found


def take(step: Step, cluster: Secured) -> ProgramResult:
    config = str(cluster.folder / f"{step.who}.properties")
    arguments = ["--bootstrap-server", cluster.by_login, "--command-config", config, *step.arguments.split()]
    return shared_jvm().run(step.tool, *arguments, stdin=step.stdin.encode(), variables={})


def normalized(ended: ProgramResult) -> list[str]:
    """Return the exit code and the output, with each paragraph's lines sorted because Java's order varies."""
    text = (ended.output + ended.errors).decode()
    for pattern, name in NOT_COMPARED.items():
        text = re.sub(pattern, name, text, flags=re.MULTILINE)
    paragraphs = ["\n".join(sorted(set(map(str.strip, part.splitlines())))) for part in re.split(r"\n\s*\n", text)]
    return [f"exit code {ended.code}", *sorted(paragraphs)]


def test_every_step_has_the_same_output_as_on_apache_kafka(clusters: Clusters) -> None:
    found = [(step, normalized(take(step, clusters.ours)), normalized(take(step, clusters.theirs))) for step in STEPS]
    different = [
        f"{step.who}: {step.tool} {step.arguments}\n  here     {ours}\n  in Kafka {theirs}"
        for step, ours, theirs in found
        if ours != theirs
    ]
    assert not different, "\n".join(different)
