"""An operator and applications take steps on both sides of a mirror, in an order that a seed decides.

An application reads the topic "in" as a group, and writes one record to "out" for each. The rules:

- A switch that exits with 0 leaves each chosen topic with all records of the source, and no less safe.
- The mirror never undoes what somebody did at the destination.
- The mirror never puts the group beyond what the copy of its output has reached.
- A problem is reported by every run until it is cured, and after the cures the switch succeeds.
"""

import asyncio
import random
import warnings
from contextlib import contextmanager
from dataclasses import replace

import pytest
from confluent_kafka import admin as librdkafka

from blumfeld.sync import Producer
from client.admin.admin import ConfigChange, ConfigResource, NewTopic, ResourceType
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.security.acls import AclFilter, AclOperation, AclResourceType, Permission
from tests.e2e.copies.mirror_sides import command, copy, side
from tests.e2e.copies.mirroring import batches
from tests.e2e.harness import blumfeld, wait_for
from tests.unit.broker.api.guards.guarded import entry
from tools.backup.folder import Folder
from tools.copying.calls import BackupAdmin
from tools.copying.patterns import Patterns
from tools.mirror import switch as switching
from tools.mirror.errors import MirrorError
from tools.mirror.follower import Mirror
from tools.mirror.options import MirrorOptions

pytestmark = pytest.mark.release


STEPS = 40
SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "offsets.topic.num.partitions": "1",
}
INHERITED = {"min.insync.replicas": "2", "log.cleaner.min.compaction.lag.ms": "86400000"}
RARELY_FLUSHED = {"log.flush.interval.messages": "1000"}
#: For each of these, a higher value is safer.
PROTECTIVE = ("min.insync.replicas", "min.compaction.lag.ms", "retention.ms")


@pytest.fixture(scope="module")
def old(tmp_path_factory):
    yield from side(tmp_path_factory, SETTINGS | INHERITED)


@pytest.fixture(scope="module")
def new(tmp_path_factory):
    yield from side(tmp_path_factory, SETTINGS)


def config_of(where, topic):
    resource = ConfigResource(ResourceType.TOPIC, topic)
    return {each.name: each.value for each in where.admin.describe_configs([resource])[resource]}


def right(topic):
    return entry("alice", AclOperation.WRITE, AclResourceType.TOPIC, topic)


