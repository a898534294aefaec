"""Records go out through `consume` and in through `produce --format`."""

import asyncio
import bz2
import csv
import gzip
import io
import json
import lzma
import zipfile

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cli.records import run_produce, standard_input
from client.consumer.record_reader import ConsumerRecord
from client.schemas.records.codec_factory import codec_of
from client.schemas.registry import SchemaText
from tools.files.column_types import ColumnTypes
from tools.files.documents import CsvSplitter, JsonSplitter
from tools.files.input_records import exported_record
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
    blank, names = (
        dict.fromkeys(ConsumerRecord._fields, 0) | {"topic": "t"},
        ("key", "value", "headers", "timestamp", "partition"),
    )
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
        ("csv --json-column n --encoding utf-16", "id\tn\t\né\t1.10\t".encode("utf-16")),
        ("csv --json-column n --encoding cp1252", b'sep=;\nid;n\n"\xe9";1.10\n'),
        ("csv --json-column n --skip-lines 1", "Orders, May\n\nid;n\né;1.10\n"),
        ("csv --json-column n", 'id, n\né, "1.10"\n'),
        ("json-values", '\n{"id":"é","n":1.10}\r\n\r\n'),
        ("json-values --encoding utf-16", '[\r\n {\r\n  "id":"é",\r\n  "n":1.10\r\n }\r\n]'.encode("utf-16")),
    ],
)
def test_files_load_as_people_save_them(fake, run, options, text):
    fake.add_topic("t")
    assert run("produce", "t", "--key-field", "id", "--format", *options.split(), given=text).exit_code == 0
    assert fake.topics["t"].logs[0].records() == [("é".encode(), '{"id":"é","n":1.10}'.encode())]


@pytest.mark.long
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
        ("json-values --array a", '{"a": [1]}\n{"b": [2]}', "line 2: the object has no array a"),
        ("json-values --array a", '{"a": [1],\n', "line 2: the input ends inside the object"),
        ("json-values --array a", '{"a": [1],\n"b" 2}', "line 2: invalid JSON"),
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


@pytest.mark.long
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


@given(st.lists(st.lists(VALUES, max_size=3), max_size=2), VALUES, st.sampled_from([None, 2]), SIZES)
def test_a_wrapped_array_may_be_cut_anywhere(pages, other, indent, size):
    wrappers = [{"b": [other], 'x"': other, "a": {"n": 1, "b": page, "a": other}, "z": 2} for page in pages]
    documents = in_pieces(JsonSplitter("a.b"), "".join(json.dumps(each, indent=indent) for each in wrappers), size)
    assert [json.loads(each.text) for each in documents] == [value for page in pages for value in page]


@pytest.mark.parametrize(
    ("name", "options", "text", "record"),
    [
        ("a.CSV", "", "id\n7\n", (None, b'{"id":"7"}')),
        ("a.tsv", "--key-field b", "a\tb\n1\t2\n", (b"2", b'{"a":"1","b":"2"}')),
        ("a.csv", "-k ,", "1,2\n", (b"1", b"2")),
        ("a.csv", "--format lines", "id\n", (None, b"id")),
        ("a.json", "", '[\n {"id": 7}\n]', (None, b'{"id": 7}')),
        ("a.json", "--array data", '{"data": [7]}', (None, b"7")),
        ("a.jsonl", "", "[1, 2]\n", (None, b"[1, 2]")),
        ("a.jsonl", "--key-field id", '{"id": 7}\n', (b"7", b'{"id": 7}')),
    ],
)
def test_the_format_follows_the_extension_and_the_options(fake, run, tmp_path, name, options, text, record):
    fake.add_topic("t")
    (tmp_path / name).write_text(text)
    assert run("produce", "t", "--file", str(tmp_path / name), *options.split()).exit_code == 0
    assert fake.topics["t"].logs[0].records() == [record]


@pytest.mark.parametrize("headers", [["h", "1", "n", None], {"h": "1", "n": None}])
def test_the_json_of_kcat_loads(fake, run, headers):
    fake.add_topic("t")
    line = {"topic": "a", "partition": 3, "offset": 9, "tstype": "create", "ts": 7, "broker": 1, "headers": headers}
    run("produce", "t", "--format", "json", given=json.dumps(line | {"key": "k", "payload": "v"}))
    assert run("consume", "t", "--until", "end", "-f", "%T %k %s %h").stdout == "7 k v h=1,n=NULL"


