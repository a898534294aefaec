"""The README's commands run word for word in a fresh copy of the repository, and each exits with 0.

`.ci/run` itself runs `make test`, and `deploy/test-compose.sh` runs the block for Docker.
"""

import re
import shutil
import sys

from tests.package.commands import ROOT, run

BLOCKS = re.findall(r"```\w*\n(.*?)```", (ROOT / "README.md").read_text(), re.DOTALL)


def test_the_demo_and_the_three_processes_run_as_printed(tmp_path, tmp_path_factory, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path_factory.mktemp("state")))
    targets, _docker, processes, _test = BLOCKS
    demo, tests = targets.splitlines()
    assert tests.partition("#")[0].strip() in (ROOT / ".ci" / "run").read_text().splitlines()
    for name in run("git", "ls-files", cwd=ROOT).splitlines():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, tmp_path / name)
    try:
        shell = ("bash", "-eo", "pipefail", "-c")
        output = "".join(run(*shell, block, cwd=tmp_path, PYTHON="python3") for block in (demo, processes))
    finally:
        run(sys.executable, "-P", "-m", "blumfeld", "down", cwd=tmp_path, check=False)
    assert "were read back" in output
    assert output.splitlines().count("hello") == 1
