"""A producer that announces offsets and does not send them is disconnected, and no other."""

import pytest

from broker.api.transactions.missing_offsets import PATIENCE_MS, MissingOffsets
from broker.requests.responses import RequestContext
from cluster.metadata.topic_names import CONSUMER_OFFSETS
from cluster.wire.messages.transactions import (
    AddOffsetsToTxnRequest,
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
def test_the_connection_is_closed_only_if_the_first_offsets_of_a_transaction_are_overdue(requests, is_closed):
    clock, closed, handled = ManualClock(), [], []
    context = RequestContext(3, None, "PLAINTEXT", "producer", close_callbacks={}, close=lambda: closed.append(True))
    watch = MissingOffsets(clock)
    for request in requests:
        watch.wrap(request.api, lambda request, _: handled.append(request))(request, context)
    clock.advance(PATIENCE_MS)
    assert (handled, bool(closed)) == (requests, is_closed)
    assert bool(context.close_callbacks) == (requests[-1] is not END)
