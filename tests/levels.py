"""The levels of tests, and the CI jobs. The Makefile, `.ci/run` and the hosted workflow run them with `run_jobs.py`.

A test's markers decide its level, and its level and directory decide its job. No two jobs share a test.
"""

from collections.abc import Collection
from dataclasses import dataclass

#: `make test`, `make pre-merge` and `make test-all`. `.ci/run` runs the first two, and a release needs all three.
LEVELS = QUICK, PRE_MERGE, ALL = "quick", "pre-merge", "all"
#: Tells a job the level of the run. Generated tests draw fewer examples before a merge, and may draw more in `all`.
LEVEL_VARIABLE = "BLUMFELD_TEST_LEVEL"
#: The lane of jobs without timeouts in real time. It gets the CPU time that real nodes leave idle.
BACKGROUND = "background"


def _in(directory: str, names: str) -> tuple[str, ...]:
    return tuple(f"{directory}/{name}" for name in names.split())


#: The unit tests, including those of `make soak`, `make kafka-tests` and `make compare-release`.
_UNITS = _in("tests", "test_tidy.py unit soak kafka_suite compare_release")
#: These need a browser, the compiled build, Docker or Helm, which only their own jobs provide.
_WITH_OWN_ENVIRONMENT = _in("tests", "console compiled containers helm")


def level_of(test_id: str, marks: Collection[str]) -> str:
    """A test without a marker runs before every merge, and a unit test already in `make test`."""
    if "promise" in marks:
        return QUICK
    if ("release" in marks and "smoke" not in marks) or _is_below(test_id, _WITH_OWN_ENVIRONMENT):
        return ALL
    # Hypothesis marks the property tests itself.
    return QUICK if _is_below(test_id, _UNITS) and not {"long", "hypothesis"}.intersection(marks) else PRE_MERGE


@dataclass(frozen=True)
class Job:
    """A shell command, in which `{pytest}` runs the job's tests."""

    name: str
    level: str
    command: str = "{pytest}"
    #: The job has the tests of its level in these directories and files, except for those in `excluded`.
    tests: tuple[str, ...] = ()
    excluded: tuple[str, ...] = ()
    #: The lanes of a level run at the same time, and the jobs of a lane one after another.
    lane: str = "main"
    #: Debian's packages, without which the job fails or skips tests.
    packages: tuple[str, ...] = ()
    needs_root: bool = False
    #: With CI=true, a skipped test fails the job, because a row of the guarantees would go unchecked.
    may_skip: bool = True

    def has(self, test_id: str, level: str) -> bool:
        return level == self.level and _is_below(test_id, self.tests) and not _is_below(test_id, self.excluded)


def job_of(test_id: str, marks: Collection[str]) -> Job | None:
    level = level_of(test_id, marks)
    return next((job for job in JOBS if job.has(test_id, level)), None)


def _is_below(test_id: str, paths: Collection[str]) -> bool:
    return any(test_id.startswith(each) and test_id[len(each) :][:1] in ("", "/", ":") for each in paths)


_ON_ALL_CORES = "{pytest} -n auto --dist worksteal"
#: A test of real nodes waits for about half of its time, and the tests of a file share a cluster.
_BY_FILE = "{pytest} -n 3 --dist loadfile --no-loadscope-reorder"
_WITH_ALL_CLIENTS = f"tests/interop/install.sh --all && {_BY_FILE}"
#: Each day has seeds and outages of its own, so that `make test-all` does not repeat itself. The output names them.
_TODAY = "$(($(date +%s) / 86400))"

_E2E, _SIM, _CHAOS, _INTEROP, _PACKAGE = ((each,) for each in _in("tests", "e2e sim chaos interop package"))
_SERVER_UNITS = _in("tests/unit", "broker controller node testkit tools")
#: These have no timeouts in real time.
_UNTIMED_UNITS = _in(
    "tests/unit",
    """broker/coordinator broker/log broker/maintenance cluster/metadata cluster/wire
    controller/raft/test_damaged_files.py controller/raft/test_storm.py controller/raft/test_voter_changes.py""",
)
_TOOLS_E2E = _in("tests/e2e", "commands copies manual testkit")
_SAME_FAULTS = ("tests/interop/test_same_faults.py",)
_FOR_E2E = {"packages": ("curl", "e2fsprogs", "iproute2", "iptables", "postgresql", "prometheus"), "needs_root": True}
_FOR_CHAOS = {"packages": ("e2fsprogs", "iproute2", "iptables"), "needs_root": True, "may_skip": False}

