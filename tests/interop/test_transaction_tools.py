"""Kafka's tools find and abort hanging transactions, and read the transaction coordinator's log."""

from collections.abc import Iterator
from pathlib import Path

import confluent_kafka
import pytest
from confluent_kafka.admin import AdminClient

from tests.e2e.harness import Cluster, running_cluster, wait_for
from tests.interop.clients import CLIENTS
from tests.interop.interface import TIMEOUT_S
from tests.interop.programs import run_main
from tests.interop.runs import need

pytestmark = pytest.mark.release


TRANSACTIONS = "org.apache.kafka.tools.TransactionsCommand"
DUMP = "org.apache.kafka.tools.DumpLogSegments"
LOG = "__transaction_state"
#: The tool considers a transaction hanging only if it was idle for longer than the maximum transaction timeout.
LONG_AGO_MS = 1_700_000_000_000


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    """A dedicated cluster, because the test erases the coordinator's state."""
    need(CLIENTS["console"].missing())
    with running_cluster(tmp_path, nodes=1) as found:
        yield found


def readable_up_to(cluster: Cluster, isolation: str) -> int:
    consumer = confluent_kafka.Consumer(
        {"bootstrap.servers": cluster.bootstrap, "group.id": "nobody", "isolation.level": isolation}
    )
    try:
        return consumer.get_watermark_offsets(confluent_kafka.TopicPartition("held", 0), TIMEOUT_S)[1]
    finally:
        consumer.close()


def test_a_transaction_that_its_coordinator_has_forgotten_is_found_and_aborted(cluster: Cluster, tmp_path: Path):
    cluster.create_topic("held", partitions=1, replicas=1)
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": "forgotten"})
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    producer.produce("held", b"x", timestamp=LONG_AGO_MS)
    assert producer.flush(TIMEOUT_S) == 0

    files = [str(path) for path in tmp_path.glob(f"**/{LOG}-*/*.log") if path.stat().st_size]
    dumped = run_main(DUMP, "--transaction-log-decoder", "--files", ",".join(files)).decode()
    assert '"transactionalId":"forgotten"' in dumped
    assert '"transactionPartitions":[{"topic":"held","partitionIds":[0]}]' in dumped

    def run(*arguments: str) -> list[str]:
        """Run the tool and return its output rows."""
        return run_main(TRANSACTIONS, "--bootstrap-server", cluster.bootstrap, *arguments).decode().splitlines()[1:]

    assert run("find-hanging", "--topic", "held") == [], "its coordinator will end it"
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    admin.delete_topics([LOG])[LOG].result(TIMEOUT_S)
    (found,) = wait_for(lambda: run("find-hanging", "--topic", "held") or None, "hanging transaction")
    assert found.split()[:2] == ["held", "0"]
    assert readable_up_to(cluster, "read_committed") == 0
    run("abort", "--topic", "held", "--partition", "0", "--start-offset", "0")
    assert readable_up_to(cluster, "read_committed") == readable_up_to(cluster, "read_uncommitted") == 2
    assert run("find-hanging", "--topic", "held") == []