class Story:
    def __init__(self, old, new, seed):
        self.old, self.new, self.rng, self.name = old, new, random.Random(seed), f"s{seed}"
        self.topics = self.input, self.output = f"s{seed}-in", f"s{seed}-out"
        self.key = TopicPartition(self.input, 0)
        self.switched, self.spoiled = set(), set()
        #: The keys of `values` that somebody has changed at the destination, and that have differed ever since.
        self.changed = set()
        for topic in self.topics:
            old.admin.create_topic(NewTopic(name=topic, partitions=1))
            old.admin.create_acls([right(topic)])
        self.process()

    def present(self, where):
        return sorted({each.name for each in where.admin.list_topics()}.intersection(self.topics))

    def values(self, where):
        """Return everything that both the mirror and people change."""
        acls, quotas = where.admin.describe_acls(), where.admin.describe_client_quotas()
        return {
            ("offset", self.input): getattr(where.admin.list_group_offsets(self.name).get(self.key), "offset", None),
            ("quota", ""): [each.limits for each in quotas if each.entity == {"user": self.name}],
            **{("right", topic): right(topic) in acls for topic in self.topics},
            **{("retention", topic): config_of(where, topic)["retention.ms"] for topic in self.present(where)},
        }

    def write(self, topic, records):
        with Producer(self.old.config) as producer:
            for _ in range(records):
                producer.send(topic, self.rng.randbytes(8))
        self.spoiled |= self.switched & {topic}

    @contextmanager
    def at_either_side(self):
        before = self.values(self.new)
        yield self.rng.choice((self.old, self.new))
        self.changed |= {key for key, value in self.values(self.new).items() if value != before[key]}

    @contextmanager
    def mirroring(self):
        source, before = self.values(self.old), self.values(self.new)
        kept = self.changed | {key for key in before if key[1] in self.switched}
        yield
        after = self.values(self.new)
        assert {key: after[key] for key in kept} == {key: before[key] for key in kept}, "a change was undone"
        self.changed = {key for key in self.changed if source[key] != after[key]}

    # The steps of applications and their owners.

    def process(self):
        self.write(self.input, 3)
        end_offset = self.old.end_offset(self.key)
        self.write(self.output, end_offset - self.old.end_offset(TopicPartition(self.output, 0)))
        self.old.commit(self.name, self.key, end_offset)

    def commit(self):
        with self.at_either_side() as where:
            if self.input in self.present(where):
                # The source's offsets are multiples of 3, so that the two sides cannot be mistaken for each other.
                offset = self.rng.randrange(0, where.end_offset(self.key) + 1, 3) + (where is self.new)
                where.commit(self.name, self.key, offset)

    def grant_or_revoke(self):
        topic, was_changed = self.rng.choice(self.topics), set(self.changed)
        with self.at_either_side() as where:
            if right(topic) in where.admin.describe_acls():
                where.admin.delete_acls([AclFilter(resource_name=topic)])
            else:
                where.admin.create_acls([right(topic)])
        if where is self.new and ("right", topic) in was_changed:
            self.changed.remove(("right", topic))

    def set_quota(self):
        with self.at_either_side() as where:
            where.admin.alter_client_quotas({"user": self.name}, {"producer_byte_rate": self.rng.randrange(1, 10**9)})

    def set_retention(self):
        topic, value = self.rng.choice(self.topics), str(self.rng.randrange(10**8, 10**10))
        with self.at_either_side() as where:
            if topic in self.present(where):
                resource = ConfigResource(ResourceType.TOPIC, topic)
                where.admin.alter_configs(resource, [ConfigChange("retention.ms", value)])

    def replace_configs(self):
        topic, value = self.rng.choice(self.topics), str(self.rng.randrange(10**8, 10**10))
        with self.at_either_side() as where, warnings.catch_warnings(action="ignore"):
            if topic in self.present(where):
                admin = librdkafka.AdminClient(where.config)
                resource = librdkafka.ConfigResource("topic", topic, {"retention.ms": value})
                admin.alter_configs([resource])[resource].result(30)
                assert not [key for key in config_of(where, topic) if "mirror" in key]

    def recreate_output(self):
        self.old.delete(self.output)
        self.old.admin.create_topic(NewTopic(name=self.output, partitions=1))
        self.spoiled |= {self.output}.intersection(self.present(self.new))
        self.process()

    def create_too_early(self):
        if self.output not in self.present(self.new):
            self.new.admin.create_topic(NewTopic(name=self.output, partitions=1))
            self.spoiled.add(self.output)

    def add_partitions_to_copies(self):
        for topic in set(self.present(self.new)) - self.switched - self.spoiled:
            with pytest.raises(KafkaError, match="read-only mirrored topic"):
                self.new.admin.create_partitions(topic, 2)

    # The operator's steps.

    def follow(self):
        """Run a new mirror for one round, in which one topic may get no turn."""
        lagging = self.rng.choice((None, None, self.output))

        async def run():
            async with BackupAdmin(self.old.config) as source, BackupAdmin(self.new.config) as destination:
                options = MirrorOptions(servers=self.old.servers, topics=Patterns(self.topics))
                mirror = Mirror(source, destination, options, print)
                await mirror.prepare()
                await mirror.refresh()
                await mirror.locate()
                partitions = mirror.partitions
                mirror.partitions = {key: each for key, each in partitions.items() if key.topic != lagging}
                if mirror.partitions:
                    await mirror.copy_records(until_current=True)
                mirror.partitions = partitions
                await mirror.copy_groups()
                await mirror.save_checkpoints()
                return "\n".join(mirror.problems)

        before = self.values(self.new)["offset", self.input] or 0
        with self.mirroring():
            try:
                problems = asyncio.run(run())
            except MirrorError as error:
                problems = str(error)
                assert set(self.present(self.new)) <= self.spoiled, "one topic has stopped the others"
        assert all(topic in problems for topic in self.spoiled), "a problem is not reported"
        if (offset := self.values(self.new)["offset", self.input] or 0) > before:
            assert offset <= self.new.end_offset(TopicPartition(self.output, 0)), "the group is beyond its output"

    def switch(self, topics=None):
        topics = topics or self.rng.sample(self.topics, self.rng.randint(1, 2))
        with self.mirroring():
            result = command(self.old, self.new, "--switch", *(f"--topic={topic}" for topic in topics))
        print(result.output)
        assert not isinstance(result.exception, Exception), result.exc_info
        if result.exit_code:
            assert all(topic in result.output for topic in self.spoiled.intersection(topics))
            return False
        sizes = dict.fromkeys(topics, 1)
        assert batches(self.new.config, sizes) == batches(self.old.config, sizes), "a switched topic differs"
        for topic in set(topics) - self.switched:
            theirs, ours = config_of(self.old, topic), config_of(self.new, topic)
            assert all(int(ours[key]) >= int(theirs[key]) for key in PROTECTIVE), "a switched topic is less safe"
        self.switched.update(topics)
        return True

    def rehearse(self):
        topic = self.rng.choice(self.topics)
        with self.mirroring():
            result = command(self.old, self.new, "--switch", "--force", "--topic", topic)
        if not result.exit_code:
            self.switched.add(topic)
            if batches(self.new.config, {topic: 1}) != batches(self.old.config, {topic: 1}):
                self.spoiled.add(topic)

    def delete_copies(self, topics=None):
        for topic in topics or sorted(self.spoiled):
            self.new.delete(topic)
            self.changed -= {("offset", topic), ("retention", topic)}
            self.switched.discard(topic)
            self.spoiled.discard(topic)
            if topic == self.input:
                wait_for(lambda: not self.new.admin.list_group_offsets(self.name) or None, "deleted offsets")


