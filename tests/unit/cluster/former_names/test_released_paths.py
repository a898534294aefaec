"""Every import path, module for `python -m` and name of a logger that a release had goes on working."""

import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest

from cluster.former_names import current_name
from cluster.former_names.tables import MOVED, MOVED_PACKAGES, release_that_moved
from tests.released_paths import RELEASES, REMOVED, modules_of, unimportable

ROOT = Path(__file__).parents[4]


def python(*arguments):
    return subprocess.run([sys.executable, "-P", *arguments], capture_output=True, text=True, timeout=60)


@pytest.mark.long
@pytest.mark.parametrize("release", RELEASES)
def test_every_module_of_a_release_can_be_imported(release):
    """A module that moves needs a row in `cluster/former_names/tables.py`."""
    if (modules := modules_of(release)) is None:
        pytest.skip(f"this checkout does not have commit {release}")
    assert len(modules) > 100
    assert unimportable(modules) == modules & REMOVED


@pytest.mark.long
@pytest.mark.parametrize(
    ("before", "commit", "release"), [("8479bed", "7c1be59", "0.7.0"), ("7c1be59", "7130bec7", "0.8.0")]
)
def test_a_warning_names_the_release_that_moved_the_module(before, commit, release):
    if None in (old := modules_of(before), new := modules_of(commit)):
        pytest.skip(f"this checkout does not have commit {before}")
    assert {release_that_moved(each) for each in old - new if current_name(each) != each} == {release}


def test_no_former_name_hides_a_module():
    paths = [ROOT / name.replace(".", "/") for name in MOVED | MOVED_PACKAGES]
    assert not [path for path in paths if path.with_suffix(".py").exists() or (path / "__init__.py").exists()]


@pytest.mark.long
@pytest.mark.parametrize(
    "name", ["broker.log.segment", "client.cli.options", "cluster.steps", "controller.rule_versions", "node.local.up"]
)
def test_a_former_name_works_as_the_first_import_of_a_program(name):
    assert python("-c", f"import {name}").returncode == 0


@pytest.mark.long
def test_a_module_that_left_its_former_package_is_found_through_that_package():
    program = """if True:
        import cli.salvage.command, tools.console.app, tools.http.access
        from node.console import access, app
        from node.salvage import commands
        assert (access, app, commands) == (tools.http.access, tools.console.app, cli.salvage.command)
    """
    assert python("-c", program).returncode == 0


@pytest.mark.long
@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        (["node.main", "topic", "--help"], "Usage: blumfeld topic"),
        (["node.container", "topic", "--help"], "Usage: blumfeld topic"),
        (["node.health", "no address"], "usage: python -P -m"),
    ],
)
def test_a_former_module_runs_as_a_program(arguments, expected):
    done = python("-m", *arguments)
    assert (done.stdout + done.stderr).startswith(expected)


@pytest.mark.parametrize("name", ["node.console.load", "node.container.registry", "node.container.topics"])
@pytest.mark.filterwarnings("ignore:.* has a new name:DeprecationWarning")
def test_the_logger_of_a_moved_module_keeps_its_name(name):
    assert import_module(name).log.name == name
