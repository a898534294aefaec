"""A sink's address changes only in its host and port, and its writes are told from its other requests."""

from types import SimpleNamespace

import pytest

from testkit.proxy.postgresql import Session
from testkit.proxy.sink_requests import read_request
from testkit.verdict.coverage import untested_at_sinks
from testkit.verdict.sinks import SinkUse, parse_sink
from tests.unit.testkit.proxy.postgresql_messages import STARTUP, query


@pytest.mark.parametrize(
    ("address", "target", "relayed"),
    [
        (
            "postgresql+psycopg://u:p@w@localhost/shop?a=b",
            ("localhost", 5432),
            "postgresql+psycopg://u:p@w@{}/shop?a=b",
        ),
        ("jdbc:postgresql://localhost:6000/shop", ("localhost", 6000), "jdbc:postgresql://{}/shop"),
        ("http://[::1]:8000/a@b", ("::1", 8000), "http://{}/a@b"),
        ("localhost:6379", ("localhost", 6379), "{}"),
        ("5432", ("127.0.0.1", 5432), "7"),
    ],
)
def test_the_relay_takes_the_place_of_the_address(address, target, relayed):
    sink = parse_sink(f"URL={address}", {})
    assert sink == parse_sink("URL", {"URL": address})
    assert (sink.host, sink.port) == target
    assert sink.address_through(7) == relayed.format("127.0.0.1:7")


@pytest.mark.parametrize(
    "text",
    ["localhost:5432", "UNSET", "A=localhost", "A=x://u:secret@a:1,b:2/c", "A=0", "A=a:70000", "A=host=a port=1"],
)
def test_an_address_without_one_host_and_port_is_refused_and_not_repeated(text):
    with pytest.raises(ValueError) as raised:
        parse_sink(text, {})
    assert "secret" not in str(raised.value)


def use_of(requests):
    use = SinkUse("URL")
    for each in requests:
        use.observe(each)
    return use


def sql(*statements):
    return list(Session().requests(STARTUP + b"".join(map(query, statements))))


def redis(*words):
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(each), each) for each in words)


@pytest.mark.parametrize(
    "requests",
    [
        sql("begin", "select 1", "commit", "begin isolation level read committed", "insert into bills", "commit"),
        sql("select 1", "insert into bills"),
        [*map(read_request, (b"GET /commit HTTP/1.1\r\n", b"POST /bills HTTP/1.1\r\n"))],
        [*map(read_request, (redis(b"GET", b"insert it"), redis(b"set", b"a", b"1", b"NX")))],
        [*map(read_request, (redis(b"MULTI"), redis(b"INCR", b"a"), redis(b"EXEC")))],
        [*map(read_request, (b"\x16insert into bills values (?)", b"\x03insert into bills values (1)"))],
        [*map(read_request, (b"\x02find\0bills", b"\x02insert\0bills"))],
    ],
)
def test_the_last_step_of_a_write_is_found(requests):
    assert list(filter(use_of(requests).is_last_step, requests)) == requests[-1:]


def hits(steps, requests):
    return {step.name: [at for at, each in enumerate(requests) if step.fault.matches("URL", each)] for step in steps}


def test_each_write_of_the_work_gets_an_error_that_no_earlier_one_hides():
    work = ("begin", "select 1", "insert into bills", "update totals set n = 1", "commit")
    requests = sql(*work, "insert into parked")[1:]
    assert hits(use_of(sql(*work, *work)).errors(), requests) == {
        "error 40P01": [2, 3, 4, 5],
        "error 40001 at a commit": [4],
        "error 53100 only for INSERT bills": [2, 5],
        "error 53100 only for UPDATE totals": [3, 5],
        "error 53100": [2, 3, 4, 5],
    }


@pytest.mark.parametrize(
    "requests",
    [
        sql("insert into bills", "update bills set n = 1")[1:],
        sql("with old as (select 1) update bills set n = 1", "copy bills from stdin")[1:],
        [*map(read_request, (b"POST /bills HTTP/1.1\r\n", b"PUT /bills/17 HTTP/1.1\r\n"))],
    ],
)
def test_different_writes_to_one_place_fail_alone(requests):
    assert list(hits(use_of(requests * 2).errors(), requests).values())[-3:] == [[0], [1], [0, 1]]


def test_reads_beside_writes_get_no_errors_and_are_named():
    use = use_of(sql("insert into log", "select store_bill(1)"))
    (line,) = untested_at_sinks(SimpleNamespace(check="rows", sinks=[use]), {"URL": use})
    assert line.startswith("error responses to the reads at URL")


def test_a_single_error_hits_the_middle_of_a_batch_unless_the_batch_is_one_write():
    requests = sql("begin", *["insert into bills"] * 5, "commit")[1:]
    assert hits([use_of(requests).single_error(5)], requests) == {"error 53100 between writes that succeed": [3]}
    assert use_of(requests).single_error(50) is None


def test_ids_in_a_path_are_no_targets_and_a_body_gets_no_status():
    requests = [read_request(b"PUT /v1/bills/%s?a=b HTTP/1.1\r\n" % each) for each in (b"1", b"a-2", b"ann", b"bob")]
    steps = use_of(requests).errors()
    assert hits(steps, [requests[0], read_request(b"commit")]) == {f"status {each}": [0] for each in (429, 500, 503)}


def test_a_sink_without_writes_gets_the_faults_at_its_other_requests():
    lookups = sql("select 1")
    assert hits(use_of(lookups).errors(), lookups) == {"error 40P01": [1], "error 53100": [1]}
    encrypted = [read_request(b"\x17\x03\x03")]
    assert hits(use_of(encrypted).cuts(), encrypted) == {"an outage": [0]}
