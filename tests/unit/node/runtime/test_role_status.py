"""What a role tells the monitor and the readiness file."""

import asyncio
from types import SimpleNamespace

import pytest

from node.monitoring.channel import Request
from node.runtime.role_status import RoleStatus
from node.runtime.stall_watch import StallWatch
from node.runtime.violations import Violations


@pytest.mark.parametrize("is_hung", [False, True])
def test_a_role_whose_disk_hangs_is_not_ready_and_says_so_in_a_metric(is_hung):
    server = SimpleNamespace(why_not_ready=lambda: None, metrics=list)
    status = RoleStatus(
        "broker",
        server,
        SimpleNamespace(is_hung=is_hung),
        StallWatch("broker"),
        Violations("broker"),
        list,
        series_max=10,
    )
    report = asyncio.run(status.report(Request.METRICS))
    assert ("its disk hangs" in (report.why_not_ready or "")) == is_hung
    assert [each.series for each in report.metrics if each.name == "blumfeld_disk_hung"] == [[("broker", is_hung)]]
