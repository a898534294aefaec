"""A file gives the same records wherever its pieces end, and a check sends nothing."""

import asyncio
import base64

import pytest

from cluster.errors import ErrorCode, KafkaError
from cluster.wire.messages.produce import PRODUCE
from tests.unit.client.fake_cluster import answer_produce
from tests.unit.client.producer.rig import refusal
from tests.unit.tools.console.scanning import console, fake_session
from tools.console import file_loads
from tools.console.app import ROUTES
from tools.http.arguments import Arguments, BadRequest

RECORDS = [(b"7", '{"id":7,"city":"Köln"}'.encode()), (b"8", b'{"id":8,"city":"a\\nb"}')]
EXPORT = b'{"topic": "a", "partition": 0, "offset": 0, "timestamp": 1, "key": "k", "value": null}'
CSV = 'id;city\r\n7;Köln\r\n8;"a\nb"'


def run(path, data, size=2**19, prepare=lambda fake: None, topic="t", **arguments):
    """Return the last step or the error's text, and the topic's records."""
    pieces = [
        {"piece": base64.b64encode(data[start : start + size]).decode(), "is_last": start + size >= len(data)}
        for start in range(0, len(data) or 1, size)
    ]

    async def main():
        async with console(**{"max.request.size": "1000"}) as (fake, scan):
            log = fake.add_topic("t").logs[0]
            prepare(fake)
            try:
                return (await scan(path, pieces, topic=topic, **arguments))[-1], log.records()
            except (BadRequest, KafkaError) as error:
                return str(error), log.records()

    return asyncio.run(main())


@pytest.mark.long
@pytest.mark.parametrize("size", [1, 7, 1000])
@pytest.mark.parametrize(
    ("data", "arguments", "records"),
    [
        (CSV.encode("utf-8-sig"), {"name": "a.CSV", "key_field": "id", "json_column": "id"}, RECORDS),
        (
            CSV.encode("utf-16"),
            {"format": "csv", "encoding": "utf-16", "key_field": "id", "json_column": "id"},
            RECORDS,
        ),
        (b"\n".join(value for _, value in RECORDS), {"name": "a.jsonl", "key_field": "id"}, RECORDS),
        (b'{"data": [1, "x"]}', {"name": "a.json", "array": "data"}, [(None, b"1"), (None, b'"x"')]),
        (b'{"key": "k", "value": null}', {"format": "json"}, [(b"k", None)]),
        (b"\xff\x00\r\n\nlast", {"format": "lines"}, [(None, b"\xff\x00"), (None, b""), (None, b"last")]),
        (b"", {"name": "a.csv"}, []),
        (
            f"Orders, May\n{CSV}".encode("cp1252"),
            {"name": "a.csv", "key_field": "id", "json_column": "id"}
            | {"encoding": "cp1252", "skip_lines": "1", "delimiter": ";"},
            RECORDS,
        ),
        (b"1\n\n \r\n", {"name": "a.jsonl"}, [(None, b"1")]),
        (EXPORT, {"name": "a.jsonl", "head": base64.b64encode(EXPORT).decode()}, [(b"k", None)]),
    ],
)
def test_a_file_is_loaded_from_pieces_of_any_size(data, arguments, records, size):
    result, written = run("file/load", data, size, **arguments)
    assert (written, result["sent"]) == (records, len(records))


def test_a_check_shows_the_format_and_the_first_record_and_sends_nothing():
    result, written = run("file/check", CSV.encode(), name="a.csv", key_field="city")
    assert (written, result["format"], result["records"], result["first"]["key"]["text"]) == ([], "csv", 2, "Köln")


