"""`blumfeld run --chaos` exposes wrong programs and passes right ones, such as those of docs/faults.md."""

import re
import shlex
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from testkit.verdict.scenarios import SCENARIOS
from tests.e2e.manual.pages import section
from tests.e2e.shell import run

pytestmark = pytest.mark.release


PAGE = section("faults.md", "Does my application lose records?")
PROGRAM = shlex.quote(str(Path(__file__).with_name("habits.py")))


def examples(language):
    return re.findall(rf"```{language}\n(.*?)```", PAGE, re.DOTALL)


def without_timing(text):
    """Remove the durations, and how many records were on their way at a crash."""
    return re.sub(r" +\d+ s  |[1-9]\d* (?=of \d+ missing)", " ", text)


#: The habits of a program, with its options, verdicts and exit code.
CASES = {
    "offsets-outside cooperative": (
        "--exactly-once",
        {"ack-lost": "right", "commits-held": "doubled", "rebalance": "right"},
        12,
    ),
    "database latest new-protocol": (
        "--check 'cat rows' --reset ': > rows' --settle 1s",
        {"ack-lost": "skipped", "backlog": "lost"},
        11,
    ),
    "outbox": ("", {"one-write-held": "right"}, 0),
}


def run_page(directory, step, code):
    (directory / "billing.py").write_text(examples("python")[step])
    return run(directory, "sh", "-c", f"{examples('sh')[0]}test $? = {code}")


def run_habits(directory, habits):
    options, verdicts, code = CASES[habits]
    chosen = " ".join(f"--scenario {name}" for name in verdicts)
    command = f"blumfeld run -n 1 --chaos --input orders=in --junit out.xml {options} {chosen} -- python {PROGRAM}"
    return run(directory, "sh", "-c", f"seq 20 > in; {command} {habits}; test $? = {code} && cat out.xml")


def test_the_page_shows_what_is_printed(tmp_path_factory):
    # The runs mostly wait, so they share that time.
    with ThreadPoolExecutor(2) as pool:
        runs = [pool.submit(run_page, tmp_path_factory.mktemp("page"), *each) for each in enumerate((11, 0))]
    for shown, printed in zip(examples("console"), runs, strict=True):
        for piece in re.split(r"\n|\.\.\.", shown):
            assert without_timing(piece.strip()) in without_timing(printed.result())


def test_the_page_lists_the_scenarios():
    section = PAGE.partition("## Scenarios")[2]
    assert re.findall(r"^\| `(\w[\w-]+)` \|", section, re.MULTILINE) == list(SCENARIOS)


def test_a_habit_fails_only_its_scenario(tmp_path_factory):
    with ThreadPoolExecutor(2) as pool:
        runs = {habits: pool.submit(run_habits, tmp_path_factory.mktemp("habits"), habits) for habits in CASES}
    for habits, (_, verdicts, code) in CASES.items():
        printed = runs[habits].result()
        assert dict(re.findall(r"^(\S+) +\d+ s  (\w+)", printed, re.MULTILINE)) == {"reference": "right", **verdicts}
        assert f'failures="{int(code > 0)}"' in printed
