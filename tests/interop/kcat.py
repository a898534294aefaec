"""kcat (with a librdkafka from 2023) as a test client.

One call gives all its records the same headers, and null keys and null values need different options, so one (acks,
codec) takes several calls. kcat cannot set timestamps or create topics.
"""

from collections.abc import Iterator, Sequence
from itertools import groupby

from tests.e2e.security.logins import CERTIFICATE, librdkafka
from tests.interop.corpus import Fetched, Headers, Record
from tests.interop.interface import Client
from tests.interop.programs import missing_program, run_program
from tests.interop.python_clients import ConfluentKafka

_FIELD_END = b"\x1f"
_RECORD_END = b"\x1e"

#: Numbers come first, because keys and values may contain any byte. Headers come last, because %h has no length.
_FORMAT = r"%p %o %T %K %S\n%k%s%h\x1e"


class Kcat(Client):
    name = "kcat"
    sets_timestamps = False
    #: Before librdkafka 2.6.1, SCRAM repeats a nonce, which Kafka rejects since 4.0. Debian's build cannot fetch
    #: tokens.
    mechanisms = ("PLAIN", CERTIFICATE)

    def missing(self) -> str | None:
        return missing_program("kcat")

    def can_write(self, record: Record) -> bool:
        data = (record.key or b"") + (record.value or b"")
        if record.key == b"" or _FIELD_END in data or any(not _is_text(value) for _, value in record.headers):
            return False
        # All acks=0 records must be in one call, because the next call could overtake them.
        return record.acks != "0" or _call_of(record) == ((), False, False)

    def create_topic(self, bootstrap: str, topic: str) -> None:
        client = ConfluentKafka()
        client.login = self.login
        client.create_topic(bootstrap, topic)

    def write(self, bootstrap: str, topic: str, records: Sequence[Record]) -> None:
        for (acks, codec, partition), same_producer in groupby(records, lambda r: (r.acks, r.codec, r.partition)):
            for (headers, null_key, null_value), run in groupby(same_producer, _call_of):
                command = [*self._kcat(bootstrap), "-P", "-t", topic, "-p", str(partition), "-z", codec]
                command += ["-X", f"acks={acks}", "-X", f"enable.idempotence={str(acks == 'all').lower()}"]
                command += ["-D", _RECORD_END.decode()]
                command += [] if null_key else ["-K", _FIELD_END.decode()]
                command += ["-Z"] if null_value else []
                for name, value in headers:
                    command += ["-H", f"{name}={(value or b'').decode()}"]
                lines = [(b"" if null_key else (r.key or b"") + _FIELD_END) + (r.value or b"") for r in run]
                run_program(command, _RECORD_END.join(lines))

    def read(self, bootstrap: str, topics: Sequence[str]) -> list[Fetched]:
        fetched: list[Fetched] = []
        for topic in topics:
            command = [*self._kcat(bootstrap), "-C", "-q", "-e", "-t", topic, "-o", "beginning", "-f", _FORMAT]
            fetched += _parse(topic, run_program(command))
        return fetched

    def _kcat(self, bootstrap: str) -> list[str]:
        settings = librdkafka(self.login)
        return ["kcat", "-b", bootstrap, *(word for item in settings.items() for word in ("-X", "=".join(item)))]


def _call_of(record: Record) -> tuple[Headers, bool, bool]:
    """Return the properties that all records of one call share: headers, null keys and null values."""
    return record.headers, record.key is None, record.value is None


def _is_text(value: bytes | None) -> bool:
    if not value:
        return False
    try:
        return value.decode().isprintable()
    except UnicodeDecodeError:
        return False


def _parse(topic: str, output: bytes) -> Iterator[Fetched]:
    position = 0
    while position < len(output):
        line_end = output.index(b"\n", position)
        partition, offset, timestamp_ms, key_size, value_size = map(int, output[position:line_end].split())
        key_end = line_end + 1 + max(key_size, 0)
        value_end = key_end + max(value_size, 0)
        record_end = output.index(_RECORD_END, value_end)
        yield Fetched(
            topic=topic,
            partition=partition,
            offset=offset,
            timestamp_ms=timestamp_ms,
            key=None if key_size < 0 else output[line_end + 1 : key_end],
            value=None if value_size < 0 else output[key_end:value_end],
            headers=_parse_headers(output[value_end:record_end]),
        )
        position = record_end + 1


def _parse_headers(text: bytes) -> Headers:
    """Parse name=value,name=value. No name or value in the corpus contains a comma, and NULL means a null value."""
    if not text:
        return ()
    pairs = (pair.partition(b"=") for pair in text.split(b","))
    return tuple((name.decode(), None if value == b"NULL" else value) for name, _, value in pairs)
