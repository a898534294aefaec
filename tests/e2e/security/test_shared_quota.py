"""Consumers that share a quota."""

from concurrent.futures import ThreadPoolExecutor

from client.consumer.fetch_session import FetchSession
from cluster.records.batch import iterate_batches
from cluster.records.record import NewRecord, build_batch
from cluster.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from cluster.wire.messages.quotas import AlterClientQuotasRequest, AlterQuotaEntry, QuotaEntity, QuotaOp
from tests.e2e.harness import running_cluster
from tests.e2e.raw import FETCH_VERSION, TIMESTAMP, Raw

CONSUMERS = 3
PARTITIONS = 2
BATCHES = 6
#: One batch fills a response, and is most of a second's quota.
RATE = 50_000
BATCH_BYTES = 30_000


def consume(port):
    """Return the positions once the first partition is read to its end, and the number of throttled responses."""
    session, positions, throttled = FetchSession(partitions_min=1), [0] * PARTITIONS, 0
    with Raw(port) as raw:
        while max(positions) < BATCHES:
            wanted = [
                FetchPartition(partition=number, fetch_offset=offset, partition_max_bytes=1 << 20)
                for number, offset in enumerate(positions)
            ]
            full = FetchRequest(max_bytes=1 << 20, topics=[FetchTopic(topic="t", partitions=wanted)])
            response = raw.ask(session.shorten(full), FETCH_VERSION)
            session.complete(full, response)
            throttled += response.throttle_time_ms > 0
            for data in (data for topic in response.responses for data in topic.partitions):
                positions[data.partition_index] += len(list(iterate_batches(bytes(data.records or b""))))
    return positions, throttled


def test_consumers_that_share_a_quota_read_all_their_partitions_in_turn(tmp_path):
    with running_cluster(tmp_path, nodes=1) as cluster:
        cluster.create_topic("t", partitions=PARTITIONS, replicas=1)
        port = int(cluster.bootstrap.rpartition(":")[2])
        with Raw(port) as raw:
            for number in range(PARTITIONS * BATCHES):
                batch = build_batch([NewRecord(None, bytes(BATCH_BYTES), TIMESTAMP)])
                assert not raw.produce("t", batch, partition=number % PARTITIONS).error_code
            alteration = AlterQuotaEntry(
                entity=[QuotaEntity(entity_type="user", entity_name=None)],
                ops=[QuotaOp(key="consumer_byte_rate", value=RATE)],
            )
            assert not raw.ask(AlterClientQuotasRequest(entries=[alteration]), 1).entries[0].error_code
        with ThreadPoolExecutor(CONSUMERS) as pool:
            results = list(pool.map(consume, [port] * CONSUMERS))
    assert all(min(positions) == BATCHES - 1 for positions, _ in results), results
    assert sum(throttled for _, throttled in results) > BATCHES
