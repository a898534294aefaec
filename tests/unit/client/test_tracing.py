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

from client import Consumer, Producer, sync
from tests.unit.client.consumer.rig import settings
from tests.unit.client.fake_cluster import FakeCluster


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
    requests = exchange(handle, is_blocking=is_blocking, headers={"traceparent": "of a copied record", "own": "1"})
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
