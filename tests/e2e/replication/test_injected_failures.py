"""Each failure of `blumfeld node` acts as the real failure does: the nodes name it, and default consumers move on.

Almost half of all consumers would move by luck, because they ask a random broker. So each case has ten.
"""

import re
import threading
from contextlib import contextmanager

import pytest
from confluent_kafka import Consumer, Producer

from tests.e2e.harness import blumfeld, describe_partitions, logged_warnings, running_cluster, wait_for
from tests.e2e.releases.stored import run_command

pytestmark = pytest.mark.release


CONSUMERS = 10
#: What the history says of the failed broker.
CAUSES = {
    "stop": "broker {0} .*controlled shutdown",
    "kill": "broker {0} was fenced: .*did not respond to a probe",
    "pause": "broker {0} was fenced: .*(no heartbeat|did not connect to the new controller)",
    "cut": "broker {0} was fenced: .*(no heartbeat|did not connect to the new controller)",
}
SENDS_CLIENTS_AWAY = "it sends the clients that it cannot serve to other brokers"
#: A consumer gives up its request to a paused broker after socket.timeout.ms, by default a minute.
PATIENCE_S = {"pause": 150}


@contextmanager
def default_consumers(bootstrap):
    """Yield the set of values that each consumer has read."""

    def read(number):
        settings = {"group.id": f"group-{number}", "auto.offset.reset": "earliest", "log_level": 0}
        consumer = Consumer({"bootstrap.servers": bootstrap, **settings})
        consumer.subscribe(["orders"])
        while not stop.is_set():
            seen[number].update(each.value() for each in consumer.consume(100, 0.1) if not each.error())
        consumer.close()

    seen, stop = [set() for _ in range(CONSUMERS)], threading.Event()
    threads = [threading.Thread(target=read, args=(number,)) for number in range(CONSUMERS)]
    for thread in threads:
        thread.start()
    try:
        yield seen
    finally:
        stop.set()
        for thread in threads:
            thread.join()


def write(bootstrap, value):
    results, producer = [], Producer({"bootstrap.servers": bootstrap, "log_level": 0})
    producer.produce("orders", value, on_delivery=lambda error, _: results.append(error))
    producer.flush(60)
    assert results == [None]


@pytest.mark.parametrize(
    ("failure", "place"),
    [
        pytest.param(failure, place, marks=[pytest.mark.smoke] * ((failure, place) == ("cut", "elsewhere")))
        for failure in CAUSES
        for place in ("beside-the-active-controller", "elsewhere")
    ],
)
def test_default_consumers_move_to_the_new_leader(tmp_path, failure, place):
    def wait_until_all_read(value):
        what = f"{value} in all consumers"
        wait_for(lambda: all(value in each for each in seen) or None, what, PATIENCE_S.get(failure, 30))

    with running_cluster(tmp_path) as cluster:
        active = cluster.active_controller()
        victim = active % 3 + 1 if place == "elsewhere" else active
        others = [each for each in cluster.local.nodes if each.node_id != victim]
        healthy = ",".join(f"127.0.0.1:{each.port}" for each in others)
        cluster.create_topic("orders")
        run_command(cluster, "topic", "reassign", "orders", "--to", f"{victim},{others[0].node_id},{others[1].node_id}")
        run_command(cluster, "topic", "elect", "orders")
        with default_consumers(cluster.bootstrap) as seen:
            write(healthy, b"before")
            wait_until_all_read(b"before")
            assert cluster.leader("orders") == victim
            run_command(cluster, "node", failure, str(victim))
            try:
                wait_for(
                    lambda: describe_partitions(healthy, "orders")[0][0] not in (victim, -1) or None, "an election"
                )
                write(healthy, b"after")
                wait_until_all_read(b"after")
                history = blumfeld("explain", "node", str(victim), "-b", healthy).stdout
                assert re.search(CAUSES[failure].format(victim), history), history
                if failure == "cut":
                    assert any(SENDS_CLIENTS_AWAY in line for line in logged_warnings([cluster.node(victim)]))
                assert not any(SENDS_CLIENTS_AWAY in line for line in logged_warnings(others))
            finally:
                run_command(cluster, "node", {"pause": "resume", "cut": "rejoin"}.get(failure, "start"), str(victim))
