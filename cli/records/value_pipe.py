"""Changes values with a shell command, which gets one value on each line and prints one line for each."""

import asyncio
import json
import os
import signal
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from cli.failures import CommandFailed
from cli.output import count
from client.consumer.record_reader import ConsumerRecord
from tools.registry_target import RegistryTarget
from tools.replay.editing import EditError, ValueEncoder, editable_text
from tools.search.decoding import Outcome, RecordDecoding

OUTPUT_BYTES_MAX = 256 * 2**20
_CHUNK_BYTES: Final = 2**16


class ValuePipe:
    """The command runs once for each batch. Methods raise CommandFailed, EditError and SchemaRegistryError."""

    def __init__(self, command: str, registry: RegistryTarget, decoding: RecordDecoding) -> None:
        self._command, self._decoding, self._encoder = command, decoding, ValueEncoder(registry)

    async def edit(self, records: Sequence[ConsumerRecord]) -> list[bytes | None]:
        return [value for _, _, value in await self.changes(records)]

    async def changes(self, records: Sequence[ConsumerRecord]) -> list[tuple[bytes, bytes, bytes | None]]:
        """Return each record's line before and after, and its new value. A null value skips the command."""
        decoded = [each.value for each in await self._decoding.decode(records, ("text", "auto"))]
        lines = [None if each.value is None else _line(each, it) for each, it in zip(records, decoded, strict=True)]
        outputs = iter(await self._run([line for line in lines if line is not None]))
        changes: list[tuple[bytes, bytes, bytes | None]] = []
        for record, outcome, line in zip(records, decoded, lines, strict=True):
            if line is None:
                changes.append((b"", b"", None))
            elif (output := next(outputs)) == line:
                changes.append((line, line, record.value))
            else:
                changes.append((line, output, self._encoder.encode(record, outcome, output)))
        return changes

    async def _run(self, lines: list[bytes]) -> list[bytes]:
        if not lines:
            return []
        pipe = asyncio.subprocess.PIPE
        process = await asyncio.create_subprocess_shell(self._command, stdin=pipe, stdout=pipe, process_group=0)
        assert process.stdin is not None
        assert process.stdout is not None
        output = bytearray()
        try:
            process.stdin.write(b"\n".join(lines) + b"\n")
            process.stdin.close()
            while chunk := await process.stdout.read(_CHUNK_BYTES):
                output += chunk
                if len(output) > OUTPUT_BYTES_MAX:
                    raise CommandFailed(f"the command of --pipe printed more than {OUTPUT_BYTES_MAX >> 20} MiB at once")
        except BaseException:
            with suppress(ProcessLookupError, PermissionError):
                os.killpg(process.pid, signal.SIGKILL)
            await process.communicate()
            raise
        if code := await process.wait():
            raise CommandFailed(
                f"the command of --pipe exited with {code} -> fix it, or filter out the records that it cannot read"
            )
        if (printed := output.count(b"\n") + (output[-1:] not in b"\n")) != len(lines):
            raise CommandFailed(
                f"the command of --pipe printed {count(printed, 'line')} for {count(len(lines), 'value')} "
                "-> print one line for each, as jq -c does, and leave records out with filters"
            )
        return bytes(output).removesuffix(b"\n").split(b"\n")


def _line(record: ConsumerRecord, decoded: Outcome) -> bytes:
    text = editable_text(record, decoded)
    if "\n" in text:
        try:
            json.loads(text)
        except (ValueError, RecursionError):
            raise EditError(record, "has several lines and is not JSON -> change it in the console") from None
        # No token of JSON spans lines.
        text = text.replace("\r", "").replace("\n", "")
    return text.encode()
