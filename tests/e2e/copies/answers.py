"""A cluster with every kind of state, and the answers by which two clusters are compared."""

import json
import re
import shlex

import click
from click.testing import CliRunner

from blumfeld.sync import Admin, Producer, ShareConsumer
from cli.main import main
from client.admin.admin import ConfigResource, ResourceType
from cluster.config.store import parse_store_url
from cluster.host.stores import open_bucket
from cluster.seams import StoreError
from tests.e2e.harness import wait_for
from tools.backup.bucket_contents import find_cluster, read_contents
from tools.copying.errors import BackupError
from tools.copying.progress import Progress

TOPICS = ("orders", "users", "emptied", "jobs", "dlq.jobs", "large", "encoded")
SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "1",
}
#: The arguments with which each command is asked.
QUESTIONS = {
    "consume": [
        *(f"{topic} --until end --json {option}" for topic in TOPICS for option in ("", "--uncommitted")),
        "users --latest --csv",
        "orders --count-by cents",
    ],
    "replay": ["dlq.jobs", "dlq.jobs --error odd", "orders --to large", "orders --to jobs"],
    "cat": ["-C -t users -e -q -J", "-Q -t emptied:0:-2"],
    "topic describe": [f"{topic} --format json" for topic in TOPICS],
    "topic elect": ["orders -p 0 --unclean --dry-run"],
    "topic give-up": ["orders -p 0 --dry-run"],
    "topic list": [""],
    "group config": ["workers", "unborn"],
    "group describe": ["billing --format json", "workers --format json"],
    "group lag": ["billing workers --format json"],
    "group list": [""],
    "group redrive": ["workers --dry-run"],
    "group seek": ["billing --to beginning --dry-run", "workers --to beginning --dry-run"],
    "group wait": ["finished --consumed --topic users"],
    "transaction hanging": [""],
    "schema check": ["encoded-value {schema}"],
    "schema diff": ["encoded-value"],
    "schema level": ["encoded-value"],
    "schema list": [""],
    "schema show": ["encoded-value", "--id 1"],
    "cluster balance": ["--dry-run"],
    "cluster config": ["log.cleaner.backoff"],
    "cluster give-up": ["1 --dry-run"],
    "feature list": [""],
    "feature update": ["share.version 1 --dry-run"],
    "user list": [""],
    "acl check": ["alice --producer --topic orders", "alice --producer --topic users"],
    "acl list": [""],
    "acl remove": ["--topic orders --dry-run"],
    "quota list": [""],
    "quota set": ["producer_byte_rate=5 --user alice --dry-run"],
}
#: Only the exit codes are compared, because the text describes the nodes and their past.
ABOUT_NODES = (
    "cluster status",
    "doctor",
    "explain",
    "quorum status",
    "acl denials",
    "watch --once",
    "cluster drain --dry-run 1",
)
#: The fields of JSON that may differ.
UNCOMPARED = {
    *("id", "leader_epoch"),
    # These measure the disks and the time.
    *("size_bytes", "free_bytes", "tiers", "time_lag_ms", "oldest_unread_ms"),
    # These count from when the group's start offset was set.
    *("given_up", "total_given_up"),
    # A copy may set what its source inherits, so the values in effect are compared instead.
    "configs",
}


def commands(group=main, path=()):
    context = click.Context(group)
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        if isinstance(command, click.Group):
            yield from commands(command, (*path, name))
        else:
            yield " ".join((*path, name)), command


