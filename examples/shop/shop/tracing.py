"""Each request starts a trace. A real deployment would use OpenTelemetry's Django instrumentation and OTLP exporter."""

import os

from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import ConsoleSpanExporter, SimpleSpanProcessor


def configure() -> None:
    """Append each span to the file in TRACES, as a line of JSON."""
    file = open(os.environ.get("TRACES", os.devnull), "a")  # noqa: SIM115
    exporter = ConsoleSpanExporter(out=file, formatter=lambda span: span.to_json(indent=None) + "\n")
    trace.set_tracer_provider(provider := TracerProvider())
    provider.add_span_processor(SimpleSpanProcessor(exporter))


def middleware(get_response):
    def traced(request):
        name = f"{request.method} {request.path}"
        with trace.get_tracer("shop").start_as_current_span(name, kind=trace.SpanKind.SERVER):
            return get_response(request)

    return traced
