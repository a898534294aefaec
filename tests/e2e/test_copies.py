"""A copy answers like its source: after a restore of a backup, a mirror's switch and a restore from the object store.

A seed builds a cluster with every kind of state. Each command of the CLI is either asked on both sides, or is listed
with the reason why it is not.
"""

import asyncio
import json
import os
import random
import re
import shlex
import time
from contextlib import contextmanager
from dataclasses import replace

import click
import pytest
from click.testing import CliRunner

from blumfeld.sync import Admin, Producer, ShareConsumer
from cli.main import main
from client.admin.admin import ConfigResource, ResourceType
from cluster.config.store import parse_store_url
from cluster.host.stores import open_bucket
from cluster.seams import StoreError
from tests.e2e.harness import running_cluster, wait_for
from tests.e2e.test_mirror import Side, with_mirror
from tests.levels import ALL, LEVEL_VARIABLE
from tools.backup.bucket_contents import find_cluster, read_contents
from tools.backup.folder import Folder
from tools.backup.manifest import BackupError
from tools.backup.progress import Progress
from tools.backup.restore import ClusterRestore
from tools.mirror import switch as switching
from tools.mirror.follower import Mirror

SEEDS = range(4 if os.environ.get(LEVEL_VARIABLE) == ALL else 1)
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
        *(f"{topic} --until end --json {option}" for topic in TOPICS for option in ("", "--committed")),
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
NOT_ASKED = {
    "changes the cluster": """produce, verify, topic add-partitions, topic alter, topic clear, topic compact,
        topic create, topic delete, topic delete-records, topic reassign, group delete, group evict, transaction abort,
        schema delete, schema register, cluster remove, cluster reset, cluster unregister, quorum add, quorum remove,
        user create, user delete, acl add, cluster give-up-history""",
    "is about processes or their files": """demo, up, down, logs, node, run, fault, chaos, console, serve, config,
        registry, rest-proxy, salvage, completion""",
    "makes the copies": "backup, restore, store, mirror",
    "shows transactional ids, which no copy has": "transaction describe, transaction list",
}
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
#: What a mirror names as not copied, and the commands that show it.
NOT_MIRRORED = {"passwords": "user list", "configs of brokers": "cluster config"}


def commands(group=main, path=()):
    context = click.Context(group)
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        if isinstance(command, click.Group):
            yield from commands(command, (*path, name))
        else:
            yield " ".join((*path, name)), command


def test_every_command_is_compared_or_has_a_reason():
    reasons = {name.strip(): reason for reason, names in NOT_ASKED.items() for name in names.split(",")}
    asked = {*QUESTIONS, *(line.partition(" -")[0] for line in ABOUT_NODES)}
    for name, command in commands():
        reason = reasons.get(name) or reasons.get(name.split()[0])
        assert (name in asked) == (reason is None), f"{name} belongs in either QUESTIONS or NOT_ASKED"
        if any("--dry-run" in each.opts for each in command.params):
            assert reason != "changes the cluster", f"the dry run of {name} belongs in QUESTIONS"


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


@contextmanager
def running_lab(directory, store=None, **settings):
    if store is None:
        (store := directory / "store").mkdir(parents=True)
    settings |= SETTINGS | {"blumfeld.remote.storage.url": store.as_uri()}
    with running_cluster(directory / "lab", nodes=1, settings=settings) as cluster:
        yield Lab(cluster, store)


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


