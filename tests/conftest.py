"""Settings for all tests, and the selection of the tests of a job of `levels.py`.

Hypothesis has no deadlines and generates the same examples in every run; `make fuzz` generates new ones. Pre-merge CI
draws fewer examples, and fewer values of a parameter named `seed`. It leaves out no value of any other parameter.
"""

import faulthandler
import gc
import math
import os
import signal
from collections import defaultdict

import pytest
from _pytest.faulthandler import fault_handler_stderr_fd_key, get_timeout_config_value
from hypothesis import HealthCheck, settings
from hypothesis.internal.conjecture import providers

from tests.invariants import fail_on_violations
from tests.levels import JOBS, LEVEL_VARIABLE, PRE_MERGE, QUICK, job_of

IS_PRE_MERGE = os.environ.get(LEVEL_VARIABLE) == PRE_MERGE

settings.register_profile("fuzz", deadline=None, suppress_health_check=[HealthCheck.too_slow], print_blob=True)
settings.register_profile(
    "blumfeld", settings.get_profile("fuzz"), derandomize=True, max_examples=30 if IS_PRE_MERGE else 100
)
settings.load_profile("blumfeld")
fail_on_violations()


@pytest.fixture(scope="session", autouse=True)
def _without_the_users_cluster(tmp_path_factory):
    """A command without `--dir` must not find a cluster that the developer has started."""
    os.environ["XDG_STATE_HOME"] = str(tmp_path_factory.mktemp("state"))


def pytest_configure():
    """A shell starts its background jobs with SIGINT ignored, and the programs that tests start would inherit that."""
    signal.signal(signal.SIGINT, signal.default_int_handler)


def pytest_addoption(parser):
    parser.addoption("--job", choices=[job.name for job in JOBS], help="run only the tests of this job")


def _running_job(config):
    return next((job for job in JOBS if job.name == config.getoption("job", None)), None)


def pytest_sessionstart():
    """Hypothesis mixes the constants of all imported source modules into its examples. Fixed examples would then
    depend on the selected tests and on unrelated changes. Hypothesis has no setting for this; its version is pinned.
    """
    if settings.default.derandomize:
        assert callable(providers.is_local_module_file)
        providers.is_local_module_file = lambda path: False


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """The modules and the collected tests live until the end, so the garbage collector need not examine them."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    jobs = {item: job_of(item.nodeid, {mark.name for mark in item.iter_markers()}) for item in items}
    for item, job in jobs.items():
        if job is None:
            raise pytest.UsageError(
                f"{item.nodeid} belongs to no job -> change its marker, or add a job to tests/levels.py"
            )
    left_out = {item for item in items if config.getoption("job", None) not in (None, jobs[item].name)}
    if IS_PRE_MERGE:
        left_out.update(_with_later_seeds(item for item in items if jobs[item].level != QUICK))
    config.hook.pytest_deselected(items=list(left_out))
    items[:] = [item for item in items if item not in left_out]


def _with_later_seeds(items):
    """Yield the cases of each test function beyond the first quarter of its seeds."""
    functions = defaultdict(lambda: defaultdict(list))
    for item in items:
        if hasattr(item, "callspec") and "seed" in item.callspec.params:
            functions[item.nodeid.partition("[")[0]][item.callspec.params["seed"]].append(item)
    for by_seed in functions.values():
        for cases in list(by_seed.values())[math.ceil(len(by_seed) / 4) :]:
            yield from cases


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(item):
    report = yield
    job = _running_job(item.config)
    is_skipped = report.skipped and not hasattr(report, "wasxfail")
    if is_skipped and job is not None and not job.may_skip and os.environ.get("CI") == "true":
        report.outcome, report.longrepr = "failed", f"no test of {job.name} may be skipped: {report.longrepr[2]}"
    return report


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_teardown(item):
    """pytest cancels `faulthandler_timeout` when a test fails, but its fixtures can hang afterwards, too."""
    if timeout_s := get_timeout_config_value(item.config):
        faulthandler.dump_traceback_later(timeout_s, file=item.config.stash[fault_handler_stderr_fd_key], exit=True)
