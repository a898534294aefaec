"""enable.tracing with OpenTelemetry's own SDK."""

import asyncio
import subprocess
import sys

import pytest
from opentelemetry import baggage, context, trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.semconv._incubating.attributes import kafka_attributes as kafka
from opentelemetry.semconv._incubating.attributes import messaging_attributes as messaging

from client import ClientError, Consumer, Producer, sync
from cluster.errors import ErrorCode
from cluster.wire.messages.produce import PRODUCE
from tests.unit.client.consumer.rig import settings
from tests.unit.client.fake_cluster import FakeCluster
from tests.unit.client.producer.rig import refusal, run


@pytest.fixture
def spans(monkeypatch):
    """Returns the finished spans of a name. OpenTelemetry lets a process set its provider only once."""
    provider, exporter = TracerProvider(), InMemorySpanExporter()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    monkeypatch.setattr(trace, "_TRACER_PROVIDER", provider)
    return lambda name: [span for span in exporter.get_finished_spans() if span.name == name]


def exchange(handle, *, is_blocking, method="run", is_traced=True, headers=()):
    """Send three records, each in a trace of its own, and give them to `handle`. Return the traces' spans."""
    requests, handled = [], []

    def request():
        requests.append(span := trace.get_tracer("shop").start_span("request"))
        return context.attach(baggage.set_baggage("tenant", "shop", trace.set_span_in_context(span)))

    def handle_until_done(consumer, given):
        handle(given)
        handled.extend(given if method == "run_batches" else [given])
        if len(handled) == 3:
            consumer.stop()

    def in_threads(writing, reading):
        with sync.Producer(writing) as producer, sync.Consumer(reading) as consumer:
            for _ in range(3):
                token = request()
                producer.send("orders", b"tea", key=b"k", headers=headers)
                context.detach(token)
            producer.flush()
            consumer.assign([("orders", 0)])
            getattr(consumer, method)(lambda given: handle_until_done(consumer, given), handle_signals=False)

    async def on_loop(writing, reading):
        async def handler(given):
            await asyncio.sleep(0)
            handle_until_done(consumer, given)

        async with Producer(writing) as producer, Consumer(reading) as consumer:
            for _ in range(3):
                token = request()
                await producer.send("orders", b"tea", key=b"k", headers=headers)
                context.detach(token)
            await producer.flush()
            consumer.assign([("orders", 0)])
            await getattr(consumer, method)(handler)

    async def main():
        async with FakeCluster(1) as fake, asyncio.timeout(60):
            fake.add_topic("orders")
            writing = {"bootstrap.servers": fake.bootstrap_servers} | ({"enable.tracing": True} if is_traced else {})
            given = writing, settings(fake) | writing
            await (asyncio.to_thread(in_threads, *given) if is_blocking else on_loop(*given))

    asyncio.run(main())
    return [span.get_span_context() for span in requests]


@pytest.mark.parametrize("is_blocking", [False, True])
def test_each_attempt_of_a_handler_runs_in_the_trace_of_its_send(spans, is_blocking):
    def handle(record):
        seen.append((trace.get_current_span().get_span_context(), baggage.get_baggage("tenant"), record.headers))
        if len(seen) == 1:
            raise LookupError

    seen = []
    requests = exchange(handle, is_blocking=is_blocking, headers={"traceparent": "invalid", "own": "1"})
    created, processed = spans("create orders"), spans("process orders")
    assert [(span.parent, span.kind) for span in created] == [(each, trace.SpanKind.PRODUCER) for each in requests]
    assert [span.parent.span_id for span in processed] == [created[at].context.span_id for at in (0, 0, 1, 2)]
    assert [each[:2] for each in seen] == [(span.context, "shop") for span in processed]
    assert sorted(name for name, _ in seen[0][2]) == ["baggage", "own", "traceparent"]
    assert [span.status.is_ok for span in processed] == [False, True, True, True]
    assert processed[0].kind is trace.SpanKind.CONSUMER
    assert dict(processed[0].attributes) == {
        messaging.MESSAGING_SYSTEM_NAME: "kafka",
        messaging.MESSAGING_CLIENT_ID: "blumfeld",
        messaging.MESSAGING_CONSUMER_GROUP_NAME: "billing",
        messaging.MESSAGING_DESTINATION_NAME: "orders",
        messaging.MESSAGING_DESTINATION_PARTITION_ID: "0",
        messaging.MESSAGING_OPERATION_NAME: "process",
        messaging.MESSAGING_OPERATION_TYPE: "process",
        kafka.KAFKA_OFFSET: 0,
        "error.type": "LookupError",
    }


