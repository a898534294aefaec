"""Settings for all tests: Hypothesis has no deadlines and generates the same examples in every run.

`make fuzz` generates new examples.
"""

import faulthandler

import pytest
from _pytest.faulthandler import fault_handler_stderr_fd_key, get_timeout_config_value
from hypothesis import HealthCheck, settings

settings.register_profile("fuzz", deadline=None, suppress_health_check=[HealthCheck.too_slow], print_blob=True)
settings.register_profile("blumfeld", settings.get_profile("fuzz"), derandomize=True)
settings.load_profile("blumfeld")


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_teardown(item):
    """pytest cancels `faulthandler_timeout` when a test fails, but its fixtures can hang afterwards, too."""
    if timeout_s := get_timeout_config_value(item.config):
        faulthandler.dump_traceback_later(timeout_s, file=item.config.stash[fault_handler_stderr_fd_key], exit=True)