@pytest.mark.long
@pytest.mark.parametrize(
    ("style", "splitter", "head", "item", "cure"),
    [
        ("json-values", JsonSplitter, '{"n": 1, "data": [', "1,\n", "--array data"),
        ("csv", CsvSplitter, 'a\n"', "1\n", "quotation"),
    ],
)
def test_an_unfinished_document_is_not_parsed_for_each_chunk(fake, run, monkeypatch, style, splitter, head, item, cure):
    parsed, feed = [], splitter.feed

    def counting(self, text, **options):
        parsed.append(len(self.rest + text))
        return feed(self, text, **options)

    monkeypatch.setattr(splitter, "feed", counting)
    monkeypatch.setattr(standard_input, "_CHUNK_SIZE", 4096)
    monkeypatch.setattr(standard_input, "_PAUSE_S", 600)
    monkeypatch.setattr(run_produce, "_SHORT_DOCUMENT_CHARS", 4096)
    fake.add_topic("t")
    result = run("produce", "t", "--format", style, "-X", "max.request.size=50000", given=head + item * 200_000)
    assert (result.exit_code, cure in result.stderr) == (1, True)
    assert sum(parsed) < 4 * max(parsed)


def test_a_long_document_is_sent_when_the_input_pauses(monkeypatch):
    monkeypatch.setattr(standard_input, "_PAUSE_S", 0.01)

    async def text(*_):
        for piece in ('"' + "x" * 100_000, '"\n'):
            yield piece
        await asyncio.Event().wait()

    async def first_line():
        documents = run_produce.DocumentFormat(splitter=JsonSplitter(), to_record=lambda it: it.line, encoding=None)
        async for lines in documents.read(None, 2**20):
            for line in lines:
                return line
        return None

    monkeypatch.setattr(run_produce, "read_text", text)
    assert asyncio.run(asyncio.wait_for(first_line(), 60)) == 1


AVRO = {
    "id": "long",
    "zip": "string",
    "paid": "boolean",
    "tip": ["null", "double"],
    "tags": {"type": "array", "items": "int"},
}
JSON_SCHEMA = {"id": "integer", "zip": "string", "paid": "boolean", "tip": ["number", "null"], "tags": "array"}


@pytest.mark.parametrize(
    "schema",
    [
        SchemaText(
            "AVRO",
            json.dumps({"type": "record", "name": "A", "fields": [{"name": n, "type": t} for n, t in AVRO.items()]}),
        ),
        SchemaText(
            "JSON", json.dumps({"type": "object", "properties": {n: {"type": t} for n, t in JSON_SCHEMA.items()}})
        ),
        SchemaText(
            "PROTOBUF",
            'syntax = "proto3"; message A { int32 id = 1; string zip = 2; bool paid = 3; optional double tip = 4; '
            "repeated int32 tags = 5; }",
        ),
    ],
    ids=lambda schema: schema.schema_type,
)
def test_csv_takes_its_types_from_the_schema(schema):
    splitter, codec = CsvSplitter(set_types=ColumnTypes(schema, {}).apply), codec_of(schema, {})
    good, bad = splitter.feed("id,zip,paid,tip,tags\n7,123,TRUE,,[1]\nx,1,true,1,[]\n", is_last=True)
    value = json.loads(codec.decode_json(codec.encode_json(good.text.encode())))
    assert {"tip": None} | value == {"id": 7, "zip": "123", "paid": True, "tip": None, "tags": [1]}
    with pytest.raises(ValueError, match="id"):
        codec.encode_json(bad.text.encode())


@pytest.mark.parametrize(
    ("rows", "line"),
    [
        ("a,1\nb,2\nTotal,3\n,\n", 4),
        ('"a\nb",1\n, Grand total: ', 4),
        ("a,1\nSUMME,1", 3),
        ("total,1\n", None),
        ("a,1\ntotal,1\nb,2\n", None),
        ("a,1\nTotal Recall,2\n", None),
    ],
)
def test_a_last_row_of_totals_is_sent_with_a_warning(fake, run, rows, line):
    fake.add_topic("t")
    result = run("produce", "t", "--format", "csv", given="item,cents\n" + rows)
    warnings = [each.partition(" begins with ")[0] for each in result.stderr.splitlines()[:-1]]
    assert (result.exit_code, warnings) == (0, [f"warning: line {line}"] if line else [])


