"""Follows a connection to PostgreSQL: finds the executions of writes, and makes them fail. No I/O.

A write fails because the relay replaces it by a request that the server rejects. So the server itself aborts the
transaction and skips the rest of a pipeline, and the relay only has to change the code and the text of the error.
"""

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from testkit.proxy.sink_requests import POSTGRESQL, Effect, Request

_MESSAGES: Final = {
    "40001": "could not serialize access due to read/write dependencies among transactions",
    "40P01": "deadlock detected",
    "53100": "could not extend file: No space left on device",
}
#: SSLRequest and GSSENCRequest, to which the server responds with a single byte.
_ENCRYPTION_REQUESTS: Final = (bytes.fromhex("0000000804d2162f"), bytes.fromhex("0000000804d21630"))
_STARTUP: Final = re.compile(rb"\0\0..\0\x03\0.", re.DOTALL)
_MESSAGE_BYTES_MAX: Final = 64 * 2**20
#: The name that the server repeats in its error: the code to report, and how many responses before it to drop.
_MARKER: Final = re.compile(rb"blumfeld_fault_(\w{5})_(\d)")
#: ParseComplete, BindComplete, CloseComplete and CommandComplete.
_COMPLETIONS: Final = b"123C"
_LITERAL_OR_COMMENT: Final = re.compile(
    r"'[^']*'|(?<![\w$])(\$(?:[^\W\d]\w*)?\$).*?(?:\1|\Z)|--[^\n]*|/\*.*?(?:\*/|\Z)", re.DOTALL
)
_WRITE: Final = re.compile(
    r"(?:with\b.*?[()]\s*)?(?:delete\s+from\b|(insert|merge|update|call)(?:\s+(?:into|only))?\s+([\w.]+))"
    r"|(copy)\s+([\w.]+)[^()]*?(?:\([^()]*\))?\s*\bfrom\s+stdin",
    re.DOTALL,
)
_BOUNDARY: Final = re.compile(r"(begin|start)\b|(commit|end)\b|(rollback|abort)\b(?!.*\bto\b)", re.DOTALL)
#: The relay does not see what these statements run.
_OPAQUE: Final = re.compile(r"(?:execute|do)\b")
_VERBS: Final = ("begin", "commit", "rollback")


class _Statement(NamedTuple):
    """One SQL statement: "write", "read" or one of `_VERBS`, and the target of a write that stores data."""

    verb: str
    target: str = ""


def _statements(sql: bytes) -> list[_Statement]:
    found = []
    plain = _LITERAL_OR_COMMENT.sub(" ", sql.decode(errors="replace")).lower().replace('"', "")
    for text in filter(None, map(str.strip, plain.split(";"))):
        if write := _WRITE.match(text):
            command, table = write[1] or write[3], write[2] or write[4]
            found.append(_Statement("write", f"{command.upper()} {table}" if table else ""))
        elif boundary := _BOUNDARY.match(text):
            found.append(_Statement(_VERBS[(boundary.lastindex or 0) - 1]))
        elif not _OPAQUE.match(text):
            found.append(_Statement("read"))
    return found


def _message(kind: bytes, body: bytes) -> bytes:
    return kind + (len(body) + 4).to_bytes(4) + body


def _execute(portal: bytes) -> bytes:
    return _message(b"E", portal + bytes(5))


def is_postgresql(first_bytes: bytes) -> bool:
    return first_bytes in _ENCRYPTION_REQUESTS or bool(_STARTUP.match(first_bytes))


