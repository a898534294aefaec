"""Records go out through `consume` and in through `produce --format`."""

import csv
import io
import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cli.records import run_produce
from cli.records.documents import CsvSplitter, JsonSplitter
from cli.records.input_records import exported_record
from client.consumer.record_reader import ConsumerRecord
from tools.reports.records import render_json

DATA = st.none() | st.binary() | st.text().map(str.encode)
RECORDS = st.tuples(
    DATA, DATA, st.lists(st.tuples(st.text(), DATA)).map(tuple), st.integers(0, 2**63 - 1), st.integers(0, 99)
)
VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False, allow_infinity=False) | st.text(),
    lambda inner: st.lists(inner) | st.dictionaries(st.text(), inner),
    max_leaves=5,
)
CELLS = st.text('aé,;\t"\r\n ')
SIZES = st.integers(1, 40)


def in_pieces(splitter, text, size):
    for start in range(0, len(text), size):
        yield from splitter.feed(text[start : start + size], is_last=False)
    yield from splitter.feed("", is_last=True)


@given(st.lists(RECORDS, max_size=4), SIZES)
def test_printed_records_are_read_back_unchanged(records, size):
    blank, names = dict.fromkeys(ConsumerRecord._fields, 0), ("key", "value", "headers", "timestamp", "partition")
    text = b"".join(render_json(ConsumerRecord(**blank | dict(zip(names, each, strict=True)))) for each in records)
    documents = in_pieces(JsonSplitter(), text.decode(), size)
    assert [exported_record(each, keeps_partition=True, encoded=())[1:] for each in documents] == records


@given(st.lists(VALUES, max_size=4), st.sampled_from([None, 2]), SIZES)
def test_an_array_may_be_cut_anywhere(values, indent, size):
    documents = in_pieces(JsonSplitter(), json.dumps(values, indent=indent), size)
    assert [json.loads(each.text) for each in documents] == values


@given(CELLS, st.lists(CELLS), st.sampled_from(",;\t|"), st.sampled_from(["\n", "\r\n", "\r"]), SIZES)
def test_csv_may_be_cut_anywhere(name, cells, delimiter, line_end, size):
    file, rows = io.StringIO(), [{f"<{name}>": cell, "id": "1"} for cell in cells]
    writer = csv.DictWriter(
        file, [f"<{name}>", "id"], delimiter=delimiter, lineterminator=line_end, quoting=csv.QUOTE_ALL
    )
    writer.writeheader()
    writer.writerows(rows)
    assert [each.content for each in in_pieces(CsvSplitter(), file.getvalue(), size)] == rows


def test_the_commands_keep_every_part_of_a_record(fake, run):
    fake.add_topic("t", 3)
    record = {"topic": "t", "partition": 2, "offset": 0, "timestamp": 7, "key_base64": "/w==", "value": "a\r\nb"}
    record["headers"] = [{"name": "h", "value": None}, {"name": "h", "value_base64": "gA=="}]
    run("produce", "t", "--format", "json", "--keep-partitions", given=json.dumps(record))
    assert json.loads(run("consume", "t", "--until", "end", "--json").stdout) == record


@pytest.mark.parametrize(
    ("options", "text"),
    [
        ("csv --json-column n", "\ufeffid,n\r\né,1.10\r\n,\r\n"),
        ("csv --json-column n", "id\tn\t\né\t1.10\t".encode("utf-16")),
        ("csv --json-column n --encoding cp1252", b'sep=;\nid;n\n"\xe9";1.10\n'),
        ("csv --json-column n --skip-lines 1", "Orders, May\n\nid;n\né;1.10\n"),
        ("csv --json-column n", 'id, n\né, "1.10"\n'),
        ("json-values", '\n{"id":"é","n":1.10}\r\n\r\n'),
        ("json-values", '[\r\n {\r\n  "id":"é",\r\n  "n":1.10\r\n }\r\n]'.encode("utf-16")),
    ],
)
def test_files_load_as_people_save_them(fake, run, options, text):
    fake.add_topic("t")
    assert run("produce", "t", "--key-field", "id", "--format", *options.split(), given=text).exit_code == 0
    assert fake.topics["t"].logs[0].records() == [("é".encode(), '{"id":"é","n":1.10}'.encode())]


@pytest.mark.parametrize(
    ("options", "text", "message"),
    [
        (r"lines -k \t", "a\t1\n\nb\n", "line 3 has no"),
        ("csv", 'a,b\n"1\n",2\n3\n', "line 4: the header has 2 columns and this row 1"),
        ("csv", 'a,b\n1,2\n"3,4\n5,6\n', "line 3: a quotation mark"),
        ("csv", b"a\n1\n\xe9\n", "line 3: the text has another encoding"),
        ("csv --json-column a", "a;b\n1;2\n1,5;2\n", "line 3: a is '1,5'"),
        ("csv -X max.request.size=200", 'a\n1\n"' + "x\n" * 700, "line 3: the record is malformed, or larger"),
        ("json-values", '{}\n{"a": 1\n{}\n', "line 2: invalid JSON"),
        ("json-values", "1\n007\n", "line 2: invalid JSON"),
        ("json-values", "[1,\n", "line 2: the input ends inside"),
        ("json-values", "[1]\n[2]", "line 2: text follows"),
        ("json-values --key-field a.b", '{"a": {"b": 1}}\n{"a": 1}', "line 2: there is no field a.b"),
        ("json", '{"value": 1}\n{"id": 1, "value": 2}', "line 2: this is not a record"),
        ("json", '{"value": 1}\n{"value": "2", "value_schema": {}}', "line 2: the value was decoded"),
    ],
    ids=lambda each: repr(each)[:30],
)
def test_a_bad_line_is_named_and_the_records_before_it_are_sent(fake, run, options, text, message):
    fake.add_topic("t")
    result = run("produce", "t", "--format", *options.split(), given=text)
    assert (result.exit_code, len(fake.topics["t"].logs[0].records())) == (1, 1)
    assert message in result.stderr


def test_a_rate_spaces_the_records(fake, run, monkeypatch):
    sleeps = []

    class Clock:
        def now_ms(self):
            return sum(sleeps)

        async def sleep_ms(self, duration_ms):
            sleeps.append(duration_ms)

    monkeypatch.setattr(run_produce, "SystemClock", Clock)
    fake.add_topic("t")
    run("produce", "t", "--rate", "4", given="a\nb\nc\n")
    assert sleeps == [250, 250]


@pytest.mark.parametrize(
    ("options", "offsets"),
    [
        ("--field city=Brno", "13"),
        ("--grep BRNO -i -n 1", "1"),
        ("--key 63 --key-as hex", "2"),
        ("--header h", ""),
        ("--until 2", "01"),
        ("--from -3 --until -1", "12"),
        ("--until 9", "0123"),
    ],
)
def test_consume_prints_and_counts_only_what_matches(fake, run, options, offsets):
    fake.add_topic("t")
    run("produce", "t", "--format", "csv", "--key-field", "id", given="id,city\na,Linz\nb,Brno\nc,Graz\nd,Brno\n")
    result = run("consume", "t", "--from", "beginning", "-e", "-f", "%o", *options.split())
    assert (result.exit_code, result.stdout) == (0, offsets)
