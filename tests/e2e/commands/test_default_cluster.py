"""Commands find the cluster of `up --detach` without a flag, and their advice can be pasted into a shell."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from node.runtime import node_lock
from testkit.local.free_ports import free_ports


@pytest.fixture
def shell(tmp_path):
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    variables = os.environ | {"PATH": path, "XDG_STATE_HOME": str(tmp_path / "anna's state")}

    def run(line, code=0):
        done = subprocess.run(
            line, shell=True, cwd=tmp_path, env=variables, capture_output=True, text=True, timeout=120
        )
        assert done.returncode == code, done.stderr
        return done

    yield run
    run("blumfeld down || true")


def test_commands_find_the_default_cluster_unless_an_address_is_given(shell, tmp_path):
    port = free_ports(1)
    assert "blumfeld up" in shell("blumfeld down", 2).stderr
    up = "blumfeld up --detach --console-port 0 --registry-port 0 --rest-proxy-port 0"
    started = shell(f"{up} -n 1 --port {port}").stdout
    assert f"directory: {tmp_path}/anna's state/blumfeld/cluster\n" in started
    (tmp_path / "a.avsc").write_text('"int"')
    shell("blumfeld schema register a-value a.avsc && echo 7 | blumfeld produce a --create-topic --encode")
    piped = shell("blumfeld consume a --from-beginning -e")
    assert (piped.stdout, "--decode" in piped.stderr) == ("\0\0\0\0\1\x0e\n", True)
    assert shell("blumfeld consume a --from-beginning -e --decode").stdout == "7\n"
    assert "--from beginning" in shell("blumfeld consume a -e").stderr
    for line in ("blumfeld schema list -b {}", "KAFKA_BOOTSTRAP_SERVERS={} blumfeld schema list"):
        assert "no schema registry is known" in shell("! " + line.format(f"127.0.0.1:{port}")).stderr
    assert shell("blumfeld node kill 1").stdout == "node 1 killed\n"
    shell(re.search("start it with: (.*)", shell("blumfeld node kill 1", 1).stderr)[1])
    assert shell(re.search("stop them with: (.*)", started)[1]).stdout == "node 1 stopped\n"
    # A reader that leaves early does not keep the console from starting.
    shell(f"{up} | head -1")
    assert node_lock.owner(tmp_path / "anna's state/blumfeld/cluster/console")
    assert shell("blumfeld down").stdout == "node 1 stopped\n"


def test_logs_prints_one_node_or_all_and_purge_deletes_only_what_up_has_created(shell, tmp_path):
    (project := tmp_path / "project").mkdir()
    (project / "store").mkdir()
    for directory in ("lab", "project"):
        shell(f"blumfeld up --detach -n 1 --secure --tiered --port {free_ports(1)} --dir {directory}")
        try:
            assert "broker 1 serves" in shell(f"blumfeld logs 1 --dir {directory}").stdout
            assert shell(f"blumfeld logs --tail 2 --dir {directory}").stdout.count("\n") == 2
            shell(f"blumfeld schema list --dir {directory}")
            assert "schema registry listens" in shell(f"blumfeld logs registry --dir {directory}").stdout
            assert "never had a fault-proxy" in shell(f"blumfeld logs fault-proxy --dir {directory}", 1).stderr
            assert "no node 2" in shell(f"blumfeld logs 2 --dir {directory}", 1).stderr
            (notes := tmp_path / directory / "notes.txt").write_text("mine")
            assert "nothing was stopped or deleted" in shell(f"blumfeld down --purge --dir {directory}", 1).stderr
            notes.unlink()
            shell(f"blumfeld down --purge --dir {directory}", int(directory == "project"))
        finally:
            shell(f"blumfeld down --dir {directory} || true")
    assert ((tmp_path / "lab").exists(), (project / "store").exists()) == (False, True)


def test_a_node_is_found_if_its_log_directory_is_elsewhere(shell, tmp_path):
    servers = "--no-console --no-registry --no-rest-proxy"
    shell(f"blumfeld up --detach -n 1 --port {free_ports(1)} {servers} --set log.dirs={tmp_path}/elsewhere")
    shell("blumfeld node kill 1 && blumfeld node start 1 && blumfeld topic list")
    output = shell("blumfeld down --purge").stdout
    assert output.startswith("node 1 stopped\n")
    assert f"kept the log directory {tmp_path}/elsewhere" in output
    assert node_lock.owner(tmp_path / "elsewhere") is None
