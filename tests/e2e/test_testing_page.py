"""Every example in docs/testing.md runs as written."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from cluster.config.keys import BROKER_KEYS
from testkit.temporary.defaults import TEST_SETTINGS

PAGE = (Path(__file__).parents[2] / "docs" / "testing.md").read_text()


def examples(language):
    return re.findall(rf"```{language}\n(.*?)```", PAGE, re.DOTALL)


def run(directory, *command, **variables):
    found = {**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}", **variables}
    # Do not inherit this test run's settings.
    found = {name: value for name, value in found.items() if not name.startswith(("PYTEST", "PYTHON"))}
    done = subprocess.run(
        command, cwd=directory, env=found, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=120
    )
    assert done.returncode == 0, done.stdout
    return done.stdout


def test_the_tests_pass(tmp_path):
    tests = [example for example in examples("python") if "def test" in example]
    for number, example in enumerate(tests):
        (tmp_path / f"test_{number}.py").write_text(example)
    assert f"{len(tests)} passed" in run(tmp_path, sys.executable, "-m", "pytest", "-p", "no:cacheprovider")


@pytest.mark.parametrize("example", [example for example in examples("python") if "def test" not in example])
def test_the_programs_run(tmp_path, example):
    run(tmp_path, sys.executable, "-c", example)


def test_the_commands_run(tmp_path):
    (commands,) = examples("sh")
    output = run(tmp_path, "sh", "-ec", commands)
    assert re.search(r"the tests connect to 127\.0\.0\.1:\d+,127", output)
    assert re.search(r"\nBOOTSTRAP_SERVERS=127\.0\.0\.1:\d+\n", output)


def test_the_table_of_defaults_has_each_setting_of_a_test_cluster():
    for key, value in TEST_SETTINGS.items():
        name = re.sub(r"group\.\w+(?=.*heartbeat)", "group.TYPE", key)
        assert re.search(rf"`{name}`.* \| {value} \| -?\d+ \| {BROKER_KEYS[key].default} \|", PAGE), key
