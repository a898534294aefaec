"""Kafka Streams and the tools of the newest Apache Kafka use what that release has added."""

import subprocess
from contextlib import contextmanager

import pytest

from tests.e2e.harness import running_cluster
from tests.interop.jvm import JAVA, KAFKA, NEWEST_KAFKA
from tests.interop.programs import Java, missing_folder
from tests.interop.runs import need
from tests.interop.streams_workers import PARTITIONS, Counts, create_topics, feed

pytestmark = pytest.mark.release


#: The last class path counts.
NEWEST_JAVA = (*JAVA, "-cp", f"{NEWEST_KAFKA}/*:{KAFKA}/classes")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    need(Java().missing() or missing_folder(NEWEST_KAFKA))
    settings = {"group.streams.initial.rebalance.delay.ms": "0"}
    with running_cluster(tmp_path_factory.mktemp("newest"), settings=settings) as found:
        yield found


def tool(cluster, line):
    """Return the output of a tool. In `line`, @ stands for the option with the cluster's address."""
    words = f"org.apache.kafka.tools.{line}".replace("@", f"--bootstrap-server {cluster.bootstrap}").split()
    done = subprocess.run([*NEWEST_JAVA, *words], capture_output=True, text=True, timeout=120, check=False)
    return done.stdout + done.stderr


@contextmanager
def static_worker(cluster, directory):
    arguments = (cluster.bootstrap, "static", "words", str(directory), "streams", "instance")
    with subprocess.Popen([*NEWEST_JAVA, "Counting", *arguments]) as worker:
        try:
            yield
            worker.terminate()
            worker.wait(60)
        finally:
            worker.kill()


def test_a_static_member_counts_exactly_once_and_restarts_without_a_rebalance(cluster, tmp_path):
    create_topics(cluster, {"static-lines": PARTITIONS, "static-counts": PARTITIONS})
    counts, states = Counts(cluster, "static-counts"), []
    for total in (1, 2):
        with static_worker(cluster, tmp_path):
            feed(cluster, [("static-lines", "key", "word")])
            counts.wait_for(total)
            states.append(tool(cluster, "streams.StreamsGroupCommand @ --describe --group static --state --verbose"))
    assert counts.found == {"word": [1, 2]}
    assert "Stable" in states[0]
    assert states[0] == states[1], "the epochs are the same"
    assert "No topology description" in tool(
        cluster, "streams.StreamsGroupCommand @ --describe --group static --topology"
    )


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("FeatureCommand @ upgrade --feature share.version=2", "was upgraded to 2"),
        ("FeatureCommand @ upgrade --release-version 4.4", "metadata.version was upgraded to 33"),
        ("ClusterTool unregister-controller @ --id 1", "controller 1 is a voter"),
        ("ConfigCommand @ --alter --group g --add-config streams.assignor.name=sticky", "Completed"),
        ("consumer.group.ConsumerGroupCommand @ --delete --group none", "GroupIdNotFoundException"),
    ],
)
def test_a_tool_is_understood(cluster, line, expected):
    assert expected in tool(cluster, line)
