"""The fixtures come with Blumfeld. They start three secured nodes with what blumfeld.yaml declares."""

import os
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

import pytest
from api import app
from fastapi.testclient import TestClient

from blumfeld import DeserializationError


@pytest.fixture
def cluster(blumfeld_clean, monkeypatch):
    """The web service runs in this process, with the credentials and the permissions of the service `api`."""
    for name, value in blumfeld_clean.service("api").environment.items():
        monkeypatch.setenv(name, value)
    return blumfeld_clean


def test_a_queued_job_is_done_although_its_leader_is_killed(cluster):
    with TestClient(app) as client:
        assert client.post("/jobs", json={"number": "seven"}).status_code == 422
        partition = client.post("/jobs", json={"number": 7}).json()["partition"]

    cluster.kill(cluster.leader("jobs", partition))

    command = [sys.executable, Path(__file__).with_name("worker.py")]
    variables = os.environ | cluster.service("worker").environment
    with subprocess.Popen(command, env=variables, stdout=subprocess.PIPE, text=True) as worker:
        try:
            assert worker.stdout.readline() == "7 squared is 49\n"
        finally:
            worker.terminate()


def test_a_receipt_that_cannot_be_sent_makes_the_service_unhealthy(cluster):
    with suppress(DeserializationError), TestClient(app) as client:
        assert client.get("/health").status_code == 200
        cluster.send("jobs", "not a job")
        for _ in range(600):
            if (response := client.get("/health")).status_code == 503:
                break
            time.sleep(0.1)
    assert "cannot be deserialized" in response.json()["detail"]