@pytest.mark.parametrize(
    ("data", "arguments", "message"),
    [
        (b"id,city\n7,Bonn\n8\n", {"name": "a.csv"}, "line 3: the header has 2 columns"),
        (b"id\nK\xf6ln\n", {"name": "a.csv"}, "a.csv: line 2: the text has another encoding"),
        (b"Orders\nid;city\n", {"name": "a.csv"}, "see Title lines and Delimiter"),
        (b"1\nK\xf6ln\n", {"name": "a.jsonl"}, "a.jsonl: line 2: the text has another encoding"),
        (b'1\n{"a": 1,}\n', {"name": "a.jsonl"}, "is not a JSON document"),
        (b"1\r2\r", {"name": "a.txt"}, "a carriage return alone"),
        (b"a", {"encoding": "base64"}, "is not an encoding"),
        (b'{"id": 7}\n{"di": 8}', {"name": "a.json", "key_field": "id"}, "line 2: there is no field id"),
        (b'{"data": [' + b"1," * 4000, {"name": "a.json"}, "such as the array's path data"),
        (b"a\n" + b"b" * 1001 + b"\n", {}, "line 2: the record is larger than max.request.size=1000"),
        (b"a\n" + b"b" * 9000, {}, "line 2: the record is larger"),
        (b"a", {"key_field": "id"}, "a key field needs the format json-values or csv"),
        (b"PK\x03\x04\x14\x00", {"name": "a.xlsx"}, "save the sheet as CSV"),
        (b"a", {"encode": True}, "no schema registry is known"),
        (b"a", {"topic": "missing"}, "missing"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_check_names_what_is_wrong(data, arguments, message):
    assert message in run("file/check", data, 2000, **arguments)[0]


def test_a_check_warns_that_blank_lines_of_a_text_file_are_records():
    notes = run("file/check", b"1\n\n \r\n", 3, name="a.txt")[0]["notes"]
    assert notes == ["each blank line becomes a record: 2 lines, from line 2 on"]


@pytest.mark.parametrize(
    ("configs", "message"),
    [
        ({"cleanup.policy": "compact"}, "line 1: the topic is compacted, and the record has no key"),
        ({"max.message.bytes": "500"}, "line 2: the record is larger than the topic's max.message.bytes=500"),
    ],
)
def test_a_check_refuses_what_the_topic_would_refuse(configs, message):
    result, _ = run("file/check", b"a\n" + b"b" * 600, prepare=lambda fake: fake.topics["t"].configs.update(configs))
    assert message in result


def test_a_load_that_a_broker_refuses_does_not_pass_for_the_start_of_the_file():
    def refuse(fake):
        fake.script(PRODUCE, answer_produce, refusal(ErrorCode.TOPIC_AUTHORIZATION_FAILED))

    message, _ = run("file/load", b"1\n2\n", 2, refuse)
    assert message.startswith("after 1 acknowledged record, not necessarily the first of the file: TOPIC_AUTH")


def test_a_load_that_fails_says_how_many_records_it_has_written():
    message, written = run("file/load", b"1\n2\nx\n", 4, format="json-values")
    assert message.startswith("after 2 acknowledged records: line 3: invalid JSON")
    assert written == [(None, b"1"), (None, b"2")]


def test_a_refused_record_ends_the_load():
    def refuse(fake):
        fake.script(PRODUCE, refusal(ErrorCode.TOPIC_AUTHORIZATION_FAILED))

    message, written = run("file/load", b"1\n2\n", 2, refuse)
    assert ("TOPIC_AUTHORIZATION_FAILED" in message, written) == (True, [])


def test_a_check_warns_of_a_row_of_totals():
    [note] = run("file/check", b"item,cents\na,1\nb,2\nTotal,3\n", 5, name="a.csv")[0]["notes"]
    assert note.startswith("line 4 begins with 'Total'")


def test_an_interrupt_ends_a_step_that_waits_for_a_leader_and_counts_its_records(monkeypatch):
    monkeypatch.setattr(file_loads, "_INTERRUPTED_FLUSH_MS", 10)

    async def main():
        async with fake_session() as (fake, session):

            def post(route, **arguments):
                return ROUTES["POST", route](session, Arguments(arguments))

            def lose_leader(broker, request):
                log.leader = -1
                is_waiting.set()
                return refusal(ErrorCode.NOT_LEADER_OR_FOLLOWER)(broker, request)

            log, is_waiting = fake.add_topic("t").logs[0], asyncio.Event()
            fake.script(PRODUCE, answer_produce, lose_leader)
            scan, piece = (await post("file/load", topic="t"))["scan"], base64.b64encode(b"1\n2\n").decode()
            await post("scan/advance", scan=scan, piece=piece)
            step = asyncio.ensure_future(post("scan/advance", scan=scan, piece=piece, is_last=True))
            await is_waiting.wait()
            await post("scan/interrupt", scan=scan)
            await step
            with pytest.raises(BadRequest, match="was stopped"):
                await post("scan/advance", scan=scan, piece=piece)
            return step.result()

    step = asyncio.run(main())
    assert (step["is_done"], step["sent"]) == (False, 2)
    assert step["notes"][0].startswith("the topic may also have 2 records without an acknowledgement")
    assert "not necessarily the first of the file" in step["notes"][1]