@pytest.fixture(scope="module", params=SEEDS)
def source(request, tmp_path_factory):
    rng = random.Random(request.param)
    settings = {"blumfeld.remote.upload.max.lag.ms": "2000"}
    settings["log.retention.hours"] = str(rng.randrange(200, 900))
    with running_lab(tmp_path_factory.mktemp("source"), **settings) as lab:
        create_topics_and_rights(lab, rng)
        reject_a_job(lab)
        for is_last in False, True:
            write_records(lab, rng)
            write_dead_letters(lab, rng.randint(4, 9))
            lab.run("replay dlq.jobs --error odd --send")
            lab.run(f"replay orders --to large --field cents={rng.randrange(4)} --send")
            if not is_last:
                lab.run("topic compact users")
                # A snapshot from before the compaction would keep the old values of keys.
                with (lab.cluster.local.directory / "node-1" / "server.properties").open("a") as file:
                    file.write(f"blumfeld.remote.copied.topics={','.join(TOPICS)}\n")
                lab.restart()
        lab.run("topic clear emptied")
        lab.run(f"topic delete-records orders -p 0 --before {rng.randint(1, 3)}")
        lab.run(f"group seek billing --topic orders:0,1 --to {rng.randint(4, 9)}")
        lab.run("group seek finished --topic users --to end")
        lab.expected, built_ms = lab.answers(), time.time() * 1000
        wait_for(lambda: time.sleep(0.3) or asyncio.run(point_ms(lab.store)) > built_ms or None, "a restore point", 120)
        yield lab


@pytest.fixture
def copy(source, tmp_path, monkeypatch):
    monkeypatch.setattr(switching, "_QUIET_S", 0)
    with running_lab(tmp_path, source.store) as lab:
        yield lab


def by_backup(source, copy, options=""):
    folder = copy.cluster.local.directory.parent / "saved"
    source.run(f"backup {folder} {options}")
    return copy.run(f"restore {folder}")


def by_mirror(source, copy, options=""):
    return copy.run(f"mirror --from {source.cluster.bootstrap} --switch {options}")


def by_mirror_in_steps(source, copy):
    by_mirror(source, copy, "--topic dlq.jobs --topic orders")
    return by_mirror(source, copy)


def from_the_store(source, copy):
    cluster_id = json.loads(source.ask("cluster status --format json")[1])["cluster_id"]
    return copy.run(f"restore {source.store.as_uri()} --cluster={cluster_id}")


def by_two_backups(source, copy):
    by_backup(source, copy, "--topic orders --topic jobs")
    source.run(f"backup {(folder := copy.cluster.local.directory.parent / 'rest')} --exclude-topic orders")
    return copy.run(f"restore {folder} --add")


def by_backup_of_a_mirror(source, copy):
    with running_lab(copy.cluster.local.directory.parent / "between") as between:
        return by_mirror(source, between) + by_backup(between, copy)


@pytest.mark.parametrize(
    "make", [by_backup, by_mirror, from_the_store, by_mirror_in_steps, by_two_backups, by_backup_of_a_mirror]
)
def test_a_copy_answers_like_its_source(source, copy, make):
    omitted = "".join(re.findall("not copied: .*", make(source, copy)))
    copy.restart()
    excused = tuple(name for what, name in NOT_MIRRORED.items() if what in omitted)
    answers = {line: answer for line, answer in copy.answers().items() if not line.startswith(excused)}
    differences = [
        f"{line}\n{source.expected[line]}\n{it}" for line, it in answers.items() if it != source.expected[line]
    ]
    assert not differences, "\n".join(differences)
    assert sent(copy.run("group redrive workers")) == sent(source.run("group redrive workers --dry-run")) > 0
    assert sent(copy.run("group redrive workers")) == 0


def sent(output):
    return int(re.search(r"sen[dt] (\d+)", output)[1])


@pytest.mark.parametrize("loss", ["left out", "not translated", "deleted", "cleared"])
def test_records_whose_entries_are_lost_wait_for_a_decision_and_hold_no_others_back(source, copy, monkeypatch, loss):
    letters = len(source.run("consume dlq.jobs --until end --json").splitlines())
    known = sent(source.run("group redrive workers --dry-run")) if loss == "not translated" else 0
    if loss == "not translated":
        # This is the restore of release 0.9.0.
        monkeypatch.setattr(ClusterRestore, "_restore_replays", lambda _: asyncio.sleep(0))
    by_backup(source, copy, "--exclude-topic _blumfeld_replays" * (loss == "left out"))
    if loss in ("deleted", "cleared"):
        copy.run("group redrive workers")
        copy.run("topic delete --yes _blumfeld_replays" if loss == "deleted" else "topic clear _blumfeld_replays")
    write_dead_letters(copy, 2)
    for expected in known + 2, 0:
        code, output, errors = copy.ask("group redrive workers")
        assert (code, sent(output), "--in-doubt" in errors) == (1, expected, True)
    assert sent(copy.run("replay dlq.jobs --in-doubt send")) == letters - known
    assert sent(copy.run("replay dlq.jobs --from 2 --until 3 --in-doubt send --send")) == 1
    assert sent(copy.run("group redrive workers --in-doubt skip")) == sent(copy.run("group redrive workers")) == 0


