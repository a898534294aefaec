"""The table of guarantees, with real processes, networks and file systems."""

import asyncio

import pytest

from tests.chaos.lab import Lab
from tests.chaos.site import DEFAULTS, WRONG_CLOCKS, Site
from tests.e2e.harness import logged_warnings
from tests.guarantees import rows

pytestmark = pytest.mark.release


SMOKE = (rows.all_nodes_lose_power, rows.two_nodes_lose_power)


@pytest.mark.parametrize(
    "row", [pytest.param(row, marks=[pytest.mark.smoke] if row in SMOKE else []) for row in rows.ROWS]
)
def test_the_guarantee_holds_and_a_warning_names_the_failure(tmp_path, row):
    with Lab(tmp_path, settings=DEFAULTS, intercepted=row in WRONG_CLOCKS) as lab:
        asyncio.run(row(Site(lab)))
        asyncio.run(rows.until_named_in(lambda: logged_warnings(lab.local.nodes), row))
        lab.check_logs()
