"""Makes a violated invariant fail the test or the simulation that runs in this process."""

from cluster.diagnostics import invariants

VIOLATED = "an invariant is violated"


def _fail(description):
    raise AssertionError(f"{VIOLATED}: {description}")


def fail_on_violations():
    invariants.listeners[:] = [_fail]