WEIGHTS = {
    Story.process: 4,
    Story.commit: 3,
    Story.grant_or_revoke: 3,
    Story.set_quota: 1,
    Story.set_retention: 2,
    Story.replace_configs: 1,
    Story.recreate_output: 0.5,
    Story.create_too_early: 1,
    Story.add_partitions_to_copies: 0.5,
    Story.follow: 7,
    Story.switch: 2,
    Story.rehearse: 1,
    Story.delete_copies: 3,
}


@pytest.mark.parametrize("seed", range(10))
def test_the_rules_hold_after_every_step(old, new, monkeypatch, seed):
    monkeypatch.setattr(switching, "_QUIET_S", 0)
    story = Story(old, new, seed)
    for step in story.rng.choices(list(WEIGHTS), list(WEIGHTS.values()), k=STEPS):
        print(step.__name__)
        step(story)
    story.delete_copies(story.present(new))
    assert story.switch(story.topics)
    ours, theirs = story.values(new), story.values(old)
    assert all(ours[key] == theirs[key] for key in theirs if key[0] in ("offset", "retention"))


def test_locking_a_moved_application_out_of_the_source_leaves_its_rights_at_the_destination(old, new, monkeypatch):
    monkeypatch.setattr(switching, "_QUIET_S", 0)
    moved = {right("moved"), entry("alice", AclOperation.READ, AclResourceType.GROUP, "moved")}
    old.admin.create_acls([*moved, right("staying")])
    old.fill("moved")
    old.fill("staying")
    assert command(old, new, "--switch", "--topic", "moved").exit_code == 0
    old.admin.delete_acls([AclFilter(resource_name="moved"), AclFilter(resource_name="staying")])
    old.admin.create_acls([replace(acl, permission=Permission.DENY) for acl in moved])

    async def refuse(self):
        raise KafkaError(ErrorCode.CLUSTER_AUTHORIZATION_FAILED, "")

    with monkeypatch.context() as patched:
        patched.setattr(BackupAdmin, "describe_acls", refuse)
        copy(old, new, "staying")
    assert right("staying") in new.admin.describe_acls(), "what the source refuses to list has not vanished"
    output = command(old, new, "--switch", "--topic", "staying").output
    assert "removed the ACL ALLOW WRITE on TOPIC staying for User:alice" in output
    assert "moved applications: the ACL DENY READ on GROUP moved" in output
    assert {acl for acl in new.admin.describe_acls() if acl.resource_name in ("moved", "staying")} == moved


@pytest.fixture
def guarded(tmp_path_factory):
    """A source whose ACLs apply to the mirror."""
    yield from side(tmp_path_factory, SETTINGS | {"super.users": "User:root", "allow.everyone.if.no.acl.found": "true"})


def test_a_registry_that_the_user_may_not_describe_stops_the_switch(guarded, new):
    warning = "schemas are neither copied nor compared"
    guarded.fill("encoded")
    assert warning not in command(guarded, new, "--dry-run").output
    guarded.fill("_schemas")
    guarded.admin.create_acls([right("_schemas")])
    wait_for(lambda: all(each.name != "_schemas" for each in guarded.admin.list_topics()) or None, "the ACL")
    assert warning not in command(guarded, new, "--dry-run", "--skip-schemas").output
    for step in ("--dry-run", "--switch"):
        result = command(guarded, new, step, "--skip-acls")
        assert (result.exit_code, result.output.count(warning)) == (1, 1), result.output
    assert command(guarded, new, "--switch", "--skip-acls", "--skip-schemas").exit_code == 0


@pytest.fixture
def rarely_flushed(tmp_path_factory):
    yield from side(tmp_path_factory, RARELY_FLUSHED)


