"""Settings for all tests: Hypothesis has no deadlines and generates the same examples in every run.

`make fuzz` generates new examples. BLUMFELD_TEST_HALF=1 selects half of the parameter sets of every test; 2 the rest.
"""

import faulthandler
import gc
import os
from collections import Counter

import pytest
from _pytest.faulthandler import fault_handler_stderr_fd_key, get_timeout_config_value
from hypothesis import HealthCheck, settings
from hypothesis.internal.conjecture import providers

settings.register_profile("fuzz", deadline=None, suppress_health_check=[HealthCheck.too_slow], print_blob=True)
settings.register_profile("blumfeld", settings.get_profile("fuzz"), derandomize=True)
settings.load_profile("blumfeld")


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
    if not (half := os.environ.get("BLUMFELD_TEST_HALF")):
        return
    halves, seen = {"1": [], "2": []}, Counter()
    for item in items:
        function = item.nodeid.partition("[")[0]
        # Taking every other case would always leave out the same value of a parameter that has two.
        halves["2" if seen[function].bit_count() % 2 else "1"].append(item)
        seen[function] += 1
    items[:] = halves.pop(half)
    config.hook.pytest_deselected(items=halves.popitem()[1])


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_teardown(item):
    """pytest cancels `faulthandler_timeout` when a test fails, but its fixtures can hang afterwards, too."""
    if timeout_s := get_timeout_config_value(item.config):
        faulthandler.dump_traceback_later(timeout_s, file=item.config.stash[fault_handler_stderr_fd_key], exit=True)
