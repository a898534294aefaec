"""Every example in docs/testing.md runs as written."""

import re
import sys
from pathlib import Path

import pytest

from cluster.config.keys import BROKER_KEYS
from testkit.local.free_ports import free_ports
from testkit.temporary.defaults import TEST_SETTINGS
from tests.e2e.manual.pages import section
from tests.e2e.manual.shown_output import assert_shown
from tests.e2e.shell import run

ROOT = Path(__file__).parents[3]
PAGE = (ROOT / "docs" / "testing.md").read_text()
OPENING, _, SECTIONS = PAGE.partition("\n## ")


def examples(language, page=PAGE):
    return re.findall(rf"```{language}\n(.*?)```", page, re.DOTALL)


def test_the_first_example_prints_what_the_page_shows(tmp_path):
    (tmp_path / "test_billing.py").write_text(*examples("python", OPENING))
    assert_shown(OPENING, run(tmp_path, sys.executable, "-m", "pytest", "-p", "no:cacheprovider"))


def test_the_tests_pass_as_one_project_with_the_settings_of_the_page(tmp_path):
    tests = [example for example in examples("python") if "def test" in example]
    tests += examples("python", (ROOT / "README.md").read_text())
    for number, example in enumerate(tests):
        (tmp_path / f"test_{number}.py").write_text(example)
    (tmp_path / "pyproject.toml").write_text(*examples("toml"))
    output = run(tmp_path, sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-rP")
    assert f"{len(tests)} passed" in output
    assert_shown(SECTIONS, output)


def test_a_blocking_wait_in_an_async_test_says_why_it_fails_and_the_report_lists_the_rebalances(tmp_path):
    [example] = [each for each in examples("python") if "async def test" in each]
    blocking = "cluster.wait_until_consumed('billing', blumfeld_topic, 'other', timeout_s=1)"
    (tmp_path / "test_it.py").write_text(re.sub(r"await cluster.aio.wait_until_consumed.*", blocking, example))
    output = run(tmp_path, "sh", "-c", f"! {sys.executable} -m pytest -p no:cacheprovider")
    assert "wait_until_consumed() has blocked the event loop" in output
    assert re.search(r"group rebalances during the test -+\n\+\S+ s  billing: ", output)


@pytest.mark.parametrize("example", [example for example in examples("python") if "def test" not in example])
def test_the_programs_run(tmp_path, example):
    run(tmp_path, sys.executable, "-c", example)


def test_the_commands_run(tmp_path):
    [commands] = examples("sh", section("testing.md", "Any other language"))
    output = run(tmp_path, "sh", "-ec", commands)
    assert re.search(r"the tests connect to 127\.0\.0\.1:\d+,127", output)
    assert re.search(r"\nBOOTSTRAP_SERVERS=127\.0\.0\.1:\d+\n", output)


def test_two_projects_get_a_cluster_each(tmp_path):
    [commands] = examples("sh", section("testing.md", "A long-running local cluster"))
    first, second = free_ports(3), free_ports(3)
    for name in ("first", "second"):
        (tmp_path / name).mkdir()

    def run_in(project, script):
        return run(tmp_path / project, "sh", "-ec", script, XDG_STATE_HOME=str(tmp_path))

    try:
        run_in("first", f"blumfeld up --detach --port {first}; blumfeld topic create of-the-first")
        assert "blumfeld up --detach --dir DIR" in run_in("second", f"! blumfeld up --detach --port {second}")
        output = run_in("second", commands.replace("29092", str(second)))
        assert "give every command: --dir lab" in output
        assert "run your tests against 127" in output
        assert "of-the-first" not in output
        assert not (tmp_path / "second" / "lab").exists()
        assert "of-the-first" in run_in("first", "blumfeld topic list")
    finally:
        run_in("second", "blumfeld down --dir lab || true; blumfeld down --purge")
    assert not (tmp_path / "blumfeld" / "cluster").exists()


def test_the_table_of_defaults_has_each_setting_of_a_test_cluster():
    for key, value in TEST_SETTINGS.items():
        name = re.sub(r"group\.\w+(?=.*heartbeat)", "group.TYPE", key)
        assert re.search(rf"`{name}`.* \| {value} \| -?\d+ \| {BROKER_KEYS[key].default} \|", PAGE), key
