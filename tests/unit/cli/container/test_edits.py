"""Generated edits of a service's mounts, directories, passwords and variables, by a user who follows the log.

No node starts empty while its data is still mounted. Each start names a password that has left the file, and every
variable that it ignores.
"""

import asyncio
import logging
import random
import re

import pytest

from broker.maintenance.login_notices import LoginNotices
from cli.container.inputs import is_within
from client.admin import users as user_commands
from cluster.config.values import ConfigError
from cluster.host.rng import SystemRng
from cluster.security.initial_users import UserEntry
from cluster.security.scram import ITERATIONS_MIN, ScramMechanism
from controller.server import bootstrap_command
from node.runtime.serving import check_new_controller
from tests.containers.lives import SHAPES
from tests.fakes.clocks import LoopClock
from tests.unit.cli.container.derived_settings import MAP, OWN, derive, said
from tests.unit.controller.raft_controllers import scenario

SERVICES = {f"{shape} {name}": each for shape in SHAPES for name, each in list(SHAPES[shape].items())[:2]}
VOLUMES = ("/var/lib/kafka/data", "/bitnami/kafka", "/tmp/kafka-logs", "/kafka", "/mine")
DIRECTORIES = ("", "", OWN, "/tmp/logs", "/mine/a", "/mine/b", *VOLUMES)
SCRAM = {"KAFKA_LISTENERS": "SASL_PLAINTEXT://:9092", "KAFKA_SASL_ENABLED_MECHANISMS": "PLAIN,SCRAM-SHA-256"}


class Container:
    """`data` is the directory that has the node's records."""

    def __init__(self, service, rng):
        self.variables, self.volumes, self.rng = dict(service.variables), set(), rng
        config = derive(self.variables).config()
        self.data, self.node_id = config.log_dir, config.node_id

    def edit(self):
        """Make the container anew, which keeps its anonymous volume."""
        mounted = set(self.volumes)
        if self.rng.random() < 0.6:
            self.volumes ^= {self.rng.choice(VOLUMES)}
        if self.rng.random() < 0.6:
            self.variables["KAFKA_LOG_DIRS"] = self.rng.choice(DIRECTORIES)
        if not any(is_within(self.data, each) for each in (OWN, *mounted & self.volumes)):
            self.data = None

    def start(self):
        settings = derive(self.variables, sorted(self.volumes), data=[self.data] * bool(self.data), owner=self.node_id)
        directory = settings.config().log_dir
        assert self.data in (None, directory), "the node starts empty beside its data"
        assert said(settings) or any(is_within(directory, each) for each in (OWN, *self.volumes))
        self.data = directory
        return said(settings)

    def follow(self, advice):
        if move := re.search(r"move the files of (\S+), also hidden ones, to ([\w/-]+)", advice):
            assert move[1] == self.data
            self.data = move[2]
        if setting := re.search(r"set (KAFKA_LOG_DIRS)=(\S+)", advice):
            self.variables[setting[1]] = setting[2]


@pytest.mark.long
@pytest.mark.parametrize("service", SERVICES)
def test_no_node_starts_empty_beside_its_data(service):
    rng = random.Random(service)
    container = Container(SERVICES[service], rng)
    for _ in range(60):
        container.edit()
        try:
            warnings = container.start()
        except ConfigError as refusal:
            container.follow(rng.choice(str(refusal).split(" or ")[:2]))
            warnings = container.start()
        if rng.random() < 0.5:
            container.follow(rng.choice(warnings.split("\n")))
            container.start()