def zipped(data):
    with zipfile.ZipFile(content := io.BytesIO(), "w") as archive:
        archive.writestr("xl/worksheets/sheet1.xml", data)
    return content.getvalue()


@pytest.mark.long
@pytest.mark.parametrize("name", ["a.csv.gz", "a.csv", "a.json", "-"])
@pytest.mark.parametrize("pack", [gzip.compress, bz2.compress, lzma.compress, zipped])
def test_packed_input_is_refused_unless_lines_are_asked_for(fake, run, tmp_path, monkeypatch, name, pack):
    log, data = fake.add_topic("t").logs[0], pack(b"id\n7\n")
    monkeypatch.chdir(tmp_path)
    (tmp_path / name).write_bytes(data)
    refused = run("produce", "t", "--file", name, given=data)
    assert (refused.exit_code, "the input is " in refused.stderr, log.end) == (1, True, 0)
    assert run("produce", "t", "--file", name, "--format", "lines", given=data).exit_code == 0


def test_an_export_loads_back_from_a_file_and_other_ways_of_loading_it_are_refused_or_warn(fake, run, tmp_path):
    source, copy, _ = (fake.add_topic(name).logs[0] for name in ("source", "copy", "other"))
    run("produce", "source", "-k", ":", "--tombstones", given="a:1\nb:\n")
    for style in ("json", "csv"):
        (tmp_path / f"a.{style}").write_text(run("consume", "source", "--until", "end", f"--{style}").stdout)
    run("produce", "copy", "--file", str(tmp_path / "a.json"))
    assert copy.records() == source.records() == [(b"a", b"1"), (b"b", None)]
    piped = run("produce", "other", given=(tmp_path / "a.json").read_text())
    assert (piped.exit_code, "use --format json" in piped.stderr) == (1, True)
    assert "export JSON" in run("produce", "other", "--file", str(tmp_path / "a.csv")).stderr


EXPORTED = [
    {"topic": "a", "partition": 0, "offset": 0, "timestamp": 1, "key": "k", "value": "v", "headers": []},
    {"topic": "a", "partition": 0, "offset": 1, "timestamp": 1, "key": "gone", "value": None, "headers": []},
]


def exported(without=(), **style):
    records = ({name: value for name, value in each.items() if name not in without} for each in EXPORTED)
    return "".join(json.dumps(each, **style) + "\n" for each in records)


@pytest.mark.parametrize("name", ["a.json", "a.jsonl", "a.txt"])
@pytest.mark.parametrize(
    "text",
    [exported(indent=2), exported(sort_keys=True), exported(["timestamp"]), json.dumps(EXPORTED, indent=2)],
    ids=["indented", "sorted", "without timestamps", "array"],
)
def test_an_export_keeps_its_keys_and_tombstones_after_jq(fake, run, tmp_path, name, text):
    log = fake.add_topic("t").logs[0]
    (tmp_path / name).write_text(text)
    assert run("produce", "t", "--file", str(tmp_path / name)).exit_code == 0
    assert log.records() == [(b"k", b"v"), (b"gone", None)]


@pytest.mark.parametrize(
    ("name", "content", "message"),
    [
        ("a.csv", b"Orders of March\nid;name\n1;Anna\n", "line 2: the header has one column"),
        ("a.tsv", b"Orders\nof March\nid\tname\n", "line 3: the header has one column"),
        ("a.csv", b"id;name\n1;Anna\n2;J\xfcrgen\n", "a.csv: line 3: the text has another encoding"),
        ("a.csv", "id;name\n1;Anna\n".encode("utf-16"), "a.csv: line 1: the text has another encoding"),
        ("a.txt", "one\ntwo\n".encode("utf-16"), "a.txt: line 1: the text has another encoding"),
        ("a.txt", b"one\rtwo\r", "a carriage return alone"),
        ("a.jsonl", b'{"a": 1}\n"J\xfcrgen"\n', "a.jsonl: line 2: the text has another encoding"),
        ("a.jsonl", b'{"a": 1}\n# a comment\n', "line 2: '# a comment' is not a JSON document"),
        ("a.json", exported(["topic", "offset"]).encode(), "looks like an export"),
        ("a.json", b'1 "%s"' % (b"x" * 2**20), "larger than max.request.size"),
    ],
    ids=range(10),
)
def test_a_file_that_does_not_fit_its_guessed_format_sends_nothing(fake, run, tmp_path, name, content, message):
    log = fake.add_topic("t").logs[0]
    (tmp_path / name).write_bytes(content)
    result = run("produce", "t", "--file", str(tmp_path / name))
    assert (result.exit_code, message in result.stderr, log.records()) == (1, True, []), result.stderr