class Session:
    """The state of one connection. Encrypted and malformed traffic passes unchanged, and shows no writes."""

    def __init__(self) -> None:
        self._from_client = bytearray()
        self._from_server = bytearray()
        self._is_readable = True
        self._has_started = False
        self._awaits_encryption = False
        self._prepared: dict[bytes, list[_Statement]] = {}
        self._portals: dict[bytes, list[_Statement]] = {}
        self._is_in_transaction = False
        self._has_written = False
        #: While a commit fails, the last responses, some of which belong to the relay's own rollback.
        self._withheld: list[bytes] | None = None

    def requests(self, data: bytes) -> Iterator[Request]:
        """Yield the messages that these bytes of the client complete."""
        buffer = self._from_client
        buffer += data
        while message := self._take(buffer, has_kind=self._has_started):
            if self._has_started:
                yield self._read(message)
            else:
                self._awaits_encryption = message in _ENCRYPTION_REQUESTS
                self._has_started = not self._awaits_encryption
                yield Request(message, protocol=POSTGRESQL if self._has_started else "")
        if not self._is_readable and buffer:
            yield Request(bytes(buffer))
            buffer.clear()

    def failing(self, request: Request, code: str) -> bytes:
        """Return what to send in place of a Query or an Execute, so that it fails with this SQLSTATE."""
        is_query = request.data.startswith(b"Q")
        self._has_written = False
        if request.effect is not Effect.COMMIT:
            marker = f"blumfeld_fault_{code}_0".encode()
            return _message(b"Q", marker + b"\0") if is_query else _execute(marker)
        # A commit that fails also ends its transaction.
        self._withheld = []
        if is_query:
            return _message(b"Q", f"ROLLBACK; SELECT blumfeld_fault_{code}_1\0".encode())
        name = b"blumfeld_rollback"
        return b"".join(
            (
                _message(b"P", name + b"\0ROLLBACK\0" + bytes(2)),
                _message(b"B", name + b"\0" + name + b"\0" + bytes(6)),
                _execute(name),
                _message(b"C", b"S" + name + b"\0"),
                _execute(f"blumfeld_fault_{code}_4".encode()),
            )
        )

    def responses(self, data: bytes) -> bytes:
        """Return what the client gets for these bytes of the server."""
        if self._awaits_encryption:
            self._awaits_encryption = False
            self._is_readable = data == b"N"
            return data
        buffer = self._from_server
        buffer += data
        passed: list[bytes] = []
        while message := self._take(buffer):
            passed += self._respond(message)
        if not self._is_readable:
            passed.append(bytes(buffer))
            buffer.clear()
        return b"".join(passed)

    def _take(self, buffer: bytearray, *, has_kind: bool = True) -> bytes:
        """Remove and return the first message, if it is whole."""
        start = int(has_kind)
        if not self._is_readable or len(buffer) < start + 4:
            return b""
        length = int.from_bytes(buffer[start : start + 4])
        self._is_readable = 4 <= length <= _MESSAGE_BYTES_MAX
        if not self._is_readable or len(buffer) < start + length:
            return b""
        message = bytes(buffer[: start + length])
        del buffer[: start + length]
        return message

    def _read(self, message: bytes) -> Request:
        first, second, *_ = *message[5:].split(b"\0", 2), b""
        match message[:1]:
            case b"Q":
                return self._run(message, _statements(first))
            case b"E":
                return self._run(message, self._portals.pop(first, []))
            case b"P":
                self._prepared[first] = _statements(second)
            case b"B":
                self._portals[first] = self._prepared.get(second, [])
            case b"C":
                (self._prepared if first.startswith(b"S") else self._portals).pop(first[1:], None)
        return Request(message, protocol=POSTGRESQL)

    def _run(self, message: bytes, statements: list[_Statement]) -> Request:
        effects = set()
        for verb, _ in statements:
            if verb == "write":
                effects.add(Effect.WRITE)
                self._has_written = self._is_in_transaction
            elif verb == "read":
                effects.add(Effect.READ)
            else:
                if verb == "commit" and self._has_written:
                    effects.add(Effect.COMMIT)
                self._is_in_transaction = verb == "begin"
                self._has_written &= self._is_in_transaction
        effect = next((each for each in (Effect.WRITE, Effect.COMMIT, Effect.READ) if each in effects), Effect.UNKNOWN)
        target = next((each.target for each in statements if each.target), "")
        return Request(message, effect, POSTGRESQL, target, is_autocommit=not self._is_in_transaction)

    def _respond(self, message: bytes) -> list[bytes]:
        earlier = self._withheld or []
        if message.startswith(b"E"):
            self._withheld = None
            if (marker := _MARKER.search(message)) and (code := marker[1].decode()) in _MESSAGES:
                del earlier[max(0, len(earlier) - int(marker[2])) :]
                message = _message(b"E", f"SERROR\0VERROR\0C{code}\0M{_MESSAGES[code]}\0\0".encode())
        elif self._withheld is not None:
            if message[0] in _COMPLETIONS:
                self._withheld.append(message)
                return []
            self._withheld = []
        return [*earlier, message]
