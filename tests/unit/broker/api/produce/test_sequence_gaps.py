"""librdkafka hears of a gap in its sequences only if a retry has not closed the gap."""

import pytest

from broker.requests.responses import ClientSoftware, RequestContext
from cluster.errors import ErrorCode
from cluster.records.record import NewRecord, build_batch
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from tests.unit.broker.api.discovery.test_redirects import Leader
from tests.unit.broker.replication.rig import WALL_MS

OK, RETRY, GAP = ErrorCode.NONE, ErrorCode.NOT_ENOUGH_REPLICAS, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER


@pytest.mark.parametrize(
    ("name", "sequences", "codes"),
    [
        ("librdkafka", [0, 2, 3, 1, 2, 3], [OK, RETRY, RETRY, OK, OK, OK]),
        ("librdkafka", [0, 3, 1, 3, 2, 3], [OK, RETRY, OK, RETRY, OK, OK]),
        ("librdkafka", [0, 3, 2, 2], [OK, RETRY, RETRY, GAP]),
        ("librdkafka", [0, *range(2, 9), 2], [OK, *[RETRY] * 7, GAP]),
        ("apache-kafka-java", [0, 2], [OK, GAP]),
    ],
)
def test_a_gap_is_reported_once_it_is_true(tmp_path, name, sequences, codes):
    leader, context = Leader(tmp_path), RequestContext(9, None, "PLAINTEXT", "here", software=ClientSoftware())
    context.software.identify(name)

    def send(sequence):
        batch = build_batch([NewRecord(None, b"v", WALL_MS)], producer_id=7, producer_epoch=0, base_sequence=sequence)
        topic = TopicProduceData(name="t", partition_data=[PartitionProduceData(index=0, records=batch)])
        request = ProduceRequest(acks=1, topic_data=[topic])
        return leader.table[request.api.key].handle(request, context).responses[0].partition_responses[0].error_code

    assert list(map(send, sequences)) == codes