@pytest.mark.parametrize(("make", "has_run"), [(by_backup, False), (by_mirror, True)])
def test_records_in_doubt_are_in_doubt_in_the_next_copy_too(source, copy, tmp_path, monkeypatch, make, has_run):
    with running_lab(tmp_path / "between") as between:
        with monkeypatch.context() as patch:
            patch.setattr(ClusterRestore, "_restore_replays", lambda _: asyncio.sleep(0))
            by_backup(source, between)
        if has_run:
            between.ask("group redrive workers")
        write_dead_letters(between, 2)
        make(between, copy)
        expected = between.ask("group redrive workers")
    assert "--in-doubt" in expected[2]
    assert copy.ask("group redrive workers") == expected


def test_a_topic_that_was_created_again_has_nothing_in_doubt_in_a_mirror(source, copy, tmp_path):
    with running_lab(tmp_path / "between") as between:
        by_backup(source, between)
        between.run("topic delete --yes dlq.jobs")
        between.run("topic create dlq.jobs -p 1 --config errors.deadletterqueue.group.enable=true")
        write_dead_letters(between, 9)
        by_mirror(between, copy)
    assert sent(copy.run("group redrive workers")) == 9


def test_a_restore_names_the_replays_that_a_backup_of_an_earlier_release_may_lack(source, copy, tmp_path):
    for options, is_named in ("", False), ("--exclude-topic _blumfeld_replays", True):
        source.run(f"backup {tmp_path / 'old'} {options}")
        with (folder := Folder(tmp_path / "old")).for_writing() as manifest:
            folder.commit(replace(manifest, lacks_replays=None))
        assert ("_blumfeld_replays" in copy.run(f"restore {folder.path} --dry-run")) == is_named


def test_a_copy_names_the_share_groups_whose_acknowledgements_it_may_lack(source, copy, tmp_path):
    source.run(f"backup {tmp_path / 'all'}")
    assert "acknowledged: workers" in copy.run(f"restore {tmp_path / 'all'} --dry-run")
    for options, is_named in ("--topic orders", False), ("--group workers", True):
        code, _, errors = copy.ask(f"mirror --from {source.cluster.bootstrap} --switch {options}")
        assert (code, "acknowledged: workers" in errors) == (0, is_named)


def by_force(source, copy):
    with_mirror(Side(source.cluster, None), Side(copy.cluster, None), "*", Mirror.copy_replays)
    return by_mirror(source, copy, "--force")


@pytest.mark.parametrize("make", [by_two_backups, by_force])
def test_a_copy_of_different_times_names_the_topics_whose_replays_may_be_lost(source, copy, make):
    assert "replays of dlq.jobs, orders may" in make(source, copy)


def test_a_topic_that_is_created_again_in_a_copy_has_nothing_sent(source, copy):
    by_backup(source, copy)
    copy.run("topic delete --yes dlq.jobs")
    copy.run("topic create dlq.jobs -p 1")
    write_dead_letters(copy, 9)
    assert sent(copy.run("group redrive workers")) == 9


@pytest.mark.parametrize("option", ["--where", "--grep", "--key", "--header", "--field", "--error"])
def test_an_empty_filter_sends_nothing(source, option):
    for more, expected in ("--send", 2), ("", 0):
        code, _, errors = source.ask(f"replay dlq.jobs {option} '' {more}")
        assert (code, f"{option} is empty" in errors) == (expected, True)
