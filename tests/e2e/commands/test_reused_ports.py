"""A command that runs for long survives a restart of its local cluster, and ends if another one takes its ports."""

import subprocess
from contextlib import ExitStack

from testkit.local.free_ports import free_ports
from tests.e2e.harness import BLUMFELD, blumfeld

LINES = ("consume orders --from beginning", "rest-proxy --port 0", "registry --port 0")


def test_a_running_command_ends_when_another_cluster_takes_the_ports_of_its_directory(tmp_path):
    up = ("up", "--detach", "-n", "1", "--port", str(free_ports(1)), "--no-console", "--no-registry", "--no-rest-proxy")
    own, other = (("--dir", str(tmp_path / name)) for name in ("own", "other"))
    with ExitStack() as stack:
        for where in (own, other):
            stack.callback(blumfeld, "down", *where, check=False)
        blumfeld(*up, *own)
        blumfeld("topic", "create", "orders", *own)
        (file := tmp_path / "a.txt").write_text("one\n")
        blumfeld("produce", "orders", "--file", str(file), *own)
        processes = []
        for line in LINES:
            pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
            processes.append(
                stack.enter_context(subprocess.Popen([*BLUMFELD, *line.split(), *own], **pipes, text=True))
            )
            stack.callback(processes[-1].kill)
        assert all(each.stdout.readline() for each in processes)

        blumfeld("down", *own)
        blumfeld(*up, *own)
        blumfeld("down", *own)
        assert [each.poll() for each in processes] == [None] * len(LINES)

        blumfeld(*up, *other)
        for each in processes:
            errors = each.communicate(timeout=30)[1]
            assert (each.returncode, "another cluster responds there" in errors) == (1, True), errors
            assert "Traceback" not in errors