@pytest.mark.parametrize("is_blocking", [False, True])
def test_the_span_of_a_batch_has_links_to_the_traces_of_its_records(spans, is_blocking):
    requests = exchange(len, is_blocking=is_blocking, method="run_batches")
    (span,) = spans("process orders")
    assert [link.context.trace_id for link in span.links] == [each.trace_id for each in requests]
    assert (span.parent, span.attributes[messaging.MESSAGING_BATCH_MESSAGE_COUNT]) == (None, 3)


@pytest.mark.parametrize("is_blocking", [False, True])
def test_without_the_setting_there_is_no_header_and_no_span(spans, is_blocking):
    seen = []
    exchange(lambda record: seen.append(record.headers), is_blocking=is_blocking, is_traced=False)
    assert (seen, spans("create orders"), spans("process orders")) == ([()] * 3, [], [])


STORED = {"traceparent": f"00-{'a1' * 16}-{'b2' * 8}-01", "baggage": "tenant=outbox;source=row"}


@pytest.mark.parametrize("is_blocking", [False, True])
def test_a_context_that_the_program_has_passed_is_kept(spans, is_blocking):
    seen = []
    requests = exchange(lambda record: seen.append(dict(record.headers)), is_blocking=is_blocking, headers=STORED)
    assert seen == [{name: value.encode() for name, value in STORED.items()}] * 3
    created = spans("create orders")
    assert {span.parent.span_id for span in created + spans("process orders")} == {int("b2" * 8, 16)}
    assert [span.links[0].context for span in created] == requests


def test_baggage_is_kept_without_a_traceparent(spans):
    seen = []
    exchange(lambda record: seen.append(record.headers), is_blocking=False, headers={"baggage": "a=1"})
    assert [name for name, _ in seen[0]] == ["baggage", "traceparent"]
    assert seen[0][0] == ("baggage", b"a=1")


@pytest.mark.parametrize("compression", ["none", "gzip"])
def test_each_failed_send_shows_in_its_own_trace_and_is_still_raised(spans, compression):
    async def scenario(fake, producer):
        fake.add_topic("orders")
        await producer.send_and_wait("orders", b"written")
        with pytest.raises(ClientError, match="MESSAGE_TOO_LARGE"):
            await producer.send("orders", bytes(2000))
        fake.script(PRODUCE, *[refusal(ErrorCode.TOPIC_AUTHORIZATION_FAILED)] * 3)
        for _ in range(3):
            await producer.send("orders", b"refused")
        with pytest.raises(ClientError, match="3 records could not be sent"):
            await producer.flush()

    run(scenario, enable_tracing=True, max_request_size=1000, linger_ms=5, compression_type=compression)
    failed = spans("send orders")
    assert [span.parent.span_id for span in failed] == [span.context.span_id for span in spans("create orders")[1:]]
    assert [span.status.is_ok for span in failed] == [False] * 4
    assert "max.request.size" in failed[0].status.description
    assert failed[1].attributes["error.type"] == "ClientError"


def test_a_record_that_is_dropped_unsent_shows_in_its_trace(spans):
    async def scenario(fake, producer):
        fake.add_topic("orders")
        for _ in range(3):
            await producer.send("orders", b"late")
        with pytest.raises(ClientError, match="3 records"):
            await producer.close(timeout_ms=0)

    run(scenario, enable_tracing=True, linger_ms=10_000)
    assert len(spans("send orders")) == 3


def test_only_the_setting_needs_the_package_and_says_how_to_install_it():
    program = """
import sys
sys.modules["opentelemetry"] = None
from blumfeld import Consumer, Producer
Consumer(bootstrap_servers="127.0.0.1:1"), Producer(bootstrap_servers="127.0.0.1:1")
print("without tracing")
Producer(bootstrap_servers="127.0.0.1:1", enable_tracing=True)
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert done.stdout == "without tracing\n"
    assert "ConfigError: enable.tracing=true needs OpenTelemetry: pip install 'blumfeld[opentelemetry]'" in done.stderr
