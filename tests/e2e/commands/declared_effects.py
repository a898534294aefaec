"""Judges `blumfeld apply` and `export` by what clients can do afterwards, on Blumfeld and on Apache Kafka."""

import json
import re
from dataclasses import dataclass, field
from pathlib import Path

from click.testing import CliRunner

from blumfeld import ConfigResource, KafkaError, NewTopic, ResourceType
from blumfeld.sync import Admin, Consumer, Producer, ShareConsumer
from cli.main import main
from cluster.errors import ErrorCode
from tests.e2e.commands.declared_files import draw
from tests.e2e.harness import wait_for
from tools.admin_calls import config_changes

BROKER_DEFAULTS = {
    "log.retention.ms": ["-1", "3600000", "604800000"],
    "log.retention.bytes": ["-1", "1000000000"],
    "log.cleanup.policy": ["delete", "compact", "compact,delete"],
    "log.cleaner.delete.retention.ms": ["86400000", "999000000"],
    "message.max.bytes": ["1048588", "3000000"],
}
#: Only the source has these, because a file leaves their built-in defaults to the cluster.
RARE_DEFAULTS = {"log.cleaner.min.compaction.lag.ms": ["0", "60000"], "compression.type": ["producer", "gzip"]}
COPIED_KEYS = (
    *("retention.ms", "retention.bytes", "cleanup.policy", "delete.retention.ms", "max.message.bytes"),
    *("min.compaction.lag.ms", "compression.type"),
)
_DENIALS = (ErrorCode.TOPIC_AUTHORIZATION_FAILED, ErrorCode.GROUP_AUTHORIZATION_FAILED)
_OTHER_PASSWORD = "of another team"


@dataclass
class Place:
    """A cluster with SCRAM and an authorizer. `settings` are those of a super user."""

    settings: dict
    directory: Path
    #: Whether all users may use a resource without ACLs.
    is_open: bool = False
    has_dead_letters: bool = True
    variables: dict = field(default_factory=dict)

    def login(self, user, password):
        return self.settings | {"sasl.username": user, "sasl.password": password}

    def run(self, *words, login=None, stdin=None, exit_code=0):
        path = self.directory / "client.properties"
        path.write_text("".join(f"{key}={value}\n" for key, value in (login or self.settings).items()))
        done = CliRunner().invoke(main, [*words, "-F", str(path), "--timeout", "60s"], stdin, env=self.variables)
        assert exit_code in (None, done.exit_code), done.output + repr(done.exception)
        return done

    def set_defaults(self, rng, choices):
        values = {key: rng.choice(each) for key, each in choices.items()}
        with Admin(self.settings) as admin:
            admin.alter_configs(ConfigResource(ResourceType.BROKER, ""), config_changes(values))

    def add_user(self, name):
        self.run("user", "create", name, stdin=_OTHER_PASSWORD)
        return self.login(name, _OTHER_PASSWORD)

    def allow(self, user, *words):
        self.run("acl", "add", "--allow-principal", user, *words)

    def configs(self, names):
        with Admin(self.settings) as admin:
            described = admin.describe_configs([ConfigResource(ResourceType.TOPIC, each) for each in names])
        return {
            resource.name: {each.name: each.value for each in entries if each.name in COPIED_KEYS}
            for resource, entries in described.items()
        }


def check_effects(rng, prefix, place, *, has_few_permissions):
    """Apply two files in turn, and check after each exit code 0. Return the names of the declared topics."""
    place.set_defaults(rng, BROKER_DEFAULTS | RARE_DEFAULTS)
    probed, deployer, topics = [f"{prefix}{each}" for each in ("a", "b", "c1", "z")], None, set()
    bystander = place.add_user(f"{prefix}bystander")
    with Admin(place.settings) as admin:
        configs = {"cleanup.policy": "delete"}
        admin.create_topics([NewTopic(name=each, partitions=1, configs=configs) for each in (*probed, f"{prefix}jobs")])
    with Producer(place.settings) as producer:
        for name in probed:
            producer.send(name, b"probe", key=b"probe").result()
    if not place.is_open:
        place.allow(f"{prefix}bystander", "--topic", probed[0], "--operation", "write")
    if has_few_permissions:
        deployer = place.add_user(name := f"{prefix}deployer")
        place.allow(name, "--cluster", "--operation", "alter")
        if not place.is_open:
            names = ("--topic", prefix, "--topic", f"dlq.{prefix}", "--group", prefix)
            place.allow(name, *names, "--resource-pattern-type", "prefixed", "--operation", "all")
    for generation in (0, 1):
        file = _draw(rng, prefix, place, generation, has_few_permissions=has_few_permissions)
        path = place.directory / "f.yaml"
        path.write_text(json.dumps(file))
        old, password = place.variables.get("PASSWORD"), f"{prefix}{generation * rng.randrange(2)}"
        place.variables["PASSWORD"] = password + rng.choice(["", "\n", "\r\n"])
        before = access_of(bystander, probed)
        done = place.run("apply", str(path), "--format", "json", login=deployer, exit_code=None)
        confirmed = [each["confirm"] for each in json.loads(done.stdout)["steps"] if each["confirm"]]
        assert (done.exit_code == 0) == (not confirmed), done.output
        place.run("apply", str(path), *(f"--confirm={each}" for each in confirmed), login=deployer)

        for _, name in before - access_of(bystander, probed):
            patterns = (each.partition("/restrict:")[2].partition(":")[2] for each in confirmed)
            assert any(_matches(each, name) for each in patterns), f"the bystander has lost {name} unconfirmed"
        for name, service in file["services"].items():
            granted = {(grant, it) for grant in ("write", "read", "groups") for it in _among(service[grant], probed)}
            found = access_of(place.login(name, password), probed)
            assert granted <= found
            assert not found - granted - (access_of(bystander, probed) if place.is_open else set())
            assert old is None or old.strip() == password or not logs_in(place.login(name, old.strip()))
        for queue, fields in file["queues"].items() if place.has_dead_letters else ():
            topic = fields["configs"].get("errors.deadletterqueue.topic.name", f"dlq.{queue}")
            _check_rejected_job(place.settings, queue, f"{prefix}jobs", topic, f"{queue} {generation}".encode())
        topics |= file["topics"].keys()
    return sorted(topics)