@pytest.mark.parametrize("other", ["Orders", "orders"])
def test_the_flushing_of_the_schemas_hides_no_default_from_a_backup(rarely_flushed, tmp_path_factory, tmp_path, other):
    """Both topics set the same keys, and either is the last by its name."""
    for name in (other, "_schemas"):
        rarely_flushed.admin.create_topic(NewTopic(name=name, configs={"cleanup.policy": "compact"}))
    blumfeld("backup", str(tmp_path), "-b", rarely_flushed.servers)
    with Folder(tmp_path).for_reading() as manifest:
        assert manifest.file_defaults["flush.messages"] == "1000"
    with contextmanager(side)(tmp_path_factory, RARELY_FLUSHED) as alike:
        restored = blumfeld("restore", str(tmp_path), "-b", alike.servers)
    assert "flush.messages" not in restored.stdout + restored.stderr


def test_groups_that_the_source_may_hide_stop_the_switch_unless_they_are_named_or_waived(guarded, new):
    for topic in ("named", "waived"):
        guarded.commit("audit", guarded.fill(topic), 3)
    guarded.admin.create_acls([entry("alice", AclOperation.READ, AclResourceType.GROUP, "secret")])
    guarded.admin.create_acls([right("__consumer_offsets")])
    wait_for(lambda: len(guarded.admin.describe_acls()) == 2 or None, "the ACLs")
    for options, refusal in (
        ("--topic named", "an offline coordinator"),
        ("--topic named --group secret", "secret"),
        ("--topic named --group audit", ""),
        ("--topic waived --skip-hidden-groups", ""),
    ):
        result = command(guarded, new, "--switch", "--skip-acls", *options.split())
        assert (bool(result.exit_code), refusal in result.output) == (bool(refusal), True), result.output
    assert [each.offset for each in new.admin.list_group_offsets("audit").values()] == [3, 3]


@pytest.mark.parametrize("hidden", ["*", "payroll"])
def test_a_mirror_warns_and_does_not_switch_if_acls_may_hide_topics(guarded, new, hidden):
    def warns(*options):
        return "topics may be missing" in command(guarded, new, "--dry-run", *options).output

    guarded.fill("open")
    assert not warns()
    if hidden == "*":
        acls = [right("*"), entry("ANONYMOUS", AclOperation.ALL, AclResourceType.TOPIC, "open")]
    else:
        allowed = entry("ANONYMOUS", AclOperation.ALL, AclResourceType.TOPIC, hidden)
        acls = [replace(allowed, permission=Permission.DENY)]
    guarded.admin.create_acls(acls)
    wait_for(lambda: warns() or None, "the warning")
    assert not warns("--topic", "open")
    switch = command(guarded, new, "--switch")
    assert (switch.exit_code, "topics may be missing" in switch.output) == (1, True), switch.output


def test_replays_that_the_user_may_not_read_leave_the_copied_records_in_doubt(guarded, new):
    guarded.fill("replayed")
    guarded.fill("_blumfeld_replays")
    guarded.admin.create_acls([entry("ANONYMOUS", AclOperation.DESCRIBE, AclResourceType.TOPIC, "_blumfeld_replays")])
    wait_for(lambda: guarded.admin.describe_acls() or None, "the ACL")
    result = command(guarded, new, "--switch", "--skip-acls")
    assert (result.exit_code, "--in-doubt" in result.output) == (0, True), result.output
    new.fill("target")
    assert "--in-doubt" in blumfeld("replay", "replayed", "--to", "target", "-b", new.servers).stderr


def test_replays_that_the_user_may_not_describe_are_named(guarded, new):
    guarded.fill("unnoted")
    assert "_blumfeld_replays" not in command(guarded, new, "--dry-run").output
    guarded.admin.create_acls([right("_blumfeld_replays")])
    wait_for(lambda: guarded.admin.describe_acls() or None, "the ACL")
    for step in ("--dry-run", "--switch"):
        result = command(guarded, new, step, "--skip-acls")
        assert (result.exit_code, "describe _blumfeld_replays" in result.output) == (0, True), result.output


@pytest.mark.parametrize("granted", ["DESCRIBE_CONFIGS", "READ", "DESCRIBE DESCRIBE_CONFIGS"])
def test_a_backup_of_chosen_topics_needs_no_right_on_the_replays(guarded, tmp_path, granted):
    guarded.fill("chosen")
    guarded.fill("_blumfeld_replays")
    operations = [AclOperation[name] for name in granted.split()]
    guarded.admin.create_acls([entry("ANONYMOUS", it, AclResourceType.TOPIC, "_blumfeld_replays") for it in operations])
    wait_for(lambda: len(guarded.admin.describe_acls()) == len(operations) or None, "the ACLs")
    output = blumfeld("backup", str(tmp_path), "--topic", "chosen", "-b", guarded.servers).stdout
    assert "left out: _blumfeld_replays" in output
    with Folder(tmp_path).for_reading() as manifest:
        assert manifest.lacks_replays
