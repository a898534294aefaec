"""Kafka Streams with `exactly_once_v2`: workers and brokers are killed, and every record counts once."""

import time
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from tests.e2e.harness import Cluster, blumfeld, running_cluster
from tests.interop.programs import Java, run_main
from tests.interop.runs import need
from tests.interop.streams_workers import PARTITIONS, SETTINGS, Counts, create_topics, feed, workers

pytestmark = pytest.mark.release


RECORDS = 4000
STREAMS_GROUPS = "org.apache.kafka.tools.streams.StreamsGroupCommand"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A dedicated cluster, because these tests kill nodes."""
    need(Java().missing())
    with running_cluster(tmp_path_factory.mktemp("streams"), settings=SETTINGS) as found:
        yield found


def run(cluster: Cluster, application: str, counts: str, inputs: Sequence[str], directory: Path, total: int) -> Counts:
    """Feed the application in four parts. In between, kill a worker and a broker and start replacements."""
    topics = [f"{application}-{name}" for name in (*inputs, "counts")]
    create_topics(cluster, dict.fromkeys(topics, PARTITIONS))
    found = Counts(cluster, topics[-1])
    with workers(cluster, application, counts, directory) as pool:
        pool.start()
        pool.start()
        for part in range(4):
            numbers = range(part * RECORDS // 4, (part + 1) * RECORDS // 4)
            feed(cluster, ((topic, key_of(number), value_of(number)) for number in numbers for topic in topics[:-1]))
            found.wait_for(total * part // 4 + 1)
            assert [worker.poll() for worker in pool.running] == [None, None], "a worker ended by itself"
            if part % 2:
                pool.kill_one()
                pool.start()
            else:
                cluster.kill(part % 3 + 1)
                time.sleep(1.0)
                cluster.start(part % 3 + 1)
        found.wait_for(total)
        # Wait a moment to check that no duplicates follow.
        time.sleep(1.0)
        found.wait_for(total)
    return found


def key_of(number: int) -> str:
    return f"{number % 5}-{number}"


def value_of(number: int) -> str:
    return f"every w{number % 7}"


@pytest.mark.parametrize("protocol", ["classic", "streams"])
def test_each_word_is_counted_once(cluster, tmp_path, protocol):
    found = run(cluster, f"words-{protocol}", "words", ("lines",), tmp_path, 2 * RECORDS).found
    expected = {f"w{each}": len(range(each, RECORDS, 7)) for each in range(7)} | {"every": RECORDS}
    assert found == {word: list(range(1, count + 1)) for word, count in expected.items()}
    if protocol == "streams":
        tool = (STREAMS_GROUPS, "--bootstrap-server", cluster.bootstrap)
        assert b"words-streams" in run_main(*tool, "--list")
        assert b"words-streams-lines" in run_main(*tool, "--describe", "--group", "words-streams")
        assert "words-streams-lines" in blumfeld("group", "describe", "words-streams", "-b", cluster.bootstrap).stdout


def test_a_foreign_key_join_finds_the_customer_of_each_order(cluster, tmp_path):
    """The subtopologies of the join form a cycle, and its tables have different partition counts."""
    orders, customers, counts = (f"orders-streams-{name}" for name in ("orders", "customers", "counts"))
    create_topics(cluster, {orders: 2, customers: 3, counts: PARTITIONS})
    feed(cluster, ((customers, f"customer-{number}", f"city-{number % 2}") for number in range(6)))
    feed(cluster, ((orders, f"order-{number}", f"customer-{number % 6}") for number in range(30)))
    found = Counts(cluster, counts)
    with workers(cluster, "orders-streams", "orders", tmp_path) as pool:
        pool.start()
        found.wait_until(lambda: [each[-1] for each in found.found.values()] == [15, 15], "count of 15 for each city")
    assert found.found.keys() == {"city-0", "city-1"}


@pytest.mark.parametrize("protocol", ["classic", "streams"])
def test_each_pair_is_joined_and_counted_in_its_window_once(cluster, tmp_path, protocol):
    found = run(cluster, f"pairs-{protocol}", "pairs", ("left", "right"), tmp_path, RECORDS).found
    assert found == {str(each): list(range(1, RECORDS // 5 + 1)) for each in range(5)}
