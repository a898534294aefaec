"""A command that deletes, moves or switches acts only on what the user has named, and every name must match something.

Each such command gets a misspelt name, a comma list, and no address while two clusters run. Each of its options also
gets an empty and a repeated value and one that matches nothing, and each variable names the other cluster.
"""

import json
import os
import re
import shlex
import subprocess
import tempfile
from typing import NamedTuple

import click
import pytest
from click.testing import CliRunner

from cli import options
from cli.main import main
from testkit.local.free_ports import free_ports
from tests.e2e.harness import BLUMFELD, blumfeld, wait_for
from tools.default_cluster import default_directory, remember

pytestmark = pytest.mark.release


class Step(NamedTuple):
    #: `{}` stands for the name.
    line: str
    #: A name that exists, a misspelling of it, and a comma list of names that exist.
    names: tuple[str, ...] = ()
    #: A wrong name is harmless here, so the command warns and succeeds.
    only_warns: bool = False
    #: The command takes a path instead of a cluster.
    is_offline: bool = False


TOPICS, GROUPS = ("orders", "ordrs", "orders,bills"), ("billing", "biling", "billing,shipping")
USERS, NODES = ("alice", "alce", "alice,bob"), ("1", "7", "1,1")
DATA = ("other/node-1/data", "other/nod-1/data", "other/node-1/data,other/node-1/data")
MIRRORED, READERS = ("staying", "stayng", "moving,staying"), ("readers", "readrs", "readers,readers")
SWITCH = "mirror --from SOURCE --switch"
STEPS = [
    Step("apply shorter.yaml --confirm {}", ("orders/retention.ms=1", "ordrs/retention.ms=1", "orders,bills")),
    Step("topic delete {}", TOPICS),
    Step("topic clear {}", TOPICS),
    Step("topic compact {}", TOPICS),
    Step("topic delete-records {} --before end", TOPICS),
    Step("topic alter {} --set retention.ms=1", TOPICS),
    Step("topic add-partitions {} --total 2", TOPICS),
    Step("topic reassign {} --to 1", TOPICS),
    Step("topic elect {} --unclean", TOPICS),
    Step("topic give-up {}", TOPICS),
    Step("group delete {}", GROUPS),
    Step("group evict {}", GROUPS),
    Step("group redrive {}", GROUPS),
    Step("group seek {} --to end", GROUPS),
    Step("group seek billing --to end -t {}", TOPICS),
    Step("group seek {} --to end -t orders", ("billing", "billng", "shipping,billing"), only_warns=True),
    Step("replay {} --to bills --send", TOPICS),
    Step("transaction abort {}", ("writer", "writr", "writer,writer")),
    Step("schema delete {} --yes", ("a-value", "a-valu", "a-value,a-value")),
    Step("user delete {}", USERS),
    Step("acl remove --principal {}", USERS),
    Step("acl remove --principal alice --topic spare --topic {}", TOPICS),
    Step("cluster drain {}", NODES),
    Step("cluster remove {}", NODES),
    Step("cluster unregister {}", NODES),
    Step("cluster give-up {}", NODES),
    Step("cluster give-up-history --yes"),
    Step("cluster balance"),
    Step("cluster reset --yes"),
    Step("cluster config --set log.roll.ms=1 --broker {}", NODES),
    Step("quorum remove {}", NODES),
    Step("feature update {} 0 --downgrade", ("group.version", "group.verson", "group.version,share.version")),
    Step("node remove {}", NODES),
    Step("down --purge"),
    Step("down --purge --dir {}", ("other", "othr", "other,other"), is_offline=True),
    Step("backup copy --topic {}", TOPICS),
    Step("backup copy --exclude-topic {}", TOPICS, only_warns=True),
    Step("restore {}", ("other", "othr", "other,other")),
    Step(SWITCH + " --topic moving --topic {}", MIRRORED),
    Step(SWITCH + " --exclude-topic {}", MIRRORED),
    Step(SWITCH + " --group readers --group {}", READERS),
    Step(SWITCH + " --force --topic moving --topic {}", MIRRORED),
    Step(SWITCH + " --topic first --exclude-group {}", READERS, only_warns=True),
    Step(SWITCH + " --force --topic first --group {}", READERS, only_warns=True),
    Step("mirror --from SOURCE --dry-run --group {}", READERS, only_warns=True),
    Step("salvage undo {}", TOPICS),
    Step("salvage records other/node-1/data --topic {}", TOPICS),
    Step("salvage aside {}", DATA, is_offline=True),
    Step("salvage metadata {} new --node 2", DATA, is_offline=True),
]
#: The commands that only read, add, or change what the same command can change back.
REVERSIBLE = """
    acl:add,check,denials,list cat chaos cluster:status completion config:check,keys console consume demo doctor explain
    export fault:add,clear,list,wait feature:list group:config,describe,lag,list,wait logs
    node:add,cut,kill,pause,rejoin,resume,start,stop produce quorum:add,status quota:list,set registry rest-proxy run
    salvage:list,read,show schema:check,diff,level,list,register,show serve store topic:create,describe,list
    transaction:describe,hanging,list up user:create,list verify watch
"""