class Lab:
    uncompared = UNCOMPARED

    def __init__(self, cluster, store):
        self.cluster, self.store, self.schema = cluster, store, store.parent / "schema.avsc"

    def ask(self, line):
        words = shlex.split(line.replace("{schema}", str(self.schema)))
        place = ["-b", self.cluster.bootstrap] if words[0] == "cat" else ["--dir", str(self.cluster.local.directory)]
        result = CliRunner().invoke(main, [*words, *place], catch_exceptions=False)
        return result.exit_code, result.stdout, result.stderr

    def run(self, line):
        code, output, errors = self.ask(line)
        assert code == 0, f"{line}: {output}{errors}"
        return output

    def restart(self):
        """The leader epochs rise."""
        self.cluster.kill(1)
        self.cluster.start(1)

    def answers(self):
        found = {line: self.ask(line)[0] for line in ABOUT_NODES}
        for line in (f"{name} {each}" for name, arguments in QUESTIONS.items() for each in arguments):
            code, output, errors = self.ask(line)
            assert code != click.UsageError.exit_code, f"{line}: {errors}"
            if "--format json" in line:
                output = json.dumps(json.loads(output, object_hook=self._compared_fields))
            # Partitions have no common order, and the mirror's own topic and group widen the tables.
            lines = (output + errors).replace(self.cluster.bootstrap, "").splitlines()
            found[line] = code, sorted(" ".join(it.split()) for it in lines if not re.search("blumfeld.mirror", it))
        with Admin(bootstrap_servers=self.cluster.bootstrap) as admin:
            configs = admin.describe_configs([ConfigResource(ResourceType.TOPIC, name) for name in TOPICS])
        return found | {f"{it.name} of {topic.name}": it.value for topic, entries in configs.items() for it in entries}

    def _compared_fields(self, fields):
        return {name: value for name, value in fields.items() if name not in self.uncompared}


def create_topics_and_rights(lab, rng):
    tiered = "--config remote.storage.enable=true"
    for line in (
        f"topic create orders -p {rng.randint(2, 3)} {tiered} --config retention.ms=-1",
        "topic create users -p 1 --config cleanup.policy=compact",
        f"topic create dlq.jobs -p 1 --config errors.deadletterqueue.group.enable=true {rng.choice(('', tiered))}",
        *(f"topic create {name} -p 1" for name in ("emptied", "jobs", "large", "encoded")),
        "group config workers --set errors.deadletterqueue.topic.name=dlq.jobs --set share.auto.offset.reset=earliest "
        f"--set errors.deadletterqueue.copy.record.enable={rng.choice(('true', 'false'))}",
        "group config unborn --set share.auto.offset.reset=earliest",
        "cluster config --set log.cleaner.backoff.ms=14000",
        "user create alice --password alicealice",
        "acl add --allow-principal alice --producer --topic orders",
        f"quota set producer_byte_rate={rng.randrange(1000, 10**6)} --user alice",
    ):
        lab.run(line)
    for names in ("a", "ab"):
        fields = [{"name": name, "type": "int", "default": 0} for name in names]
        lab.schema.write_text(json.dumps({"type": "record", "name": "R", "fields": fields}))
        lab.run("schema register encoded-value {schema}")
    lab.run("schema level encoded-value --set FULL")


def write_records(lab, rng):
    with Producer(bootstrap_servers=lab.cluster.bootstrap, transactional_id="shop") as producer:
        for end in rng.sample([producer.commit, producer.commit, producer.abort], 3):
            producer.begin()
            for number in range(rng.randint(6, 20)):
                producer.send("orders", json.dumps({"cents": rng.randrange(4)}), partition=number % 2)
                producer.send("users", rng.choice((None, b"\xff", b"x")), key=str(rng.randrange(5)), headers={"h": ""})
                producer.send("emptied", b"x")
                producer.send("encoded", b"\0\0\0\0\1%c" % (2 * number))
            producer.flush()
            end()


def write_dead_letters(lab, number):
    with Producer(bootstrap_servers=lab.cluster.bootstrap) as producer:
        for each in range(number):
            marks = {"topic": "jobs", "group": "workers", "message": ("even", "odd")[each % 2]}
            producer.send("dlq.jobs", str(each), headers={f"__dlq.errors.{name}": it for name, it in marks.items()})


def reject_a_job(lab):
    with Producer(bootstrap_servers=lab.cluster.bootstrap) as producer:
        producer.send("jobs", b"bad")
    with ShareConsumer(bootstrap_servers=lab.cluster.bootstrap, group_id="workers") as consumer:
        consumer.subscribe("jobs")
        next(iter(consumer)).reject()
    wait_for(lambda: lab.run("consume dlq.jobs --until end --json") or None, "a dead letter")


async def point_ms(store, cluster=None):
    bucket = open_bucket(parse_store_url(store.as_uri()), 15_000)
    try:
        contents = await read_contents(bucket, await find_cluster(bucket, cluster), Progress())
    except (BackupError, StoreError):
        return 0
    return contents.point.taken_ms if contents.point and not contents.damage else 0


def sent(output):
    return int(re.search(r"sen[dt] (\d+)", output)[1])
