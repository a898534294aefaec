"""The port on which `run` serves its health and its metrics."""

import asyncio
import json
import socket
import time
from contextlib import ExitStack, asynccontextmanager, closing
from http.client import HTTPConnection

import pytest
from prometheus_client.parser import text_string_to_metric_families

from client import BadRecord, Consumer
from testkit.local.free_ports import free_ports
from tests.unit.client.consumer.rig import A, run, settings
from tests.unit.client.consumer.run.rig import add, until


def get(port, path, **headers):
    """It blocks the event loop, as a handler may."""
    with closing(HTTPConnection("127.0.0.1", port, timeout=10)) as connection:
        connection.request("GET", path, headers=headers)
        response = connection.getresponse()
        return response.status, response.read().decode()


async def handle(record):
    if record.offset == 1:
        raise BadRecord
    if record.offset == 3:
        await asyncio.Event().wait()


@asynccontextmanager
async def serving(fake, port):
    fake.add_topic("dead")
    async with Consumer(settings(fake, acknowledgement_wait_ms=0)) as consumer:
        consumer.assign([A])
        options = {"dead_letter_topic": "dead", "stall_ms": 1000, "health_listener": f"127.0.0.1:{port}"}
        task = asyncio.create_task(consumer.run(handle, **options))
        await until(lambda: consumer.health().handled_records == 2 and consumer.trouble is None)
        yield consumer
        consumer.stop()
        await task


def test_the_port_serves_the_snapshot_and_the_metrics_until_the_run_ends():
    async def scenario(fake):
        async with serving(fake, port := free_ports(1)) as consumer:
            status, body = get(port, "/health")
            assert (status, json.loads(body).keys()) == (200, consumer.health().to_dict().keys())
            add(fake, [b"k"])
            # On a busy machine, `get` may have blocked the loop for so long that this is the first trouble.
            await until(lambda: "is still running" in str(consumer.trouble))
            status, body = get(port, "/health?verbose")
            health = json.loads(body)
            assert (status, health["healthy"], "is still running" in health["trouble"]) == (503, False, True)
            assert get(port, "/live") == (200, "live\n")
            assert [(each["topic"], each["partition"], each["lag"]) for each in health["partitions"]] == [(*A, 1)]
            samples = [each for it in text_string_to_metric_families(get(port, "/metrics")[1]) for each in it.samples]
            assert {each.labels["group"] for each in samples} == {"billing"}
            values = {each.name.removeprefix("blumfeld_worker_"): each.value for each in samples}
            assert values.pop("stuck_seconds") >= 1
            assert values == {
                "healthy": 0,
                "handled_records_total": 2,
                "retried_records_total": 0,
                "dead_records_total": 1,
                "lag": 1,
            }
        with pytest.raises(ConnectionRefusedError):
            get(port, "/health")

    run(scenario)


def test_a_blocked_event_loop_needs_a_restart():
    async def scenario(fake):
        async with serving(fake, port := free_ports(1)):
            while (answer := get(port, "/live"))[0] == 200:
                time.sleep(0.1)  # noqa: ASYNC251
            assert (answer[0], "has been blocked" in answer[1], get(port, "/health")[0]) == (503, True, 503)

    run(scenario)


def test_other_requests_are_refused_and_idle_connections_keep_no_check_out(capfd):
    async def scenario(fake):
        async with serving(fake, port := free_ports(1)):
            with ExitStack() as idle:
                for _ in range(40):
                    idle.enter_context(socket.create_connection(("127.0.0.1", port))).sendall(b"GET /hea")
                assert [get(port, path)[0] for path in ("/metrics", "/")] == [200, 404]
            assert get(port, "/health", origin="http://other.test")[0] == 403

    run(scenario)
    assert capfd.readouterr().err == ""


def test_a_port_that_is_taken_is_an_error_before_the_first_record():
    async def scenario(fake):
        with socket.create_server(("127.0.0.1", 0)) as taken:
            async with Consumer(settings(fake)) as consumer:
                consumer.assign([A])
                with pytest.raises(OSError, match=r"health_listener=127.0.0.1:\d+ cannot be used"):
                    await consumer.run(handle, health_listener=f"127.0.0.1:{taken.getsockname()[1]}")
                assert (consumer.health().handled_records, "cannot be used" in str(consumer.trouble)) == (0, True)

    run(scenario)