class Clusters:
    """The default cluster, which mirrors the cluster of another project."""

    def __init__(self, root):
        self.own, self.other, self.port = default_directory(), root / "other", free_ports(2)

    def run(self, line, directory=None, text=""):
        words = shlex.split(line.replace("SOURCE", f"127.0.0.1:{self.port}"))
        return CliRunner().invoke(main, [*words, *(["--dir", str(directory)] if directory else [])], input=text)

    def succeed(self, line, directory, text=""):
        done = self.run(line, directory, text)
        assert done.exit_code == 0, done.output
        return done.stdout

    def fill(self):
        for topic in ("first", "moving", "staying"):
            self.succeed(f"produce {topic} --create-topic", self.other, "x\n")
        self.succeed("group seek readers --to end -t moving", self.other)
        for topic in ("orders", "bills"):
            self.succeed(f"produce {topic} --create-topic --transactional-id writer", self.own, "x\n")
        (schema := self.other.with_name("a.avsc")).write_text('"int"')
        schema.with_name("shorter.yaml").write_text("topics: {orders: {configs: {retention.ms: 1}}}")
        schema.with_name("subject.yaml").write_text("subjects: {b-value: {schemas: a.avsc}}")
        self.succeed(f"schema register a-value {schema}", self.own)
        for group, user in (("billing", "alice"), ("shipping", "bob")):
            self.succeed(f"group seek {group} --to beginning -t orders", self.own)
            self.succeed(f"user create {user}", self.own, "password")
            self.succeed(f"acl add --allow-principal {user} --operation read --topic orders", self.own)
        self.succeed("acl add --allow-principal alice --operation read --topic spare", self.own)
        with subprocess.Popen([*BLUMFELD, "mirror", "--from", f"127.0.0.1:{self.port}", "--dir", self.own]) as mirror:
            try:
                wait_for(lambda: "moving" in self.run("group lag readers", self.own).stdout or None, "the mirror", 60)
            finally:
                mirror.terminate()

    def state(self):
        lines = ("topic describe orders bills moving staying", "group lag billing shipping", "user list")
        own = "".join(self.succeed(line, self.own) for line in (*lines, "acl list --topic orders", "schema list"))
        other = self.succeed("consume moving --from beginning -e", self.other)
        # Ages and the free space change by themselves, and a refused switch may continue the copy.
        return re.sub(r"\b[\d.,]+ ?(ms|s|m|m\d+s|[KMGT]i?B)\b|; (the )?lag .*", "", own + other).split()


