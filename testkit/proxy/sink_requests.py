"""Tells the writes among the requests to a database or an API, for HTTP, Redis and unknown protocols. No I/O."""

import re
from enum import Enum, auto
from http import HTTPStatus
from typing import Final, NamedTuple

HTTP: Final = "HTTP"
POSTGRESQL: Final = "PostgreSQL"
REDIS: Final = "Redis"

_HTTP_REQUEST: Final = re.compile(rb"([A-Z]+) ([^\s?]+)\S* HTTP/1\.[01]\r\n")
_PATH_WORD: Final = re.compile(rb"/(?:v\d|[A-Za-z_.-]+)(?![^/])")
_REDIS_COMMAND: Final = re.compile(rb"(?:\A|\r\n)\*\d+\r\n\$\d+\r\n([A-Za-z.]+)\r\n")
_REDIS_WRITE: Final = re.compile(
    r"(GET|[HLMP]|HM|JSON\.)?SET(NX|EX)?|[HZ]?(IN|DE)CR(BY(FLOAT)?)?|(PF|[SXZ])ADD|[LR]PUSHX?|APPEND|EVAL(SHA)?|FCALL"
)
_REDIS_DELETION: Final = re.compile(r"[HX]?DEL|UNLINK|[LSZ]REM")
_COMMIT: Final = re.compile(rb"(?<![a-z_])commit(?![a-z_])", re.IGNORECASE)
#: SQL as text, and the commands of MongoDB.
_WRITE: Final = re.compile(rb"(?<![a-z_])(?<!for )(insert|update|merge|replace|findAndModify)[\s\0]", re.IGNORECASE)
#: A statement with a placeholder may only be prepared, which stores nothing.
_PLACEHOLDER: Final = re.compile(rb"[(,=] ?(\?|\$1)")


class Effect(Enum):
    """What a request does to the sink."""

    #: A login, the preparation of a statement, the rest of a request, or unreadable bytes.
    UNKNOWN = auto()
    READ = auto()
    WRITE = auto()
    #: The end of a transaction that has written.
    COMMIT = auto()


class Request(NamedTuple):
    """Bytes that a client sends, with their meaning."""

    data: bytes
    effect: Effect = Effect.UNKNOWN
    #: Empty if the relay does not know the protocol.
    protocol: str = ""
    #: How a write stores data: "INSERT bills", "POST /bills" or "SET". Empty for a deletion, and if unknown.
    target: str = ""
    #: Whether the write is certainly in no open transaction.
    is_autocommit: bool = False

    @property
    def is_write(self) -> bool:
        return self.effect in (Effect.WRITE, Effect.COMMIT)


def read_request(data: bytes) -> Request:
    """Classify the bytes of one read from a client that awaits each response."""
    if line := _HTTP_REQUEST.match(data):
        if line[1] not in (b"POST", b"PUT", b"PATCH", b"DELETE"):
            return Request(data, Effect.READ, HTTP)
        # The parts of a path that have digits are usually ids.
        path = b"".join(_PATH_WORD.findall(line[2])).decode() or "/"
        return Request(data, Effect.WRITE, HTTP, "" if line[1] == b"DELETE" else f"{line[1].decode()} {path}")
    if _REDIS_COMMAND.match(data):
        names = [each.decode().upper() for each in _REDIS_COMMAND.findall(data)]
        target = next(filter(_REDIS_WRITE.fullmatch, names), "")
        if "EXEC" in names:
            return Request(data, Effect.COMMIT, REDIS, target)
        is_write = target or any(map(_REDIS_DELETION.fullmatch, names))
        return Request(data, Effect.WRITE if is_write else Effect.READ, REDIS, target)
    if _COMMIT.search(data):
        return Request(data, Effect.COMMIT)
    return Request(data, Effect.WRITE if _WRITE.search(data) and not _PLACEHOLDER.search(data) else Effect.UNKNOWN)


def http_error(status: str) -> bytes:
    """Return a response with this status. It has a body, as a client may parse one before it reads the status."""
    phrase = HTTPStatus(int(status)).phrase
    body = f'{{"error": "{phrase}"}}'
    headers = ["Content-Type: application/json", f"Content-Length: {len(body)}", "Connection: close"]
    if int(status) == HTTPStatus.TOO_MANY_REQUESTS:
        headers.append("Retry-After: 1")
    return "\r\n".join([f"HTTP/1.1 {status} {phrase}", *headers, "", body]).encode()
