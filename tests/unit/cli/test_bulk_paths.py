"""`produce` and `consume` take shortcuts for whole pieces of input. Their results are those for single records."""

import asyncio
import json
import re
import signal

from hypothesis import given
from hypothesis import strategies as st

from cli.failures import CommandFailed
from cli.records.record_format import compile_format
from cli.records.run_produce import LineFormat
from client.consumer.record_reader import ConsumerRecord
from client.producer.partitioner import partition_for_key
from client.producer.producer import Producer
from cluster.records.batch import TimestampType
from tools.files.documents import BadLine, CsvSplitter
from tools.files.input_records import plain_csv_records, read_records, record_converter
from tools.files.line_checks import LineChecks
from tools.files.text import TextDecoder, utf8_of
from tools.reports.records import render_json_lines


def joined(parts, empty="", **limits):
    return st.lists(st.sampled_from(parts), **limits).map(empty.join)


def outcome(records):
    """Return the records, and the error that has ended them."""
    found = []
    try:
        found.extend(map(tuple, records))
    except (BadLine, CommandFailed) as error:
        found.append(str(error))
    return found


@given(
    st.lists(
        joined([b"a", b"k:", b"k:", b":", b" ", b"1", b"\r", b"\0", b"\xff", "é".encode()], b"", max_size=3),
        min_size=1,
        max_size=4,
    ),
    st.sampled_from([None, b":", b" "]),
    st.sampled_from([None, "a.txt", "a.jsonl"]),
    st.fixed_dictionaries({"tombstones": st.booleans(), "like_kcat": st.booleans()}),
    st.sampled_from([None, bytes]),
)
def test_lines_become_the_same_records_at_once_as_one_by_one(lines, separator, file_name, flags, encoder):
    key = None if separator else b"key"
    shape = LineFormat(
        topic="t", separator=separator, key=key, headers=(), partition=None, value_encoder=encoder, **flags
    )

    def read(method):
        checks = LineChecks(file_name, has_keys=separator is not None)
        return outcome(method(lines, 7, checks)), checks.notes()

    assert read(shape.records) == read(shape._checked_records)


CELLS = st.sampled_from(
    ["a", "é", "7", "total", "x y", "%s"] * 4
    + ["", " ", "\xa0", "\\", "\t", "\x7f", '"a,b"', '"a""b"', '"a\nb"', 'a"', '"', "\r", "\0", "\udcff", "a,b"]
)


@given(
    st.sampled_from(["id,name", "id, name", '%d,"i""d"', "id"]),
    st.lists(st.lists(st.tuples(CELLS, CELLS), max_size=3), max_size=4),
    st.sampled_from(["\n", "\r\n"]),
    st.sampled_from([None, "id", "name"]),
    st.integers(0, 3),
)
def test_plain_csv_rows_become_the_same_records_as_any_others(header, groups, line_break, key_field, shift):
    texts = ["".join(",".join(row[: header.count(",") + 1]) + line_break for row in rows) for rows in groups]
    pieces = [header + line_break, *(part for text in texts for part in (text[:shift], text[shift:]))]
    to_record = record_converter(is_export=False, key_field=key_field, encoded=())

    def read(splitter, takes_plain):
        for piece in pieces:
            plain = plain_csv_records(splitter, key_field, piece) if takes_plain else None
            yield from read_records(splitter, to_record, piece, 1000, is_last=False) if plain is None else plain
        yield from read_records(splitter, to_record, "", 1000, is_last=True)
        yield splitter.warnings()

    assert outcome(read(CsvSplitter(), True)) == outcome(read(CsvSplitter(), False))


def test_ordinary_csv_rows_are_plain():
    splitter = CsvSplitter()
    assert not list(splitter.feed("id,name\r\n", is_last=False))
    records = [*plain_csv_records(splitter, "id", "1,Zoë\r\n2,"), *plain_csv_records(splitter, "id", '"a, ""b"""\r\n')]
    assert [record[:3] for record in records] == [
        (2, b"1", '{"id":"1","name":"Zoë"}'.encode()),
        (3, b"2", rb'{"id":"2","name":"a, \"b\""}'),
    ]


