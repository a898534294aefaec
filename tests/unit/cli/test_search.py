"""`consume` as a search: filters, counts, CSV and the table of the newest values."""

import codecs
import csv
import io
import json
import subprocess
import sys
from collections import Counter
from contextlib import redirect_stdout

import duckdb
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from cli.records import results, run_consume
from cli.records.consume import consume
from cluster.records.record import ControlType, EndTxnMarker, NewRecord, build_batch, build_end_txn_marker
from tests.unit.cli.cluster_states import put
from tools.search import counts, time_range

ALL = ("--until", "end")


@pytest.fixture
def orders(fake):
    topic = fake.add_topic("orders")
    for key, status, city in ("1", "paid", "Bonn"), ("19", "failed", "Bonn"), ("1", "failed", "Lyon"):
        put(topic, 0, key, json.dumps({"status": status, "city": city}))
    return topic


@pytest.mark.parametrize(
    ("options", "offsets"),
    [
        ("--field status=failed --field city=Bonn", "1"),
        ("--grep failed --grep Bonn", "1"),
        ("--key 9 --key 1", "1"),
        ("--header a --header b", "3"),
        ("--where @.value.status=='failed' --where @.value.city=='Bonn'", "1"),
        ("--exact-key 1", "02"),
    ],
)
def test_repeated_filters_must_all_match(orders, run, options, offsets):
    put(orders, 0, "x", "{}", (("a", b""), ("b", b"")))
    put(orders, 0, "x", "{}", (("b", b""),))
    result = run("consume", "orders", *ALL, "-f", "%o", *options.split())
    assert result.stdout == offsets
    assert result.stderr == f"{len(offsets)} match{'es' * (len(offsets) > 1)}; read 5 records\n"


def test_a_search_says_what_it_has_not_read_and_which_path_no_record_had(orders, run):
    result = run("consume", "orders", *ALL, "-n", "1", "--where", "@.value.staus != 'paid'")
    assert result.stderr.splitlines() == [
        "1 match; read 1 record, 2 offsets not read",
        "warning: no record had @.value.staus -> check the spelling",
    ]


def test_a_search_says_what_it_could_not_decode(orders, run):
    result = run("consume", "orders", *ALL, "--key-as", "long", "--exact-key", "7")
    assert "the filters saw only the stored bytes of 3 records: a long has 8 bytes" in result.stderr


@pytest.mark.parametrize(
    "options", ["--field a!=b", "--where a", "--count-by @.value.*", "--latest -n 1", "--latest -g g", "--columns a"]
)
def test_what_is_not_understood_is_refused_before_anything_is_read(fake, run, options):
    assert (run("consume", "orders", *options.split()).exit_code, fake.requests) == (2, [])


@pytest.mark.parametrize("command", ["consume orders --until", "replay orders --until", "replay orders --from"])
def test_a_time_without_its_sign_is_not_taken_for_an_offset(orders, run, command):
    result = run(*command.split(), "1767225600000")
    assert (result.exit_code != 0, result.stdout, "write @1767225600000" in result.stderr) == (True, "", True)
    assert run(*command.split(), "9999999999999").exit_code == 0


def test_an_offset_that_a_log_has_reached_is_no_time(orders, run):
    orders.logs[0].end = 1767225600000
    put(orders, 0, "k", "v")
    assert run("consume", "orders", "--tail", "1", "--until", "1767225600001").stdout == "v\n"


def test_records_are_counted_by_a_value_and_only_exact_counts_are_listed(orders, run, monkeypatch):
    put(orders, 0, "2", "{}")
    assert run("consume", "orders", "--count-by", "status").stdout.split() == (
        ["COUNT", "status", "2", "failed", "1", "paid", "1", "(missing)"]
    )
    monkeypatch.setattr(counts, "SIZE_BYTES_MAX", 1)
    result = run("consume", "orders", "--count-by", "@.key", "--csv")
    assert result.stdout.split() == ['"\'@.key","count"', "1,2"]
    assert "2 records had others" in result.stderr


def test_no_cell_of_an_export_is_a_formula(fake, run):
    topic, texts = fake.add_topic("t"), ["=1+1", "@a", " +1", "-1-1", "\tx", "＝1"]
    for text in (*texts, -1.5, 'a",\n=b', {"a": 10**20}, "\ud800"):
        put(topic, 0, "=k", json.dumps({"x": text}))
    result = run("consume", "t", *ALL, "--csv", "--columns", "x, y")
    header, *rows = csv.reader(io.StringIO(result.stdout))
    assert header == ["topic", "partition", "offset", "timestamp", "key", "x", "y"]
    others = ["-1.5", 'a",\n=b', f'{{"a":{10**20}}}', "\\ud800"]
    assert [row[4:] for row in rows] == [["'=k", each, ""] for each in (*(f"'{text}" for text in texts), *others)]
    assert "no matching record had y" in result.stderr


