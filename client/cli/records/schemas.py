"""What `consume` and `produce` do with a schema registry. Imported only if there is one."""

from collections.abc import Callable

from client.cli.failures import EXIT_USAGE, CommandFailed
from client.cli.records.record_format import Render
from client.cli.schema.run import connected
from client.cli.terminal import echo
from client.consumer.record_reader import ConsumerRecord
from client.registry_target import RegistryTarget
from client.schemas.records.as_json import JsonDecoder, RegistryUnavailable, json_encoder


def decoding(render: Render, registry: RegistryTarget, *, needs_registry: bool) -> Render:
    """Return `render` for keys and values as JSON. What cannot be decoded stays as it is, with one warning.

    With `needs_registry`, a failure of the registry ends the command instead.
    """
    with connected(registry) as client:
        decoders = {field: JsonDecoder(client, field) for field in ("key", "value")}
    warned: set[str] = set()

    def decoded(record: ConsumerRecord, field: str, data: bytes | None) -> bytes | None:
        try:
            result = decoders[field].decode(data, record.headers)
        except ValueError as error:
            if needs_registry and isinstance(error, RegistryUnavailable):
                raise CommandFailed(f"records cannot be decoded: {error}; --raw prints them as stored") from None
            if field not in warned:
                warned.add(field)
                place = f"{record.topic}/{record.partition} at offset {record.offset}"
                echo(f"warning: {field}s that cannot be decoded are printed as stored; {place}: {error}", err=True)
            return data
        return data if result is None else result.text.encode()

    def render_decoded(record: ConsumerRecord) -> bytes:
        key, value = record.key, record.value
        if record.headers or (value and not value[0]) or (key and not key[0]):
            record = record._replace(key=decoded(record, "key", key), value=decoded(record, "value", value))
        return render(record)

    return render_decoded


def encoder(registry: RegistryTarget, source: str | int, message: str | None = None) -> Callable[[bytes], bytes]:
    """See `json_encoder`. Raises click.ClickException."""
    with connected(registry) as client:
        try:
            return json_encoder(client, source, message)
        except ValueError as error:
            raise CommandFailed(str(error), EXIT_USAGE) from None
