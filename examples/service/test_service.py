"""The fixtures come with Blumfeld. They start three secured nodes and a registry, with what blumfeld.yaml declares."""

import os
import socket
import sqlite3
import subprocess
import sys
import time
from contextlib import closing, contextmanager, suppress
from pathlib import Path

import httpx
import pytest
from api import app
from fastapi.testclient import TestClient


@pytest.fixture
def cluster(blumfeld_clean, monkeypatch):
    """Take three orders, with the credentials and the permissions of the service `api`."""
    for name, value in blumfeld_clean.service("api").environment.items():
        monkeypatch.setenv(name, value)
    with TestClient(app) as client:
        for number, cents in enumerate((700, 0, 300)):
            assert client.post("/orders", json={"id": number, "customer": "ada", "cents": cents}).status_code == 202
    return blumfeld_clean


@contextmanager
def running(cluster, program, **variables):
    variables = os.environ | cluster.service("workers").environment | variables
    with subprocess.Popen([sys.executable, Path(__file__).with_name(program)], env=variables) as worker:
        try:
            yield
        finally:
            worker.terminate()
    assert worker.returncode == 0


def wait_for(condition):
    for _ in range(600):
        with suppress(httpx.TransportError, sqlite3.OperationalError):
            if condition():
                return
        time.sleep(0.1)
    pytest.fail("the workers have not got there within a minute")


def total(database, table):
    with closing(sqlite3.connect(database)) as connection:
        return connection.execute(f"SELECT count(*), sum(cents) FROM {table}").fetchone()


def test_orders_are_stored_although_a_node_is_killed(cluster, tmp_path):
    cluster.kill(cluster.leader("orders", 0))
    with running(cluster, "totals.py", DATABASE=str(database := tmp_path / "shop.db")):
        wait_for(lambda: total(database, "sales") == (3, 1000))


def test_billing_reports_an_outage_and_gives_up_only_the_bad_order(cluster, tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    database = tmp_path / "missing" / "shop.db"
    with running(cluster, "billing.py", DATABASE=str(database), HEALTH=address):
        wait_for(lambda: "the database is down" in httpx.get(f"http://{address}/health").text)
        database.parent.mkdir()
        wait_for(lambda: total(database, "bills") == (2, 1000))
        wait_for(lambda: httpx.get(f"http://{address}/health").is_success)
        health = httpx.get(f"http://{address}/health").json()
    assert health["dead_records"] == 1