def test_the_table_has_no_outdated_deleted_or_keyless_record_and_a_limit(orders, run, monkeypatch):
    put(orders, 0, "19", None)
    orders.logs[0].append(build_batch([NewRecord(None, b"Bonn", 0, ())]))
    result = run("consume", "orders", "--latest", "-f", "%o")
    assert (result.stdout, "leaves out 1 record without a key" in result.stderr) == ("2", True)
    assert run("consume", "orders", "--latest", "--grep", "Bonn").stdout == ""
    assert run("consume", "orders", "--latest", "--until", "2", "-f", "%o").stdout == "01"
    monkeypatch.setattr(results, "TABLE_BYTES_MAX", 500)
    result = run("consume", "orders", "--latest")
    assert (result.exit_code, result.stdout, "add a filter" in result.stderr) == (1, "", True)


def test_duckdb_sums_a_column_that_has_nulls(fake, run, tmp_path):
    topic = fake.add_topic("t")
    for value in ('{"n": 1.5}', '{"n": null}', '{"n": -4}', "{}"):
        put(topic, 0, "k", value)
    (tmp_path / "a.csv").write_bytes(run("consume", "t", *ALL, "--csv", "--columns", "n").stdout_bytes)
    with duckdb.connect(config={"autoinstall_known_extensions": False}) as database:
        assert database.execute("SELECT sum(n) FROM read_csv(?)", [str(tmp_path / "a.csv")]).fetchall() == [(-2.5,)]


def test_a_table_says_that_a_key_is_in_two_partitions(fake, run):
    topic = fake.add_topic("t", 2)
    for partition, key, value in (0, "gone", "1"), (1, "gone", None), (0, "own", "1"), (0, "new", "1"), (1, "new", "2"):
        put(topic, partition, key, value)
    assert run("consume", "t", "--latest").stderr.startswith("4 rows, of which 3 may be outdated; read 5 records\n")


def test_a_range_of_times_has_its_records_however_late_they_were_written(fake, run, monkeypatch):
    fake.add_topic("t").logs[0].append(build_batch([NewRecord(None, b"v", ms, ()) for ms in (1, 9, 4, 2, 9, 5, 3)]))
    search = ("consume", "t", "--grep", "v", "-f", "%T", "--from", "@3", "--until")
    assert run(*search, "@6").stdout == "453"
    assert (
        run(*search, "@6", "-n", "1").stderr
        == "1 match; read 1 record, skipped 3 records of other times, 2 offsets not read\n"
    )
    monkeypatch.setattr(time_range, "FURTHER_OFFSETS", 2)
    monkeypatch.setattr(time_range, "FURTHER_OFFSETS_MIN", 2)
    assert run(*search, "@6").stdout == "453"
    fake.add_topic("copy")
    assert "would send 3 records" in run("replay", "t", "--to", "copy", "--from", "@3", "--until", "@6").stdout


def test_an_end_below_the_first_offset_is_no_success(orders, run):
    orders.logs[0].start = 2
    result = run("consume", "orders", "--until", "1")
    assert (result.exit_code, "have been deleted from orders/0" in result.stderr) == (1, True)


@pytest.mark.parametrize(
    ("key", "note"), [('{"id": "order-19"}', "the JSON key of 1 record contains"), ("\0\0\0\0\1order-19", "registry")]
)
def test_an_exact_key_that_misses_a_structured_key_names_the_cause(fake, run, key, note):
    put(fake.add_topic("t"), 0, key, "v")
    assert note in run("consume", "t", *ALL, "--exact-key", "order-19").stderr


@pytest.mark.long
def test_only_a_condition_imports_its_parser():
    modules = "cli.records.run_consume, cli.records.consume, tools.console.app"
    program = f"import sys, {modules}; print('tools.search.where' in sys.modules)"
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "False\n"


