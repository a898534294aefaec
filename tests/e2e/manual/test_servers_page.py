"""The manual's commands for servers run in three network namespaces, unchanged except for their directories."""

import os
import re
import shutil
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.e2e.harness import wait_for
from tests.e2e.manual.pages import section

pytestmark = pytest.mark.release


ROOT = Path(__file__).parents[3]
BIN = Path(sys.executable).parent
UNIT = (ROOT / "deploy" / "blumfeld.service").read_text().replace("/opt/blumfeld/bin", str(BIN))


@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="needs systemd")
def test_systemd_accepts_the_unit(tmp_path):
    unit = tmp_path / "blumfeld.service"
    unit.write_text(UNIT)
    result = subprocess.run(["systemd-analyze", "verify", unit], capture_output=True, text=True, check=True)
    assert unit.name not in result.stderr


@pytest.fixture
def namespaces():
    def ip(line):
        subprocess.run(["ip", *line.split()], check=True)

    switch, *hosts = (f"servers-{os.getpid()}-{number}" for number in range(4))
    with ExitStack() as stack:
        try:
            for name in (switch, *hosts):
                ip(f"netns add {name}")
                stack.callback(ip, f"netns delete {name}")
            ip(f"-n {switch} link add br0 up type bridge")
        except (OSError, subprocess.CalledProcessError):
            pytest.skip("needs the right to make network namespaces")
        for number, name in enumerate(hosts, 1):
            ip(f"-n {switch} link add port{number} up master br0 type veth peer name eth0 netns {name}")
            for line in (f"address add 10.0.0.{number}/24 dev eth0", "link set eth0 up", "link set lo up"):
                ip(f"-n {name} {line}")
        yield dict(enumerate(hosts, 1))


@pytest.mark.skipif(not shutil.which("curl"), reason="needs curl")
def test_three_empty_machines_become_a_secured_cluster_with_a_registry_whose_certificate_is_renewed(
    namespaces, tmp_path
):
    common, own, use, registry_user, registry_listener, use_registry, issue, install = re.findall(
        r"```sh\n(.*?)```", section("configuration.md", "Servers"), re.DOTALL
    )

    def on(host, script):
        script = re.sub(r"/(etc|var/lib)/blumfeld", rf"{tmp_path}/host-{host}/\1", script)
        variables = [f"ID={host}", f"PATH={BIN}:{os.environ['PATH']}"]
        # `ip netns exec` would copy all mounts, and so keep the disks of parallel tests from being unmounted.
        return ["nsenter", f"--net=/run/netns/{namespaces[host]}", "env", *variables, "bash", "-ec", script]

    def ready():
        probe = "curl -fs --noproxy '*' http://10.0.0.$ID:9404/readyz"
        return all(subprocess.call(on(host, probe)) == 0 for host in namespaces) or None

    def doctor(options=""):
        return subprocess.check_output(on(1, f"blumfeld doctor -F /etc/blumfeld/admin.properties {options}"), text=True)

    def days_left(host):
        page = subprocess.check_output(on(1, f"curl -fs --noproxy '*' http://10.0.0.{host}:9404/metrics"), text=True)
        found = re.findall(r"^blumfeld_certificate_expiry_timestamp_seconds\S+ (.*)", page, re.MULTILINE)
        return [round((float(each) - time.time()) / 86400) for each in found]

    def is_renewed(host):
        # A scrape reports the certificate in use, and starts the reload of a changed file.
        return days_left(host) == [365] * 3 or None

    subprocess.check_call(on(1, common))
    subprocess.check_call(on(1, "sed 's/-days 365/-days 5/' /etc/blumfeld-ca/issue | sh > /etc/blumfeld/node.pem"))
    for host in (2, 3):
        settings = shutil.copytree(tmp_path / "host-1", tmp_path / f"host-{host}") / "etc" / "server.properties"
        settings.write_text(settings.read_text().replace("/host-1/", f"/host-{host}/"))
    with ExitStack() as stack, (tmp_path / "log").open("a") as log:

        def start(host):
            node = subprocess.Popen(on(host, "exec " + re.search(r"ExecStart=(.*)", UNIT)[1]), stderr=log)
            stack.enter_context(node)
            stack.callback(node.kill)
            return node

        nodes = {}
        for host in namespaces:
            assert "warning" not in subprocess.check_output(on(host, own), text=True)
            nodes[host] = start(host)
        wait_for(ready, "all nodes are ready", 90)
        assert "share one machine" not in subprocess.check_output(on(1, use), text=True)
        subprocess.check_call(on(1, issue))
        for host in (2, 3):
            shutil.copy(tmp_path / "host-1/etc/node.new", tmp_path / f"host-{host}/etc")
            subprocess.check_call(on(host, install))
        assert re.search(r"ok +certificates: the brokers' next expiry is in 4 days", doctor())
        assert days_left(1) == [5] * 3
        wait_for(lambda: is_renewed(2), "host 2 uses the new certificate", 60)
        subprocess.check_call(on(1, install))
        wait_for(lambda: is_renewed(1) and is_renewed(3), "all hosts use the new certificate", 60)
        assert re.search(r"ok +clocks: 6 brokers.*\nok +certificates: .* 364 days", doctor("-X sasl.mechanism=PLAIN"))

        subprocess.check_call(on(1, registry_user))
        subprocess.check_call(on(1, registry_listener))
        nodes[1].terminate()
        nodes[1].wait(60)
        start(1)
        wait_for(ready, "the first node is ready again", 90)
        subprocess.check_call(on(1, use_registry))
        register = (
            """echo '"long"' > /etc/blumfeld/id.avsc; blumfeld schema register orders-key /etc/blumfeld/id.avsc"""
        )
        subprocess.check_call(on(1, f"{register} -F /etc/blumfeld/admin.properties"))
    assert "Traceback" not in (tmp_path / "log").read_text()