@given(st.lists(joined([b"\xef", b"\xbb", b"\xbf", b"\xef\xbb\xbf", b"a", b"\xc3", b"\xa9"], b"", max_size=3)))
def test_utf_8_that_is_passed_on_equals_the_decoded_text(chunks):
    steps = [*((chunk, False) for chunk in chunks), (b"", True)]
    passing, decoding = TextDecoder(None), TextDecoder(None)
    assert b"".join(passing.feed_for_utf8(chunk, is_last=is_last) for chunk, is_last in steps) == utf8_of(
        "".join(decoding.feed(chunk, is_last=is_last) for chunk, is_last in steps)
    )


TEXTS = joined('a"\\\n\x7f\x80\x9f\xa0é\u2029\u202a\u202e\u202f\u2065\u2066\u2069\u206a😀', max_size=4)
DATA = st.none() | TEXTS.map(str.encode)
RECORDS = st.lists(
    st.builds(
        ConsumerRecord,
        *(st.sampled_from("tu"), st.integers(0, 1), st.integers(0), st.integers(-1)),
        *(st.just(TimestampType.CREATE_TIME), DATA, DATA, st.lists(st.tuples(TEXTS, DATA), max_size=2), st.just(0)),
    ),
    max_size=4,
)


@given(RECORDS)
def test_json_lines_are_those_of_the_json_module_with_more_escapes(records):
    def line(record):
        def text(data):
            return None if data is None else data.decode()

        content = {name: getattr(record, name) for name in ("topic", "partition", "offset", "timestamp")}
        content |= {"key": text(record.key), "value": text(record.value)}
        if record.headers:
            content["headers"] = [{"name": name, "value": text(value)} for name, value in record.headers]
        dumped = json.dumps(content, ensure_ascii=False)
        return re.sub("[\x7f-\x9f\u202a-\u202e\u2066-\u2069]", lambda it: f"\\u{ord(it[0]):04x}", dumped) + "\n"

    assert render_json_lines(records) == "".join(map(line, records)).encode()


@given(RECORDS, joined([*(f"%{each}" for each in "tpoTkKsSRh%"), "|", "\\n"], max_size=4), st.booleans())
def test_a_format_renders_a_poll_as_it_renders_each_record(records, text, for_terminal):
    template = compile_format(text, for_terminal=for_terminal)
    assert template.render_all(records) == b"".join(map(template, records))


def test_a_load_keeps_the_order_the_partitions_the_headers_and_the_count(run, fake):
    topic = fake.add_topic("orders", 3)
    lines = [(b"k%d" % (number % 50), b"%d" % number) for number in range(5000)]
    result = run("produce", "orders", "-k", ":", "-H", "h=1", given=b"\n".join(map(b":".join, lines)))
    assert "5,000 records to orders: 5,000 acknowledged" in result.stderr
    for number, log in enumerate(topic.logs):
        assert log.records() == [line for line in lines if partition_for_key(line[0], 3) == number]
    assert run("consume", "orders", "--from", "beginning", "-e", "-f", "%h ").stdout == "h=1 " * 5000


def test_a_bad_line_within_a_load_is_named_and_the_earlier_ones_are_counted(run, fake):
    fake.add_topic("orders", 1)
    result = run("produce", "orders", "-k", ":", given=b"k:v\n" * 3000 + b"v\nk:v\n")
    assert "line 3001 has no ':'" in result.stderr
    assert "3,000 records to orders: 3,000 acknowledged" in result.stderr


def test_a_record_whose_send_is_interrupted_after_it_was_queued_is_counted(run, fake, monkeypatch):
    async def send_and_be_interrupted(*arguments, send=Producer.send, **options):
        await send(*arguments, **options)
        signal.raise_signal(signal.SIGINT)
        await asyncio.Event().wait()

    fake.add_topic("orders", 1)
    monkeypatch.setattr(Producer, "send", send_and_be_interrupted)
    assert "interrupted: 1 record to orders: 1 acknowledged" in run("produce", "orders", given=b"a\nb\n").stderr
