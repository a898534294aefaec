"""Generated projects use the fixtures. Each test gets the cluster that it asks for, and no test harms the next.

A project has each step of `pytest_steps.py` and each place of the marker, in a drawn order. Ctrl-C ends its run.
"""

import shutil
from random import Random

import pytest

from tests.e2e.testkit import pytest_steps
from tests.e2e.testkit.user_projects import pytest_on

HEAD = """
import unittest
from contextlib import closing
from random import Random
import pytest
import pytest_steps as steps
from testkit.temporary import cluster_handle

# A helper process that does not notice the end of the run would be killed after this time.
cluster_handle._EXIT_TIMEOUT_S = steps.FOR_EVER_S
mark = pytest.mark.blumfeld

@pytest.fixture(scope="session")
def servers(blumfeld_cluster):
    return blumfeld_cluster.bootstrap_servers

@pytest.fixture(scope="session")
def lasting_application(blumfeld_cluster):
    with closing(steps.Application(blumfeld_cluster, "lasting", ["lasting"])):
        yield

def body(request, nodes, settings, is_secured, step, seed):
    cluster = request.getfixturevalue("blumfeld_cluster")
    assert request.getfixturevalue("servers") == cluster.bootstrap_servers
    steps.check_is_as_asked(cluster, nodes, settings, is_secured)
    getattr(steps, step)(cluster, Random(seed), request)
"""
UNMARKED = """
def test_{number}(request, blumfeld_topic):
    body(request, {arguments})
"""
PLACES = (
    "@{inner}" + UNMARKED,
    """
@{inner}
def test_{number}(request):
    body(request, {arguments})
""",
    """
@{outer}
@pytest.mark.parametrize("case", [pytest.param(0, marks={inner})])
def test_{number}(request, blumfeld_cluster, case):
    body(request, {arguments})
""",
    """
@{outer}
class Test{number}:
    @{inner}
    def test(self, request, blumfeld_clean):
        body(request, {arguments})
""",
    """
@{inner}
class Test{number}(unittest.TestCase):
    @pytest.fixture(autouse=True)
    def take(self, request, blumfeld_cluster):
        self.request = request

    def test(self):
        body(self.request, {arguments})
""",
)
PROJECT = {"group.max.size": "70", "message.max.bytes": "70000", "offsets.retention.minutes": "70"}
OUTER = {"group.max.size": "80", "message.max.bytes": "80000"}


def draw_tests(rng, is_project_secured):
    """Each step runs on the default cluster, and some also on the cluster of a marker."""
    names = [each.__name__ for each in pytest_steps.STEPS]
    tests = [(UNMARKED, name) for name in names] + list(zip(PLACES, rng.sample(names, len(PLACES)), strict=True))
    rng.shuffle(tests)
    for number, (place, step) in enumerate([*tests, (UNMARKED, "interrupt")]):
        nodes, own = (3, {}) if place is UNMARKED else (1, {"group.max.size": rng.choice(["90", "91"])})
        settings = PROJECT | (OUTER if "{outer}" in place else {}) | own
        is_secured = is_project_secured if place is UNMARKED else rng.random() < 0.5
        secure = "" if is_secured == is_project_secured else f", secure={is_secured}"
        yield place.format(
            number=number,
            inner=f"mark(nodes={nodes}, settings={own}{secure})",
            outer=f"mark(nodes=2, settings={OUTER})",
            arguments=f"{nodes}, {settings}, {is_secured}, {step!r}, {rng.random()}",
        )


@pytest.mark.parametrize("is_secured", [False, True], ids=["plain", "secured"])
@pytest.mark.parametrize("seed", range(4))
def test_each_test_of_a_project_passes_and_ctrl_c_leaves_nothing_behind(tmp_path, monkeypatch, seed, is_secured):
    shutil.copy(pytest_steps.__file__, tmp_path)
    lines = "".join(f"  {key} = {value}\n" for key, value in PROJECT.items())
    (tmp_path / "pytest.ini").write_text(f"[pytest]\nblumfeld_secure = {is_secured}\nblumfeld_settings =\n{lines}")
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    tests = list(draw_tests(Random(seed), is_secured))
    output = pytest_on(tmp_path, HEAD + "".join(tests), "--tb=short")
    summary = output.splitlines()[-1]
    assert f"= {len(tests) - 1} passed" in summary, output
    assert "error" not in summary, output
    assert "KeyboardInterrupt" in output
    assert not list(tmp_path.glob("blumfeld-*"))
