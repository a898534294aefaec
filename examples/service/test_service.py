"""The fixtures come with Blumfeld. They start three nodes, and stop them after the last test."""

import subprocess
import sys
from pathlib import Path

from api import app
from fastapi.testclient import TestClient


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