#: Options, and what they mean for a record's key and its parsed value.
FILTERS = {
    ("--exact-key", "a"): lambda key, value: key == "a",
    ("--key", "a"): lambda key, value: "a" in (key or ""),
    ("--grep", "2"): lambda key, value: value.get("n") == 2,
    ("--field", "n"): lambda key, value: "n" in value,
    ("--where", "@.value.n != 1"): lambda key, value: value.get("n") != 1,
    ("--where", "@.value.n >= 2 || @.key == 'b'"): lambda key, value: value.get("n", 0) >= 2 or key == "b",
}
RECORDS = st.tuples(st.sampled_from([None, "a", "ab", "b"]), st.sampled_from([None, {}, {"n": 1}, {"n": 2}, {"n": 3}]))
BATCHES = st.tuples(
    st.sampled_from(["plain", "committed", "aborted", "compacted"]), st.lists(RECORDS, min_size=1, max_size=4)
)
PLACES = (("a", 0), ("a", 1), ("b", 0))


def write(log, batches):
    """Return (offset, key, value, kind) for each record that the log has."""
    written = []
    for producer_id, (kind, records) in enumerate(batches):
        if kind == "compacted":
            log.end += len(records)
        written += [(log.end + number, *each, kind) for number, each in enumerate(records)]
        new = [
            NewRecord(key and key.encode(), None if it is None else json.dumps(it).encode(), 1, ())
            for key, it in records
        ]
        if kind in ("plain", "compacted"):
            log.append(build_batch(new))
            continue
        log.aborted += [(producer_id, log.end)] * (kind == "aborted")
        log.append(build_batch(new, producer_id=producer_id, producer_epoch=0, base_sequence=0, transactional=True))
        marker = EndTxnMarker(ControlType.ABORT if kind == "aborted" else ControlType.COMMIT, 0)
        # The fake log checks the sequence of any batch with a producer.
        log.sequences[producer_id, 0] = -1
        log.append(build_end_txn_marker(marker, producer_id=producer_id, producer_epoch=0, timestamp=1))
    return written


@settings(max_examples=40, suppress_health_check=list(HealthCheck))
@given(
    st.tuples(*[st.lists(BATCHES, max_size=4)] * len(PLACES)),
    st.lists(st.sampled_from(list(FILTERS)), min_size=1, max_size=2),
    st.sampled_from(["--json", "--uncommitted", "--committed", "--latest"]),
    st.integers(1, 30),
    st.sampled_from([2, 5000]),
)
def test_a_search_finds_and_counts_what_a_plain_loop_does(fake, run, monkeypatch, logs, filters, mode, until, poll):
    monkeypatch.setattr(run_consume, "_RECORDS_MAX", poll)
    fake.topics.clear()
    topics, expected, read, offsets = {"a": fake.add_topic("a", 2), "b": fake.add_topic("b")}, [], 0, 0
    counts = Counter()
    for (name, number), batches in zip(PLACES, logs, strict=True):
        written = write(log := topics[name].logs[number], batches)
        visible = [each for each in written if each[0] < until and (mode == "--uncommitted" or each[3] != "aborted")]
        read, offsets = read + len(visible), offsets + min(until, log.end)
        if mode == "--latest":
            newest = {each[1]: each for each in visible}
            visible = [each for key, each in newest.items() if key is not None and each[2] is not None]
        for offset, key, value, _ in visible:
            if all(FILTERS[each](key, value or {}) for each in filters):
                expected.append((name, number, offset, key))
                counts[name] += 1
    options = ["a", "b", "--until", str(until), mode, "--json", *(word for each in filters for word in each)]
    options += ["-X", "fetch.max.wait.ms=5"]

    result = run("consume", *options)
    found = [
        tuple(map(json.loads(line).get, ("topic", "partition", "offset", "key"))) for line in result.stdout.splitlines()
    ]
    assert sorted(found) == sorted(expected)
    assert f"read {read} record" in result.stderr
    assert f"skipped {offsets - read} offset" in result.stderr if offsets > read else "skipped" not in result.stderr
    lines = map(json.loads, run("consume", *options, "--count-by", "@.topic").stdout.splitlines())
    assert {each["value"]: each["count"] for each in lines} == counts


@pytest.mark.parametrize("options", [("--until", "end"), ("--latest",), ("--count-by", "@.key")])
def test_only_a_new_csv_file_gets_the_byte_order_mark_that_excel_needs(fake, run, tmp_path, options):
    fake.add_topic("t")
    run("produce", "t", "--key", "Jürgen", given="a\n")
    piped = run("consume", "t", "--csv", *options).stdout_bytes
    for _ in range(2):
        with (tmp_path / "a.csv").open("a") as file, redirect_stdout(file):
            consume.main(["t", "--csv", *options], standalone_mode=False)
    assert (piped[:1], (tmp_path / "a.csv").read_bytes()) == (b'"', codecs.BOM_UTF8 + piped * 2)
