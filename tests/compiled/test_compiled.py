"""The compiled modules behave like their sources. `make job NAME=compiled` builds them and runs this."""

import os
import re
import shutil
import subprocess
import sys
import sysconfig
import tomllib
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
COMPILED = ROOT / "build" / "compiled-for-tests" / "bin" / "python"
#: The unit tests that exercise compiled modules.
UNITS = (
    "broker/api",
    "broker/log",
    "broker/network",
    "broker/replication",
    "cluster/net/test_http2.py",
    "cluster/records",
    "cluster/wire",
)
#: What precedes the name of one of our packages, in an import or in the target of a patch.
BEFORE_PACKAGE = re.compile(
    r'(^ *from |setattr\(")(?=(broker|cli|client|cluster|controller|node|testkit|tools)\b)', re.MULTILINE
)

PRINT_MODULE_PATHS = """
import sys
from importlib import import_module
for name in sys.argv[1:]:
    print(import_module(name).__file__)
"""
#: Prints one line per seed: a checksum of the event trace, and event counts.
SIMULATE = """
import logging, sys
from tests.sim.run import run
from tests.sim.scenario import draw
logging.disable()
for seed in sys.argv[1:]:
    result = run(draw(int(seed), 15.0))
    print(seed, result.trace, result.steps, result.messages, result.acknowledged, result.violation)
"""


@pytest.fixture(scope="module")
def tests_alone(tmp_path_factory):
    """A copy of the tests that imports the installed packages, whose names begin with `blumfeld`."""
    directory = tmp_path_factory.mktemp("tests-alone")
    shutil.copytree(ROOT / "tests", directory / "tests", ignore=shutil.ignore_patterns("__pycache__", "interop"))
    for file in directory.rglob("*.py"):
        file.write_text(BEFORE_PACKAGE.sub(r"\1blumfeld.", file.read_text()))
    shutil.copy(ROOT / "pyproject.toml", directory)
    return directory


def run(python, *arguments, cwd):
    """Run Python and return its output. Development tools come from the environment of this test."""
    done = subprocess.run(
        [str(python), *arguments],
        cwd=cwd,
        env={**os.environ, "PYTHONPATH": f"{cwd}:{sysconfig.get_path('purelib')}", "PYTHONHASHSEED": "0"},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=900,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_modules_are_compiled_and_have_their_sources_beside_them(tests_alone):
    listed = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["blumfeld"]["compiled"]
    names = ["blumfeld." + module.removesuffix(".py").replace("/", ".") for module in listed]
    files = run(COMPILED, "-c", PRINT_MODULE_PATHS, *names, cwd=tests_alone).splitlines()
    suffix = sysconfig.get_config_var("EXT_SUFFIX")
    assert len(files) == len(listed)
    for file, module in zip(files, listed, strict=True):
        assert file.endswith(module.removesuffix(".py") + suffix)
        assert Path(file.removesuffix(suffix) + ".py").exists()


def test_the_version_names_the_compiled_build(tests_alone):
    assert "fully compiled" in run(COMPILED, "-P", "-m", "blumfeld", "--version", cwd=tests_alone)


def test_unit_tests_pass(tests_alone):
    run(COMPILED, "-m", "pytest", "-n", "2", *(f"tests/unit/{unit}" for unit in UNITS), cwd=tests_alone)


def test_the_simulation_takes_the_same_steps_compiled_and_interpreted(tests_alone):
    """Both runs have the same faults: killed processes, network partitions and failing disks."""
    seeds = ("1", "2", "3", "4")
    compiled = run(COMPILED, "-c", SIMULATE, *seeds, cwd=tests_alone).splitlines()
    assert compiled == run(sys.executable, "-c", SIMULATE, *seeds, cwd=ROOT).splitlines()
    assert all(line.endswith(" None") for line in compiled), "nothing was violated"


def test_real_nodes_lose_nothing(tests_alone):
    """The demo runs three nodes and kills the leader during writes."""
    assert "lost 0 " in run(COMPILED, "-P", "-m", "blumfeld", "demo", cwd=tests_alone)
