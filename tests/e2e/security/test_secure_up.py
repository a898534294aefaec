"""`blumfeld up --secure` admits clients with a generated config, which local commands find automatically, and no
others.
"""

import json
import shlex
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from blumfeld.sync import Consumer, Producer
from cli.main import main
from testkit.local.free_ports import free_ports
from tests.e2e.harness import blumfeld

pytestmark = pytest.mark.release


COMMAND = (sys.executable, "-P", "-m", "blumfeld")


@pytest.mark.promise
def test_a_secure_local_cluster_admits_only_its_users(tmp_path: Path) -> None:
    lab = tmp_path / "lab"
    up = blumfeld("up", "--secure", "--dir", str(lab), "--port", str(free_ports(3)), "--detach")
    try:
        config = json.loads((lab / "client.json").read_text())
        assert all(f"  {key}={value}\n" in up.stdout for key, value in config.items())
        here = ("--dir", str(lab))
        blumfeld("topic", "create", "orders", "-p", "1", *here)
        with Producer(config) as producer:
            producer.send_and_wait("orders", b"one")

        given = subprocess.run([*COMMAND, "user", "create", "alice", *here], input="her own", text=True, check=False)
        assert given.returncode == 0
        alice = (*here, "-X", "sasl.username=alice", "-X", "sasl.password=her own")
        refused = blumfeld("consume", "orders", "--from", "beginning", "-e", *alice, check=False)
        assert refused.returncode == 4
        blumfeld("acl", "add", "--allow-principal", "alice", "--consumer", "--topic", "orders", "--group", "g", *here)
        assert blumfeld("consume", "orders", "--from", "beginning", "-e", *alice).stdout == "one\n"
        assert blumfeld(
            "topic", "list", *here, "-X", "sasl.username=eve", "-X", "sasl.password=x", check=False
        ).returncode
        outsider = blumfeld("topic", "list", "-b", config["bootstrap.servers"], check=False)
        assert "the port uses TLS" in outsider.stderr or "may require TLS" in outsider.stderr

        # Users and data survive a node failure.
        blumfeld("node", "kill", "1", *here)
        blumfeld("node", "start", "1", *here)
        blumfeld("down", *here)
        lab = lab.rename(tmp_path / "moved")
        blumfeld("up", "--dir", str(lab), "--detach")
        config = json.loads((lab / "client.json").read_text())
        assert read_all_securely(config) == [b"one"]
    finally:
        blumfeld("down", "--dir", str(lab))


def read_all_securely(config: dict[str, str]) -> list[bytes | None]:
    with Consumer(config, auto_offset_reset="earliest", group_id="all") as consumer:
        consumer.subscribe(["orders"])
        return [record.value for record in consumer.poll(10_000)]


def test_the_commands_that_the_denials_name_let_a_producer_write(tmp_path):
    here = ("--dir", str(tmp_path))
    blumfeld("up", "--secure", "--port", str(free_ports(3)), "--detach", "--no-console", *here)
    try:
        blumfeld("topic", "create", "orders", "-p", "1", *here)
        subprocess.run([*COMMAND, "user", "create", "alice", *here], input="her own", text=True, check=True)
        blumfeld("acl", "add", "--deny-principal", "*", "--operation", "write", "--topic", "*", *here)
        alice = (*here, "-X", "sasl.username=alice", "-X", "sasl.password=her own")
        refused = blumfeld("acl", "check", "alice", "--operation", "write", "--topic", "orders", *here, check=False)
        assert refused.returncode == 4
        assert "because an entry denies User:* write on topic *" in refused.stdout
        assert "super.users" in blumfeld("acl", "check", "admin", "--cluster", *here).stdout
        for _ in range(6):
            if not subprocess.run([*COMMAND, "produce", "orders", *alice], input=b"one", check=False).returncode:
                break
            for denial in json.loads(blumfeld("acl", "denials", "--format", "json", *here).stdout):
                # The denial of a producer id has no topic, and names the check that has the cure.
                if check := denial["why"].partition(" is enough: ")[2].replace("TOPIC", "orders"):
                    checked = blumfeld(*shlex.split(check)[1:], "--format", "json", *here, check=False)
                    denial = json.loads(checked.stdout)[0]
                for cure in denial["cures"]:
                    blumfeld(*shlex.split(cure)[1:], *here)
        assert "idempotent" not in blumfeld("acl", "list", *here).stdout.lower()
        assert blumfeld("consume", "orders", "--from", "beginning", "-e", *here).stdout == "one\n"
        assert "now allowed  User:alice from 127.0.0.1: idempotent-write" in blumfeld("acl", "denials", *here).stdout
        assert blumfeld("acl", "denials", *alice, check=False).returncode == 4
    finally:
        blumfeld("down", *here)


def test_redrive_sends_nothing_until_its_user_has_the_rights_of_a_replay(tmp_path):
    here = ("--dir", str(tmp_path))
    blumfeld("up", "--secure", "-n", "1", "--port", str(free_ports(1)), "--detach", "--no-console", *here)
    try:
        config, invoke = json.loads((tmp_path / "client.json").read_text()), CliRunner().invoke

        def run(line):
            done = invoke(main, [*line.split(), *here])
            assert done.exit_code == 0, done.output
            return done.output

        run("topic create jobs -p 1")
        run("topic create dlq.jobs -p 1 --config errors.deadletterqueue.group.enable=true")
        run("group config w --set errors.deadletterqueue.topic.name=dlq.jobs")
        run("user create ops --password opsopsops")
        allow = "acl add --allow-principal ops --operation "
        run(allow + "describe-configs --group w")
        run(allow + "read --topic dlq.jobs --group blumfeld-redrive.w")
        run(allow + "describe --group w")
        redrive = "group redrive w -X sasl.username=ops -X sasl.password=opsopsops"
        rights = ["write --topic jobs", "read --topic _blumfeld_replays", "create --topic _blumfeld_replays"]
        rights += ["write --transactional-id blumfeld-replay.dlq.jobs", "write --topic _blumfeld_replays"]
        with Producer(config) as producer:
            for number, right in enumerate(rights):
                run(allow + right)
                headers = {"__dlq.errors.topic": "jobs", "__dlq.errors.group": "w"}
                producer.send_and_wait("dlq.jobs", str(number), headers=headers)
                if right != rights[-1]:
                    refused = invoke(main, [*redrive.split(), *here])
                    assert (refused.exit_code > 0, "cannot use" in refused.output) == (True, True), refused.output
                    assert run("consume jobs --from beginning --until end --uncommitted") == ""
        assert "sent 5 dead letters" in run(redrive)
        assert run("consume jobs --until end").split() == list("01234")
    finally:
        blumfeld("down", *here)
