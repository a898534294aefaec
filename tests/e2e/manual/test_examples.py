"""The tutorial and the Python programs in examples/ run as written, except for their ports."""

import os
import re
import subprocess
import sys

import pytest

from testkit.local.free_ports import free_ports
from tests.e2e.harness import blumfeld, running_cluster, wait_for
from tests.e2e.manual.page_examples import ROOT, run_page
from tests.e2e.manual.shown_output import assert_shown
from tests.e2e.shell import run

pytestmark = pytest.mark.release


EXAMPLES = ROOT / "examples"


def test_the_tutorial_keeps_four_records_and_loses_one(tmp_path):
    try:
        output = run_page("docs/tutorial.md", tmp_path, free_ports(3))
    finally:
        blumfeld("down", "--dir", str(tmp_path / "lab"), check=False)
    records = re.findall(r"^\d (\w+)$", output, re.MULTILINE)
    assert records == ["one", "two", "three", "one", "two", "three", "four", "safe"]
    page = (ROOT / "docs" / "tutorial.md").read_text()
    assert_shown(page, output)
    for line in re.findall(r"^.* acknowledged by .*$", page, re.MULTILINE):
        assert line in output


def test_the_shop_passes_its_own_tests():
    """A newcomer has no pytest-xdist, which the repository's own settings need."""
    command = (sys.executable, "-B", "-m", "pytest", "-p", "no:cacheprovider", "-p", "no:xdist")
    assert "3 passed" in run(EXAMPLES / "shop", *command, timeout_s=600)


def test_the_shop_starts_with_the_command_of_its_page():
    start, requests = re.findall(r"```sh\n(.*?)```", (EXAMPLES / "shop" / "README.md").read_text(), re.DOTALL)
    command, port = start.replace("python", sys.executable).split(), str(free_ports(1))
    *orders, totals = requests.replace("8000", port).splitlines()
    options = {"cwd": EXAMPLES / "shop", "env": os.environ | {"PORT": port}, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen(command, **options) as shop:
        try:
            assert f"The shop is at http://127.0.0.1:{port}" in shop.stdout.readline()
            assert "the payment was declined" in run(EXAMPLES, "sh", "-ec", "\n".join(orders))
            wait_for(lambda: run(EXAMPLES, "sh", "-ec", totals) == '{"ada": 350}' or None, "the total")
        finally:
            shop.terminate()
    assert shop.returncode == 0


def test_the_exactly_once_example_prints_what_its_page_shows(tmp_path):
    section = (EXAMPLES / "README.md").read_text().partition("\n## Exactly once\n")[2].partition("\n## ")[0]
    (commands,) = re.findall(r"```sh\n(.*?)```", section, re.DOTALL)
    with running_cluster(tmp_path) as cluster:
        for topic in ("orders", "bills"):
            cluster.create_topic(topic)
        output = run(EXAMPLES / "exactly_once", "sh", "-ec", commands, KAFKA_BOOTSTRAP_SERVERS=cluster.bootstrap)
    assert_shown(section, output)


def test_each_order_is_billed_once_although_the_program_is_killed(tmp_path):
    program = (EXAMPLES / "exactly_once" / "billing.py").read_text()
    with running_cluster(tmp_path) as cluster:
        servers = {"KAFKA_BOOTSTRAP_SERVERS": cluster.bootstrap}
        for topic in ("orders", "bills"):
            cluster.create_topic(topic, partitions=1)
        run(tmp_path, "sh", "-ec", "echo tea | blumfeld produce orders", **servers)
        command = (sys.executable, "-c", program)
        with subprocess.Popen(command, env=os.environ | servers, stdout=subprocess.PIPE, text=True) as first:
            try:
                assert first.stdout.readline() == "billed 1 orders\n"
            finally:
                first.kill()
        run(tmp_path, "sh", "-ec", "echo cake | blumfeld produce orders", **servers)
        assert run(tmp_path, *command, **servers) == "billed 1 orders\n"
        (read_bills,) = re.findall(r"`(blumfeld consume .*)`", program)
        assert run(tmp_path, "sh", "-ec", read_bills, **servers) == "a bill for tea\na bill for cake\n"


def test_a_record_of_the_old_schema_is_read_with_the_new_one():
    output = run(EXAMPLES / "schemas", "blumfeld", "run", "--", sys.executable, "evolve.py")
    assert "{'name': 'Ada', 'country': 'unknown'}\n{'name': 'Alan', 'country': 'UK'}\n" in output
