"""The tests of an application that has old libraries, and freezes the time."""

import freezegun
import pytest
import time_machine
from fastapi import FastAPI
from fastapi.testclient import TestClient

from blumfeld.testing import ClusterError

pytestmark = pytest.mark.blumfeld(nodes=1)


def test_a_fastapi_route_sends_a_record(blumfeld_clean, blumfeld_topic):
    app = FastAPI()
    app.post("/orders/{order}")(lambda order: blumfeld_clean.send(blumfeld_topic, order))
    assert TestClient(app).post("/orders/17").status_code == 200
    assert [each.value for each in blumfeld_clean.read(blumfeld_topic, 1)] == [b"17"]


@pytest.mark.parametrize("freeze", [freezegun.freeze_time, lambda day: time_machine.travel(day, tick=False)])
def test_calls_return_and_time_out_under_a_frozen_clock(blumfeld_cluster, freeze):
    with freeze("2024-01-01"), blumfeld_cluster.topic("frozen") as topic:
        blumfeld_cluster.send(topic, "one")
        assert len(blumfeld_cluster.read(topic, 1)) == 1
        with pytest.raises(ClusterError, match=r"after 0\.5 s"):
            blumfeld_cluster.read(topic, 2, timeout_s=0.5)
        with pytest.raises(ClusterError, match=r"after 0\.2 s"):
            blumfeld_cluster.wait_for_group("absent", timeout_s=0.2)
