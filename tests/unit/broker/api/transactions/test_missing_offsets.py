"""A producer of librdkafka that announces offsets and does not send them is disconnected, and no other."""

import pytest

from broker.api.transactions.missing_offsets import PATIENCE_MS, MissingOffsets
from broker.requests.responses import ClientSoftware, DeferredResponse, RequestContext
from cluster.errors import ErrorCode
from cluster.metadata.topic_names import CONSUMER_OFFSETS
from cluster.wire.messages.transactions import (
    AddOffsetsToTxnRequest,
    AddOffsetsToTxnResponse,
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnTopic,
    AddPartitionsToTxnTransaction,
    EndTxnRequest,
)
from tests.fakes.clocks import ManualClock

ANNOUNCE = AddOffsetsToTxnRequest(transactional_id="job")
END = EndTxnRequest(transactional_id="job")


def verify(topic):
    transaction = AddPartitionsToTxnTransaction(transactional_id="job", topics=[AddPartitionsToTxnTopic(name=topic)])
    return AddPartitionsToTxnRequest(transactions=[transaction])


class Producer:
    def __init__(self, software="confluent-kafka-python"):
        self.clock, self.is_closed = ManualClock(), False
        self.watch = MissingOffsets(self.clock)
        self.context = RequestContext(
            3, None, "PLAINTEXT", "producer", close_callbacks={}, software=ClientSoftware(), close=self.close
        )
        self.context.software.identify(software)

    def close(self):
        self.is_closed = True

    def send(self, request, response=None):
        return self.watch.wrap(request.api, lambda *_: response or AddOffsetsToTxnResponse())(request, self.context)

    def is_closed_after(self, duration_ms=PATIENCE_MS):
        self.clock.advance(duration_ms)
        return self.is_closed


@pytest.mark.parametrize(
    ("requests", "is_closed"),
    [
        ([ANNOUNCE], True),
        ([ANNOUNCE, verify("output")], True),
        ([ANNOUNCE, verify(CONSUMER_OFFSETS)], False),
        ([ANNOUNCE, verify(CONSUMER_OFFSETS), ANNOUNCE], False),
        ([ANNOUNCE, END], False),
        ([ANNOUNCE, verify(CONSUMER_OFFSETS), END, ANNOUNCE], True),
    ],
)
def test_the_connection_is_closed_only_if_the_first_offsets_of_a_transaction_are_overdue(requests, is_closed, caplog):
    producer = Producer()
    for request in requests:
        assert producer.send(request) == AddOffsetsToTxnResponse()
    assert producer.is_closed_after() == is_closed == ("no offsets have followed" in caplog.text)
    assert bool(producer.context.close_callbacks) == (requests[-1] is not END)


@pytest.mark.parametrize("software", ["", "apache-kafka-java", "kafka-python", "kgo", "platformatic-kafka"])
def test_no_other_client_is_disconnected(software):
    producer = Producer(software)
    producer.send(ANNOUNCE)
    assert not producer.is_closed_after()


@pytest.mark.parametrize("code", [ErrorCode.NOT_COORDINATOR, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS])
def test_a_refused_announcement_closes_nothing_and_its_retry_is_watched(code):
    producer = Producer()
    producer.send(ANNOUNCE, AddOffsetsToTxnResponse(error_code=code))
    assert not producer.is_closed_after()
    producer.send(ANNOUNCE)
    assert producer.is_closed_after()


@pytest.mark.parametrize("has_ended", [False, True])
def test_the_time_begins_with_the_response(has_ended):
    producer, response = Producer(), DeferredResponse()
    producer.send(ANNOUNCE, response).deliver_to(lambda _: None)
    assert not producer.is_closed_after()
    if has_ended:
        producer.send(END)
    response.complete(AddOffsetsToTxnResponse())
    assert not producer.is_closed_after(PATIENCE_MS - 1)
    assert producer.is_closed_after(1) != has_ended