JOBS = (
    Job("promises", QUICK, "{pytest} -n 2 --dist loadfile --no-loadscope-reorder", _E2E),
    # Two processes without xdist, whose workers would each collect all tests.
    Job("server-units", QUICK, tests=_SERVER_UNITS, lane="2"),
    Job("other-units", QUICK, tests=_UNITS, excluded=_SERVER_UNITS, lane="3"),
    # Before a merge.
    Job("proto", PRE_MERGE, "make proto && git diff --exit-code -- cluster/rpc"),
    Job("lint", PRE_MERGE, "make lint && make site", lane=BACKGROUND),
    Job("sim", PRE_MERGE, f"PYTHONHASHSEED=0 {_ON_ALL_CORES}", _SIM, lane=BACKGROUND),
    Job(
        "newest-python",
        PRE_MERGE,
        "make build/python-3.15/ready && PYTHONHASHSEED=0 build/python-3.15/bin/python -m tests.sim.applications 0 28",
        lane=BACKGROUND,
    ),
    Job("untimed-units", PRE_MERGE, _ON_ALL_CORES, _UNTIMED_UNITS, lane=BACKGROUND),
    # These mix many workloads. Seed 12 reaches the limit of standing tasks, and seed 23 checks for determinism.
    Job("mixed-seeds", PRE_MERGE, "make sim SEED=12 COUNT=12 DURATION=15 PROCESSES=2", lane=BACKGROUND),
    # This job also has the tests of a new directory.
    Job(
        "long-units",
        PRE_MERGE,
        _ON_ALL_CORES,
        ("tests",),
        (*_UNTIMED_UNITS, *_E2E, *_SIM, *_CHAOS, *_INTEROP, *_PACKAGE, *_WITH_OWN_ENVIRONMENT),
        packages=("prometheus",),
    ),
    Job(
        "e2e",
        PRE_MERGE,
        _BY_FILE,
        _E2E,
        packages=("curl", "e2fsprogs", "iproute2", "postgresql"),
        needs_root=True,
        may_skip=False,
    ),
    Job("chaos", PRE_MERGE, tests=_CHAOS, **_FOR_CHAOS),
    Job("interop", PRE_MERGE, f"tests/interop/install.sh && {_BY_FILE}", _INTEROP, packages=("kcat",)),
    Job("package", PRE_MERGE, tests=_PACKAGE),
    Job("image", PRE_MERGE, f"{LEVEL_VARIABLE}={PRE_MERGE} PYTHON=.venv/bin/python deploy/test-compose.sh"),
    # Before a release.
    Job("release-sim", ALL, f"PYTHONHASHSEED=0 {_ON_ALL_CORES}", _SIM),
    Job("release-e2e", ALL, _BY_FILE, _E2E, _TOOLS_E2E, **_FOR_E2E),
    Job("release-tools", ALL, _BY_FILE, _TOOLS_E2E, **_FOR_E2E),
    Job("release-chaos", ALL, tests=_CHAOS, **_FOR_CHAOS),
    Job("release-interop", ALL, _WITH_ALL_CLIENTS, _INTEROP, _SAME_FAULTS, packages=("kcat",)),
    Job("release-package", ALL, tests=_PACKAGE),
    Job("same-faults", ALL, _WITH_ALL_CLIENTS, _SAME_FAULTS, packages=("kcat",)),
    Job(
        "last-release",
        ALL,
        # Each case is a whole run of pytest, which ends its own hanging tests.
        "tests/interop/install.sh && {pytest} -n 3 --dist worksteal -o faulthandler_timeout=0",
        ("tests/test_last_release.py",),
        may_skip=False,
        **_FOR_E2E,
    ),
    Job(
        "console",
        ALL,
        "tests/interop/install.sh && make site build/console/ready && {pytest}",
        ("tests/console",),
        packages=("chromium",),
    ),
    Job("compiled", ALL, "make build/compiled-for-tests/ready && {pytest}", ("tests/compiled",)),
    Job("containers", ALL, "PYTHON=.venv/bin/python deploy/test-compose.sh", ("tests/containers",)),
    Job(
        "chart",
        ALL,
        'make build/helm/ready && PATH="$PATH:$PWD/build/helm/bin" {pytest}',
        ("tests/helm",),
        ("tests/helm/test_cluster.py",),
    ),
    Job("kubernetes", ALL, "tests/helm/run-on-kubelet.sh", ("tests/helm/test_cluster.py",), needs_root=True),
    Job("seeds", ALL, "make sim SEED=1 COUNT=200 DURATION=15 PROCESSES=2"),
    Job(
        "new-seeds",
        ALL,
        f"make sim SEED={_TODAY}000 COUNT=150 PROCESSES=2 && for workload in streams access mirror late; do "
        f"make sim SEED={_TODAY}000 COUNT=100 PROCESSES=2 WORKLOAD=$workload || exit; done",
    ),
    Job(
        "new-outages",
        ALL,
        f"BLUMFELD_FIRST_OUTAGE=$(({_TODAY} * 200)) BLUMFELD_OUTAGES=200 "
        ".venv/bin/pytest -n 2 tests/sim/replication/test_guarantees.py -k test_no_outage",
    ),
    Job("mutants", ALL, "make mutants"),
    Job("sanitize", ALL, "tests/sanitize.sh .venv/bin --hypothesis-profile fuzz"),
    Job("fuzz", ALL, "make fuzz MINUTES=20"),
    Job("soak", ALL, "make soak MINUTES=22", packages=("e2fsprogs",), needs_root=True),
)
