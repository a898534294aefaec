"""Applications on third-party frameworks copy every record while a node is killed and returns."""

import os
import subprocess
import sys

import pytest

from tests.e2e.harness import Load, read_all, running_cluster, wait_for
from tests.interop.jvm import TOOLS
from tests.interop.programs import missing_folder
from tests.interop.runs import need

pytestmark = pytest.mark.release


APPLICATIONS = TOOLS / "applications"
COMMANDS = {"arroyo": (sys.executable, "arroyo_copier.py"), "nestjs": ("node", "nest_copier.js")}


@pytest.mark.parametrize("name", COMMANDS)
def test_an_application_copies_every_record_through_a_failover(tmp_path, name):
    def copied():
        return {int(value) for records in read_all(cluster.bootstrap, "output", 3).values() for _, value in records}

    def wait_for_copy():
        sent = set(range(len(load.sent)))
        wait_for(lambda: sent <= copied() or None, "copy of every record", 120)

    need(missing_folder(APPLICATIONS) and "the applications are not installed: run tests/interop/install.sh --all")
    with running_cluster(tmp_path) as cluster:
        for topic in ("input", "output"):
            cluster.create_topic(topic, partitions=3)
        command = [*COMMANDS[name], cluster.bootstrap, "input", "output"]
        with subprocess.Popen(command, cwd=APPLICATIONS, env=os.environ | {"PYTHONPATH": "python"}) as application:
            try:
                with Load(cluster.bootstrap, "input", 3, per_second=20) as load:
                    wait_for_copy()
                    cluster.kill(leader := cluster.leader("input"))
                    wait_for_copy()
                    cluster.start(leader)
                    cluster.wait_full_isr("input")
                load.check()
                wait_for_copy()
            finally:
                application.kill()