@pytest.mark.long
@pytest.mark.parametrize("seed", range(8))
def test_a_password_that_has_left_the_file_fails_or_each_start_names_it(seed, caplog):
    rng, mechanism = random.Random(seed), ScramMechanism(1)
    caplog.set_level(logging.INFO)

    def config():
        users = {"KAFKA_CLIENT_USERS": ",".join(file), "KAFKA_CLIENT_PASSWORDS": ",".join(file.values())}
        return derive(SCRAM | users).config()

    def start():
        caplog.clear()
        notices = LoginNotices(config(), LoopClock())
        assert notices.compares_users
        asyncio.run(notices.compare(stored))
        return [each.cure.split()[-2:] for each in notices.for_status()]

    def create(user, password):
        entry = UserEntry(user, mechanism, ITERATIONS_MIN, None, password)
        stored[user, mechanism] = entry.hashed(rng.randbytes(user_commands._SALT_BYTES), ITERATIONS_MIN)
        valid[user] = password

    file = {"alice": "first", "bob": "first"}
    valid = dict(file)
    stored = {(it.user, it.mechanism): it.credential for it in bootstrap_command(config(), SystemRng()).credentials}
    create("operator", "by command")
    assert not start()
    for step in range(8):
        edited = rng.choice(("alice", "bob", "carol"))
        file.pop(edited, None) if rng.random() < 0.5 else file.update({edited: f"secret{step}"})
        cures, left = start(), {user for user in valid if valid[user] != file.get(user)}
        assert all(user in caplog.text for user in left)
        assert "secret" not in caplog.text
        assert {user for _, user in cures} == {user for user in left if user in file or valid[user] == "first"}
        if rng.random() < 0.5:
            for verb, user in cures:
                del stored[user, mechanism], valid[user]
                if verb == "create":
                    create(user, file[user])
            assert not start()


@pytest.mark.long
@pytest.mark.parametrize("service", SERVICES)
def test_no_variable_is_dropped_unnamed(service):
    names = """KAFKA_MOUNTED_CONF_DIR KAFKA_CONF_FILE KAFKA_DATA_DIR KAFKA_ENABLE_KRAFT KAFKA_HEAP_OPTS KAFKA_TLS_TYPE
        KAFKA_CERTIFICATE_PASSWORD KAFKA_KRAFT_BOOTSTRAP_SCRAM_USERS KAFKA_ZOOKEEPER_PROTOCOL KAFKA_ADVERTISED_PORT
        KAFKA_NO_SUCH_KEY KAFKA_INTER_BROKER_PASSWORD ZOO_TICK_TIME CONFLUENT_METRICS_ENABLE RACK_COMMAND"""
    variables = dict(SERVICES[service].variables)
    before = derive(variables).node
    assert not before.warnings or "KAFKA_LOG_DIRS" in variables
    for name in names.split():
        after = derive(variables | {name: "7"}).node
        assert after.values != before.values or name in "".join((*after.origins, *after.warnings))


@pytest.mark.parametrize(
    ("host", "entry", "is_open"), [("", "", True), ("127.0.0.1", "", False), ("", ",CONTROLLER:PLAINTEXT", False)]
)
def test_an_unlisted_controller_beside_logins_stops_only_a_new_cluster(tmp_path, host, entry, is_open):
    listeners = {"KAFKA_LISTENERS": f"OUT://:9092,CONTROLLER://{host}:9093", MAP: f"OUT:SASL_PLAINTEXT{entry}"}
    config = derive(SCRAM | listeners | {"KAFKA_LOG_DIRS": str(tmp_path)}).config()
    if is_open:
        with pytest.raises(ConfigError, match="add CONTROLLER:SSL"):
            check_new_controller(config)
        (tmp_path / "__cluster_metadata").mkdir()
    check_new_controller(config)
    assert len(LoginNotices(config, LoopClock()).for_status()) == is_open


def test_one_of_several_voters_with_an_unlisted_controller_joins_a_cluster_but_creates_none(tmp_path):
    variables = {
        "KAFKA_LISTENERS": "SASL_PLAINTEXT://:9092,CONTROLLER://:9093",
        "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@a:9093,2@b:9093,3@c:9093",
        "KAFKA_LOG_DIRS": str(tmp_path),
    }
    config = derive(SCRAM | variables).config()
    check_new_controller(config)

    async def story(controllers):
        await controllers.start(1, 2, 3, before_bootstrap=config.check_new_cluster)
        assert "add CONTROLLER:SSL" in str(controllers.failures.popitem())
        assert not any(each.image.cluster_id for each in controllers.servers.values())
        await controllers.kill(1, 2, 3)
        await controllers.start(1, 2, 3)
        await controllers.kill(1, 2, 3)
        del controllers.disks[3]
        await controllers.start(1, 2, 3, before_bootstrap=config.check_new_cluster)
        assert all(each.image.cluster_id for each in controllers.servers.values())

    scenario(story)
