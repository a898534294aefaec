"""The Java client, franz-go and kafkajs work under `blumfeld run --secure`, from its variables alone."""

import os
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from tests.interop.jvm import JAVA, KAFKA, TOOLS
from tests.interop.programs import missing_folder, missing_program

pytestmark = pytest.mark.release


MODULES = TOOLS / "js" / "node_modules"
#: Each program takes a name, which is that of its topic and of its group.
PROGRAMS = {
    "java": (*JAVA, "Secured"),
    "franz-go": (str(TOOLS / "go" / "franzsecured"),),
    "kafkajs": ("node", str(Path(__file__).with_name("js") / "secured.js")),
}
USER = ("--user", "shop", "--write", "shop-*", "--read", "shop-*", "--group", "shop-*")


def run_all(options, prefix):
    needed = (KAFKA / "classes" / "Secured.class", TOOLS / "go" / "franzsecured", MODULES)
    if missing := next(filter(None, (*map(missing_folder, needed), missing_program("node"))), None):
        pytest.skip(missing)
    script = "; ".join(shlex.join([*command, prefix + name]) for name, command in PROGRAMS.items())
    command = [sys.executable, "-m", "blumfeld", "run", "--secure", *options, "--", "sh", "-c", script]
    variables = os.environ | {"NODE_PATH": str(MODULES)}
    return subprocess.run(command, env=variables, capture_output=True, text=True, timeout=300)


@pytest.mark.parametrize(
    "options",
    [(), pytest.param(USER, marks=pytest.mark.smoke), (*USER, "--mutual-tls")],
    ids=["administrator", "user", "mutual-tls"],
)
def test_each_client_writes_and_reads(options):
    done = run_all(options, "shop-")
    assert done.stdout.splitlines() == [f"shop-{name} has tea" for name in PROGRAMS], done.stderr


def test_the_denial_of_each_client_is_printed_with_its_command():
    done = run_all(USER, "other-")
    assert done.returncode == 1
    for name in PROGRAMS:
        assert f"blumfeld acl add --allow-principal User:shop --producer --topic other-{name}\n" in done.stderr
