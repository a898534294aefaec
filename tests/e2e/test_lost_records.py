"""`blumfeld run --chaos` exposes wrong programs and passes right ones, such as those of docs/lost-records.md."""

import re
import shlex
from pathlib import Path

import pytest

from node.verdict.scenarios import SCENARIOS
from tests.e2e.test_testing_page import run

PAGE = (Path(__file__).parents[2] / "docs" / "lost-records.md").read_text()
PROGRAM = shlex.quote(str(Path(__file__).with_name("habits.py")))


def examples(language):
    return re.findall(rf"```{language}\n(.*?)```", PAGE, re.DOTALL)


def without_numbers(text):
    return re.sub(r" *\d+", "0", text)


@pytest.mark.parametrize(("step", "code"), [(0, 11), (1, 0)], ids=["wrong", "right"])
def test_the_page_shows_what_is_printed(tmp_path, step, code):
    (tmp_path / "billing.py").write_text(examples("python")[step])
    printed = run(tmp_path, "sh", "-c", f"{examples('sh')[0]}test $? = {code}")
    for piece in re.split(r"\n|\.\.\.", examples("console")[step]):
        assert without_numbers(piece.strip()) in without_numbers(printed)


def test_the_page_lists_the_scenarios():
    assert re.findall(r"^\| `(\w[\w-]+)` \|", PAGE, re.MULTILINE) == list(SCENARIOS)


@pytest.mark.parametrize(
    ("habits", "options", "verdicts", "code"),
    [
        (
            "transactions offsets-outside cooperative",
            "--exactly-once",
            {"ack-lost": "right", "commits-held": "doubled", "rebalance": "right"},
            12,
        ),
        (
            "database latest new-protocol",
            "--check 'cat rows' --reset ': > rows'",
            {"ack-lost": "skipped", "backlog": "lost"},
            11,
        ),
    ],
)
def test_a_habit_fails_only_its_scenario(tmp_path, habits, options, verdicts, code):
    chosen = " ".join(f"--scenario {name}" for name in verdicts)
    command = f"blumfeld run -n 1 --chaos --input orders=in --junit out.xml {options} {chosen} -- python {PROGRAM}"
    printed = run(tmp_path, "sh", "-c", f"seq 20 > in; {command} {habits}; test $? = {code}")
    assert dict(re.findall(r"^(\S+) +\d+ s  (\w+)", printed, re.MULTILINE)) == {"reference": "right", **verdicts}
    assert 'failures="1"' in (tmp_path / "out.xml").read_text()