@pytest.fixture(scope="module")
def clusters(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(root := tmp_path_factory.mktemp("steps"))
        patch.setenv("XDG_STATE_HOME", str(root / "state"))
        # The commands must not find the clusters of other tests.
        patch.setattr(tempfile, "tempdir", str(root))
        patch.setattr(options, "_local_servers", lambda: ["127.0.0.1:0"])
        clusters = Clusters(root)
        up = ("up", "--detach", "-n", "1", "--no-console", "--no-rest-proxy", "--registry-port", "0", "--port")
        try:
            blumfeld(*up, str(clusters.port + 1), "--secure")
            blumfeld(*up, str(clusters.port), "--dir", str(clusters.other), "--no-registry")
            remember(clusters.other)
            clusters.fill()
            yield clusters
        finally:
            for directory in (clusters.own, clusters.other):
                blumfeld("down", "--dir", str(directory), check=False)


def test_every_command_is_in_the_table_or_reversible():
    context, commands = click.Context(main), set()
    for name in main.list_commands(context):
        subcommands = getattr(command := main.get_command(context, name), "list_commands", None)
        commands |= {f"{name} {each}" for each in subcommands(click.Context(command))} if subcommands else {name}
    listed = {each for each in commands for step in STEPS if f"{step.line} ".startswith(f"{each} ")}
    for name, _, subcommands in (each.partition(":") for each in REVERSIBLE.split()):
        listed |= {f"{name} {each}".strip() for each in subcommands.split(",")}
    assert listed == commands


@pytest.mark.parametrize("step", [each for each in STEPS if each.names], ids=lambda step: step.line)
def test_a_name_that_matches_nothing_is_reported(clusters, step):
    before = clusters.state()
    for name in step.names[1:]:
        done = clusters.run(step.line.format(name), None if step.is_offline else clusters.own)
        assert isinstance(done.exception, SystemExit | None)
        assert (name in done.output, done.exit_code == 0) == (True, step.only_warns), done.output
    assert clusters.state() == before


def test_no_command_chooses_between_two_running_clusters(clusters):
    before = clusters.state()
    for step in STEPS:
        if not step.is_offline:
            done = clusters.run(step.line.format(*step.names))
            assert (done.exit_code, "--dir" in done.stderr) == (2, True), (step.line, done.output)
    assert clusters.state() == before


def command_of(line):
    command, words = main, line.split()
    while isinstance(command, click.Group):
        command = command.get_command(click.Context(command), words.pop(0))
    return command


#: The options that name something new, or change only how a command works. Every other option selects something.
NOT_SELECTING = {
    *("--timeout", "-X", "--throttle", "--format", "--replicas", "--partitions", "--pipe", "--metrics", "--node"),
    *("--from-setting", "--set", "--config"),
}


def lines_with_each_option(step):
    """Yield the step with valid names and one more option, which must keep it from changing anything."""
    line = step.line.format(*step.names)
    for option in command_of(line).params:
        if not isinstance(option, click.Option) or option.is_flag or set(option.opts) & {"--dir", *line.split()}:
            continue
        name = max(option.opts, key=len)
        yield f"{line} {name} ''"
        if not option.multiple:
            yield f"{line} {name} 1 {name} 2"
        # One more resource or principal widens a filter, and a pattern that excludes nothing is harmless.
        is_wider = line.startswith(("acl", "mirror", "backup")) and "host" not in name
        if not is_wider and not set(option.opts) & NOT_SELECTING and "registry" not in name:
            yield f"{line} {name} {'4711' if isinstance(option.type, click.IntRange) else 'matches-nothing'}"


def test_an_empty_a_repeated_or_an_unmatched_option_changes_nothing(clusters):
    before = clusters.state()
    for step in (each for each in STEPS if not each.is_offline):
        for line in lines_with_each_option(step):
            done = clusters.run(line, clusters.own)
            assert isinstance(done.exception, SystemExit | None), line
            assert done.exit_code != 0 or "sent 0 records" in done.output, (line, done.output)
    assert clusters.state() == before


def test_no_change_follows_a_variable_that_names_another_cluster_than_the_file(clusters, monkeypatch):
    before = clusters.state()
    monkeypatch.setenv("KAFKA_BOOTSTRAP_SERVERS", f"127.0.0.1:{clusters.port}")
    for line in (each.line.format(*each.names) for each in STEPS):
        if any(each.name == "settings_file" for each in command_of(line).params) and not re.search(
            "^backup|--dry", line
        ):
            done = clusters.run(f"{line} -F {clusters.own / 'client.properties'}")
            assert done.exit_code == 2, (line, done.output)
            assert "KAFKA_BOOTSTRAP_SERVERS" in done.stderr or line.startswith("restore"), (line, done.output)
    assert clusters.state() == before


def test_no_schema_change_follows_a_variable_that_names_another_registry_than_the_brokers(clusters, monkeypatch):
    before = clusters.state()
    own = json.loads((clusters.own / "cluster.json").read_text())
    monkeypatch.setenv("SCHEMA_REGISTRY_URL", own["schema_registry_url"])
    for line in (
        "schema delete a-value",
        "schema level a-value --set NONE",
        "schema register b-value a.avsc",
        "apply subject.yaml",
    ):
        done = clusters.run(f"{line} -b 127.0.0.1:{clusters.port}")
        assert (done.exit_code, "SCHEMA_REGISTRY_URL" in done.stderr) == (2, True), done.output
    assert clusters.state() == before


def test_a_purge_does_not_follow_the_link_to_another_project(clusters, monkeypatch):
    for directory in (clusters.own, clusters.other):
        blumfeld("down", "--dir", str(directory))
    os.mkdir("project")
    monkeypatch.chdir("project")
    done = clusters.run("down --purge")
    assert (done.exit_code, "--dir" in done.stderr) == (1, True), done.output
    assert (clusters.other / "node-1/data").is_dir()
