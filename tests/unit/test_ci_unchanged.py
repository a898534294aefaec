"""`.ci/unchanged` lets a target be left out only if its inputs are certainly those of a commit that passed."""

import shutil
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
TARGETS = {"chart", "compose", "package", "site"}
FILES = {
    "Makefile": "",
    "broker/server.py": "",
    "deploy/Dockerfile": "",
    "deploy/chart/values.yaml": "",
    "docs/limits.md": "",
    "node/roles.py": "import_module",
    "setup.py": "",
}

pytestmark = pytest.mark.skipif(not shutil.which("git"), reason="needs git")


def git(clone, *arguments):
    settings = ("-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false")
    return subprocess.check_output(["git", *settings, *arguments], cwd=clone, text=True)


def write(clone, name, text):
    (clone / name).parent.mkdir(parents=True, exist_ok=True)
    (clone / name).write_text(text)


def commit(clone):
    git(clone, "add", "-A")
    git(clone, "commit", "-qm", "change")


def due(clone):
    return {each for each in TARGETS if subprocess.run([clone / ".ci/unchanged", each], capture_output=True).returncode}


@pytest.fixture
def clone(tmp_path):
    for name, text in FILES.items():
        write(tmp_path, name, text)
    (tmp_path / ".ci").mkdir()
    shutil.copy(ROOT / ".ci/unchanged", tmp_path / ".ci")
    git(tmp_path, "init", "-q")
    commit(tmp_path)
    write(tmp_path, ".ci/passed", f"# a comment\n{git(tmp_path, 'rev-parse', 'HEAD')}")
    commit(tmp_path)
    return tmp_path


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("broker/server.py", set()),
        ("docs/limits.md", {"site"}),
        ("deploy/chart/templates/new.yaml", {"chart"}),
        ("deploy/Dockerfile", {"compose"}),
        ("node/roles.py", {"package"}),
        ("setup.py", {"package", "compose"}),
        ("Makefile", TARGETS),
    ],
)
def test_a_change_makes_its_targets_due_before_and_after_its_commit(clone, name, expected):
    write(clone, name, FILES.get(name, "") + " changed")
    assert due(clone) == expected
    commit(clone)
    assert due(clone) == expected


def test_a_file_that_moves_may_break_a_link(clone):
    git(clone, "mv", "broker/server.py", "broker/main.py")
    assert due(clone) == {"site"}


@pytest.mark.parametrize("content", ["", "HEAD\n", "1" * 40 + "\n"])
def test_everything_is_due_without_a_known_commit(clone, content):
    write(clone, ".ci/passed", content)
    assert due(clone) == TARGETS


def test_everything_is_due_without_the_history(clone):
    shutil.rmtree(clone / ".git")
    assert due(clone) == TARGETS
