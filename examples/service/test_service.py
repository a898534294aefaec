"""The fixtures come with Blumfeld. They start three nodes, and stop them after the last test."""

import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

from api import app
from fastapi.testclient import TestClient

from blumfeld import DeserializationError


def test_a_queued_job_is_done_although_its_leader_is_killed(blumfeld_chaos, blumfeld_queue, monkeypatch):
    monkeypatch.setenv("KAFKA_BOOTSTRAP_SERVERS", blumfeld_chaos.bootstrap_servers)
    monkeypatch.setenv("QUEUE", blumfeld_queue)
    with TestClient(app) as client:
        assert client.post("/jobs", json={"number": "seven"}).status_code == 422
        partition = client.post("/jobs", json={"number": 7}).json()["partition"]

    blumfeld_chaos.kill(blumfeld_chaos.leader(blumfeld_queue, partition))

    command = [sys.executable, Path(__file__).with_name("worker.py")]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as worker:
        try:
            assert worker.stdout.readline() == "7 squared is 49\n"
        finally:
            worker.terminate()


def test_a_receipt_that_cannot_be_sent_makes_the_service_unhealthy(blumfeld_cluster, blumfeld_topic, monkeypatch):
    monkeypatch.setenv("KAFKA_BOOTSTRAP_SERVERS", blumfeld_cluster.bootstrap_servers)
    monkeypatch.setenv("QUEUE", blumfeld_topic)
    with suppress(DeserializationError), TestClient(app) as client:
        assert client.get("/health").status_code == 200
        blumfeld_cluster.send(blumfeld_topic, "not a job")
        for _ in range(600):
            if (response := client.get("/health")).status_code == 503:
                break
            time.sleep(0.1)
    assert "cannot be deserialized" in response.json()["detail"]