@pytest.mark.parametrize(
    ("name", "content", "options", "values"),
    [
        ("a.jsonl", b"[1, 2]\n\n[3]\n\n", "", [b"[1, 2]", b"[3]"]),
        ("a.jsonl", b'{"key": "a", "value": 1}', "", [b'{"key": "a", "value": 1}']),
        ("a.jsonl", b'"J\xfcrgen"\n', "--encoding cp1252", ['"Jürgen"'.encode()]),
        ("a.jsonl", b"# \xfc\n", "--format lines", [b"# \xfc"]),
        ("a.csv", b'note\n"a;b"\n', "", [b'{"note":"a;b"}']),
        ("a.csv", b"note\na;b\n", "--delimiter ,", [b'{"note":"a;b"}']),
    ],
    ids=range(6),
)
def test_the_refusals_leave_a_way_to_load_every_file(fake, run, tmp_path, name, content, options, values):
    log = fake.add_topic("t").logs[0]
    (tmp_path / name).write_bytes(content)
    assert run("produce", "t", "--file", str(tmp_path / name), *options.split()).exit_code == 0
    assert [value for _, value in log.records()] == values


@pytest.mark.parametrize(
    ("kind", "logical", "cell", "is_doubted"),
    [
        ("int", "date", "46023", True),
        ("int", "date", "2026-01-01", False),
        ("long", "timestamp-millis", "46023", True),
        ("long", "timestamp-millis", "1767225600000", False),
    ],
)
def test_a_number_that_may_be_the_date_of_a_spreadsheet_gets_one_warning(kind, logical, cell, is_doubted):
    fields, warnings = [{"name": "at", "type": {"type": kind, "logicalType": logical}}], []
    schema = SchemaText("AVRO", json.dumps({"type": "record", "name": "A", "fields": fields}))
    types = ColumnTypes(schema, {}, warn=warnings.append)
    for _ in range(2):
        types.apply({"at": cell}, ["at"])
    assert len(warnings) == is_doubted


@pytest.mark.parametrize(
    ("name", "text", "problem"),
    [
        ("a.csv", "1,Anna,3.5\n2,Bert,4\n", "line 1: the first row has '1', which looks like data"),
        ("a.csv", "Anna,2026-01-31\nBert,2026-02-01\n", "looks like data"),
        ("a.csv", "id,name\n1,Anna\nid,name\n2,Bert\n", "line 3: the row repeats the header"),
        ("a.csv", "id,name\n" + "1,Anna\n" * 30_000 + '\ufeff"id","name"\n2,Bert\n', "line 30002: the row repeats"),
        ("a.csv", "id,name\n" + "1,Anna\n" * 30_000 + "id,name\n2,Bert\n", "line 30002: the row repeats"),
        ("a.jsonl", '{"a": NaN}\n', "NaN is not JSON -> write null"),
    ],
    ids=range(6),
)
def test_a_file_that_would_lose_or_gain_a_row_is_refused(fake, run, tmp_path, name, text, problem):
    log = fake.add_topic("t").logs[0]
    (tmp_path / name).write_text(text)
    result = run("produce", "t", "--file", str(tmp_path / name))
    assert (result.exit_code, problem in result.stderr, log.records()) == (1, True, []), result.stderr


def test_a_header_of_numbers_is_taken_if_the_user_says_where_the_header_is(fake, run):
    log = fake.add_topic("t").logs[0]
    run("produce", "t", "--format", "csv", "--skip-lines", "0", given="country,2026\nde,1\n")
    assert log.records() == [(None, b'{"country":"de","2026":"1"}')]