def check_copy(rng, source, copy, topics):
    """The copy's brokers have other defaults."""
    copy.set_defaults(rng, BROKER_DEFAULTS)
    path = source.directory / "exported.yaml"
    source.run("export", str(path), "--skip", "services", "--skip", "queues", "--skip", "subjects")
    source.run("apply", str(path), "--check")
    refused = copy.run("apply", str(path), exit_code=None).output.rpartition(" -> add ")[2]
    copy.run("apply", str(path), *(f"--confirm={each}" for each in re.findall(r"--confirm '?([^\s']+)", refused)))
    assert copy.configs(topics) == source.configs(topics)


def _draw(rng, prefix, place, generation, *, has_few_permissions):
    file = draw(rng, prefix, place.directory, generation=generation)
    del file["subjects"]
    for name in ("x", "y"):
        # Both files have both services, so that the second one can change their password.
        file["services"].setdefault(
            f"{prefix}{name}", {"write": [], "read": [f"{prefix}b"], "groups": [], "password": {"variable": "PASSWORD"}}
        )
    for service in file["services"].values():
        service["acls"] = []
        if has_few_permissions:
            service.pop("quotas", None)
    if has_few_permissions and place.is_open:
        # A service's first ACL would also deny its topic to the deployer.
        file["topics"] = {f"{prefix}own-{name}": each for name, each in file["topics"].items()}
    for queue, fields in file["queues"].items() if place.has_dead_letters else ():
        name = rng.choice([f"dlq.{queue}", f"dlq.{prefix}shared"])
        fields["configs"]["errors.deadletterqueue.topic.name"] = name
        if rng.random() < 0.7:
            file["topics"][name] = {"configs": {"retention.bytes": "-1"}}
    return file


def _matches(pattern, name):
    return name.startswith(pattern[:-1]) if pattern.endswith("*") else name == pattern


def _among(patterns, names):
    return [name for name in names if any(_matches(each, name) for each in patterns)]


def logs_in(login):
    try:
        with Admin(login) as admin:
            admin.describe_cluster()
    except KafkaError as error:
        if error.code is not ErrorCode.SASL_AUTHENTICATION_FAILED:
            raise
        return False
    return True


def access_of(login, names):
    """Return the grants, each with a topic or a group of `names`, for which the user's requests succeed."""
    found = set()

    def attempt(grant, name, request):
        try:
            request()
            found.add((grant, name))
        except KafkaError as error:
            if error.code not in _DENIALS:
                raise

    def read(name):
        with Consumer(login, auto_offset_reset="earliest") as consumer:
            consumer.assign([(name, 0)])
            wait_for(lambda: consumer.poll(200) or None, "a record")

    def write(name):
        with Producer(login, enable_idempotence=False) as producer:
            producer.send(name, b"probe", key=b"probe", partition=0).result()

    with Admin(login) as admin:
        for name in names:
            attempt("write", name, lambda name=name: write(name))
            attempt("read", name, lambda name=name: read(name))
            attempt("groups", name, lambda name=name: admin.list_group_offsets(name))
    return found


def _check_rejected_job(settings, queue, jobs, dead_letters, value):
    with Producer(settings) as producer:
        offset = producer.send(jobs, value).result().offset
    with ShareConsumer(settings, group_id=queue) as consumer:
        consumer.subscribe(jobs)

        def reject():
            polled = consumer.poll(200)
            for job in polled:
                job.reject() if job.value == value else job.accept()
            return any(job.value == value for job in polled) or None

        wait_for(reject, "the job")
    with Consumer(settings, auto_offset_reset="earliest", allow_auto_create_topics=False) as consumer:
        with Admin(settings) as admin:
            admin.wait_for_topic(dead_letters)
        consumer.assign([(dead_letters, number) for number in consumer.partitions_for(dead_letters).partitions])
        wanted = {("__dlq.errors.group", queue.encode()), ("__dlq.errors.offset", str(offset).encode())}
        wait_for(lambda: any(wanted <= set(each.headers) for each in consumer.poll(200)) or None, "the dead letter")
