"""How `consume` decodes keys and values, and how `produce` encodes them. Imported only if they do."""

from collections.abc import Callable, Collection, Mapping
from typing import TYPE_CHECKING, Any

from cli.failures import EXIT_USAGE, CommandFailed
from cli.records.record_format import FilteredRender, Render, filtered, render_json
from cli.schema.run import connected
from cli.terminal import echo
from client.consumer.record_reader import ConsumerRecord
from client.schemas.records.as_json import JsonDecoder, RegistryUnavailable, json_encoder
from client.schemas.records.decodings import WITH_REGISTRY, plain_text
from tools.registry_target import RegistryTarget
from tools.reports.record_filter import RecordFilter
from tools.search.decoding import may_have_schema_id
from tools.search.selection import Selection
from tools.search.undecoded import Problem, describe_failure, problem_of

if TYPE_CHECKING:
    from tools.files.column_types import ColumnTypes


def decodes_only_with_id(decodings: Mapping[str, str]) -> bool:
    return set(decodings.values()) <= {"auto", "text"}


def decoding(
    render: Render,
    registry: RegistryTarget,
    decodings: Mapping[str, str],
    wanted: RecordFilter | Selection | None = None,
    printed_as_stored: Collection[str] = (),
    *,
    needs_registry: bool,
    required: Collection[str] | None = None,
) -> FilteredRender:
    """Return `render` with the `decodings` of key and value. What cannot be decoded stays as it is, with one warning.

    With `needs_registry`, a failure of the registry ends the command instead. The fields in `printed_as_stored` are
    decoded only for the filters. An export or a count has `required`: it ends if it cannot decode those fields of a
    match, or a field that the filters read.
    """
    decoders = {}
    if fields := [field for field, chosen in decodings.items() if chosen in WITH_REGISTRY]:
        with connected(registry) as client:
            decoders = {field: JsonDecoder(client, field, _warn) for field in fields}
    needs_id = decodes_only_with_id(decodings)
    render_stored = filtered(render, wanted)
    warned: set[str] = set()
    problems: dict[str, Problem] = {}
    filtered_fields = wanted.fields if isinstance(wanted, Selection) else ()

    def decoded(record: ConsumerRecord, field: str, data: bytes | None, origins: dict[str, Any]) -> bytes | None:
        try:
            if field not in decoders:
                return None if data is None else plain_text(data, decodings[field])
            result = decoders[field].decode(data, record.headers, record.topic, is_certain=decodings[field] == "schema")
        except ValueError as error:
            if needs_registry and isinstance(error, RegistryUnavailable):
                raise CommandFailed(f"records cannot be decoded: {error}; --raw prints them as stored") from None
            problems[field] = problem = problem_of(error, data or b"", decodings[field])
            if field not in warned and (required is None or not problem.is_failure):
                warned.add(field)
                place = f"{record.topic}/{record.partition} at offset {record.offset}"
                _warn(f"{field}s that cannot be decoded are printed as stored (see --{field}-as); {place}: {error}")
            return data
        if result is None:
            return data
        origins[field] = result.origin()
        return result.text.encode()

    def require(record: ConsumerRecord, fields: Collection[str]) -> None:
        for field, problem in problems.items():
            if required is not None and field in fields and problem.is_failure:
                advice = f"for the stored bytes, add --raw or --{field}-as text"
                raise CommandFailed(f"{describe_failure(record, field, problem)} -> {advice}")

    def render_decoded(record: ConsumerRecord) -> bytes | None:
        if needs_id and not may_have_schema_id(record):
            return render_stored(record)
        stored, key, value = record, record.key, record.value
        origins: dict[str, Any] = {}
        problems.clear()
        record = record._replace(
            key=decoded(record, "key", key, origins), value=decoded(record, "value", value, origins)
        )
        if problems and isinstance(wanted, Selection):
            wanted.count_undecoded(problems)
        require(record, filtered_fields)
        if wanted is not None and not wanted.matches(record):
            return None
        require(record, required or ())
        for field in printed_as_stored:
            record = record._replace(**{field: getattr(stored, field)})
            origins.pop(field, None)
        return render_json(record, origins) if render is render_json else render(record)

    return render_decoded


def encoder(
    registry: RegistryTarget, subject: str, source: str | int | None = None, message: str | None = None
) -> Callable[[bytes], bytes]:
    """See `json_encoder`. `subject` is the topic's, and the default of `source`. Raises click.ClickException."""
    with connected(registry) as client:
        try:
            return json_encoder(client, source or subject, message, read_as=subject, warn=_warn)
        except ValueError as error:
            raise CommandFailed(str(error), EXIT_USAGE) from None


def column_types(
    registry: RegistryTarget, subject: str, source: str | int | None = None, message: str | None = None
) -> "ColumnTypes":
    """Return the types of the schema that `encoder` uses for these arguments. Raises click.ClickException."""
    from tools.files.column_types import ColumnTypes

    with connected(registry) as client:
        entry = client.find(source, subject) if isinstance(source, int) else client.version(source or subject)
        try:
            return ColumnTypes(entry.schema, client.imports(entry.schema, entry.subject), message, _warn)
        except ValueError as error:
            raise CommandFailed(str(error), EXIT_USAGE) from None


def _warn(message: str) -> None:
    echo(f"warning: {message}", err=True)
