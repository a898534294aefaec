"""OpenTelemetry spans for sent and handled records, whose trace context travels in their headers.

Only a client with enable.tracing=true imports this module. It uses the API package, so the program chooses the SDK, the
sampler and the propagators.

Source: OpenTelemetry's semantic conventions for messaging, version 1.45.
"""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from typing import Any, Final, Protocol

from client.config import ClientConfig
from cluster.config.values import ConfigError
from cluster.records.record import Headers

try:
    from opentelemetry import context, propagate, trace
except ImportError:
    raise ConfigError("enable.tracing=true needs OpenTelemetry: pip install 'blumfeld[opentelemetry]'") from None

_SCHEMA_URL: Final = "https://opentelemetry.io/schemas/1.45.0"
#: The SDK keeps so many links of a span by default.
_LINKS_MAX: Final = 128


class Received(Protocol):
    @property
    def topic(self) -> str: ...
    @property
    def partition(self) -> int: ...
    @property
    def offset(self) -> int: ...
    @property
    def headers(self) -> Headers: ...


class Tracing:
    """Any thread may use it."""

    def __init__(self, config: ClientConfig, group_id: str = "") -> None:
        self._tracer = trace.get_tracer("blumfeld", schema_url=_SCHEMA_URL)
        self._attributes = {"messaging.system.name": "kafka", "messaging.client.id": config.client_id}
        if group_id:
            self._attributes["messaging.consumer.group.name"] = group_id

    @contextmanager
    def creating(self, topic: str, headers: Headers) -> Iterator[Headers]:
        """Run a block in the span that creates a record, and give it the record's headers with a trace context.

        A context in `headers`, such as one that an outbox has stored, stays as it is, and is the parent of the span.
        """
        passed = _context_of(headers) if headers else None
        has_trace = passed is not None and trace.get_current_span(passed).get_span_context().is_valid
        parent, links = (passed, _links([context.get_current()])) if has_trace else (None, [])
        with self._span("create", topic, trace.SpanKind.PRODUCER, {}, links, parent):
            yield headers if has_trace else _with_current_context(headers)

    def on_send_failed(self, topic: str, headers: Headers, error: BaseException) -> None:
        """Add a failed span to the trace of a record that was created, but not acknowledged."""
        with self._span("send", topic, trace.SpanKind.CLIENT, {}, parent=_context_of(headers)):
            span = trace.get_current_span()
            span.set_attribute("error.type", type(error).__qualname__)
            span.set_status(trace.Status(trace.StatusCode.ERROR, f"{type(error).__name__}: {error}"))

    @contextmanager
    def processing(self, record: Received) -> Iterator[None]:
        """Run a block in a span that continues the record's trace, and with the record's baggage."""
        attributes = {"messaging.destination.partition.id": str(record.partition), "kafka.offset": record.offset}
        # A record without a context starts a trace. A span around the whole run would collect all records in one.
        token = context.attach(origin := _context_of(record.headers))
        try:
            with self._span("process", record.topic, trace.SpanKind.CONSUMER, attributes, _links([origin])):
                yield
        finally:
            context.detach(token)

    def processing_batch(self, records: Sequence[Received]) -> AbstractContextManager[None]:
        """Return a span that starts a trace, and has links to the traces of the first records."""
        topics = {record.topic for record in records}
        topic, attributes = topics.pop() if len(topics) == 1 else "", {"messaging.batch.message_count": len(records)}
        links = _links(_context_of(record.headers) for record in records[:_LINKS_MAX])
        return self._span("process", topic, trace.SpanKind.CONSUMER, attributes, links, context.Context())

    @contextmanager
    def _span(
        self,
        operation: str,
        topic: str,
        kind: trace.SpanKind,
        own: dict[str, Any],
        links: Sequence[trace.Link] = (),
        parent: context.Context | None = None,
    ) -> Iterator[None]:
        attributes = self._attributes | own
        attributes["messaging.operation.name"] = attributes["messaging.operation.type"] = operation
        if topic:
            attributes["messaging.destination.name"] = topic
        with self._tracer.start_as_current_span(
            f"{operation} {topic}".strip(), parent, kind, attributes, links
        ) as span:
            try:
                yield
            except Exception as error:
                span.set_attribute("error.type", type(error).__qualname__)
                raise


def _with_current_context(headers: Headers) -> Headers:
    """Replace what is left of an invalid context, and keep the program's baggage."""
    carrier: dict[str, str] = {}
    propagate.inject(carrier)
    if not carrier:
        return headers
    replaced = set(propagate.get_global_textmap().fields) - {"baggage"}
    kept = [header for header in headers if header[0] not in replaced]
    names = {name for name, _ in kept}
    return (*kept, *((name, value.encode()) for name, value in carrier.items() if name not in names))


def _context_of(headers: Headers) -> context.Context:
    carrier = {name: value.decode(errors="replace") for name, value in headers if value is not None}
    return propagate.extract(carrier, context.Context())


def _links(contexts: Iterable[context.Context]) -> list[trace.Link]:
    origins = (trace.get_current_span(each).get_span_context() for each in contexts)
    return [trace.Link(origin) for origin in origins if origin.is_valid]
