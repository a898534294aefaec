"""Verdicts follow from the records alone, and doubt gives undecided."""

import json
from dataclasses import replace
from xml.etree import ElementTree

import pytest

from testkit.verdict.judge import (
    Finding,
    Output,
    Undecided,
    Verdict,
    compare,
    conclude,
    is_beyond_repair,
    make_reference,
)
from testkit.verdict.reference import without_changing_fields
from testkit.verdict.report import Result, exit_code, junit
from testkit.verdict.tracing import Tracer

ALL = range(10)


def bills(ids, topic="bills", **fields):
    return [Output(topic, None, json.dumps({"id": each, **fields}).encode()) for each in ids]


@pytest.mark.parametrize(
    ("ids", "verdict"), [(ALL[::-1], "right"), (ALL[1:], "lost"), ([], "lost"), ([*ALL, 3], "doubled")]
)
def test_order_and_clocks_do_not_count(ids, verdict):
    reference = make_reference(bills(ALL, at=1), bills(ALL, at=2), 10)
    assert compare(reference, bills(ids, at=3)).verdict == verdict


def test_a_field_in_which_both_runs_agree_counts_until_the_user_says_otherwise():
    runs, found = (bills(ALL, day=1), bills(ALL, day=1), 10), bills(ALL, day=2)
    verdict, reason, _ = compare(make_reference(*runs), found)
    assert verdict == "undecided"
    assert reason.endswith("pass --id-field id --id-field day; if it is harmless, --ignore-field day")
    assert compare(make_reference(*runs, ["id", "day"]), found).verdict == "lost"
    assert compare(make_reference(*runs, ignored_fields=["day"]), found).verdict == "right"
    assert compare(make_reference(*runs), found[1:]).verdict == "lost"


def test_a_wrong_total_beside_a_named_id_is_no_pass():
    def run(total, at):
        return bills(ALL, sum={"total": total}, at=at)

    runs, found = (run(5, 1), run(5, 2), 10, ["id"]), run(5, 3)[:7] + run(4, 3)[7:]
    reference = make_reference(*runs)
    assert compare(reference, run(5, 3)).verdict == "right"
    assert compare(reference, found) == (
        "undecided",
        "3 records in bills with another sum.total than without faults -> if that is wrong, add --id-field sum.total; "
        "if it is harmless, --ignore-field sum.total",
        found[7:],
    )
    assert compare(reference, found[1:]).verdict == "lost"
    assert compare(reference, run(5, 3) + found).verdict == "undecided"
    assert compare(reference, run(5, 3) + found, exactly_once=True).verdict == "doubled"
    assert compare(make_reference(*runs[:3], ["id", "sum.total"]), found).verdict == "lost"
    assert compare(make_reference(*runs, ignored_fields=["sum"]), found).verdict == "right"


@pytest.mark.parametrize(
    ("right", "wrong"), [([b"1", b"2"], [b"1", b"1"]), ([b"\0:"], [b"\0;"]), ([b'{"a": 1}'], [b'{"a": 1, "b": 2}'])]
)
def test_any_changed_value_beside_a_named_key_is_no_pass(right, wrong):
    run, found = ([Output("t", b"k", each) for each in values] for values in (right, wrong))
    assert compare(make_reference(run, run, 2, ["@key"]), found).verdict == "undecided"


def test_a_wrong_total_beside_a_named_total_is_no_pass():
    first, second, found = (bills([7], total=total, at=at) for at, total in enumerate((50, 50, 49)))
    verdict, reason, _ = compare(make_reference(first, second, 9, ["id"], totals=True), found)
    assert (verdict, reason.rpartition(", ")[2]) == ("undecided", "--ignore-field total")
    for options, verdict in (({"ignored_fields": ["at"]}, "lost"), ({"ignored_fields": ["at", "total"]}, "right")):
        assert compare(make_reference(first, second, 9, totals=True, **options), found).verdict == verdict


@pytest.mark.parametrize("id_fields", [[], ["id"]])
def test_a_field_that_also_changes_without_faults_is_left_out(id_fields):
    first, later = (bills(ALL, minute=minute, total=5) for minute in (1, 2))
    reference = make_reference(first, first, 10, id_fields)
    assert compare(reference, later).verdict == "undecided"
    reference = without_changing_fields(reference, later)
    assert reference.uncompared_fields("bills") == ["minute"]
    assert compare(reference, bills(ALL, minute=3, total=5)).verdict == "right"
    assert compare(reference, bills(ALL, minute=3, total=4)).verdict == "undecided"


@pytest.mark.parametrize(
    ("id_fields", "later"),
    [([], bills(ALL[1:], day=2)), ([], bills(range(10, 20), day=1)), (["id", "day"], bills(ALL, day=2))],
)
def test_a_later_run_takes_away_no_field_that_identifies_records(id_fields, later):
    reference = make_reference(bills(ALL, day=1), bills(ALL, day=1), 10, id_fields)
    assert without_changing_fields(reference, later) == reference


@pytest.mark.parametrize("totals", [False, True])
def test_an_ignored_field_must_exist(totals):
    with pytest.raises(Undecided, match="field dya -> check --ignore-field"):
        make_reference(bills(ALL, day=1), bills(ALL, day=1), 10, totals=totals, ignored_fields=["dya"])


def test_a_doubled_record_hides_no_lost_one():
    finding = compare(make_reference(bills(ALL), bills(ALL), 10), bills([*ALL[1:], 3]))
    assert (finding.verdict, finding.records) == ("lost", bills([0]))


def test_text_is_compared_by_its_words():
    first, second, third = ([Output("t", None, b"%d|%d" % (n, at)) for n in ALL] for at in (1, 2, 3))
    assert compare(make_reference(first, second, 10), third).verdict == "right"


@pytest.mark.parametrize(("letters", "verdict"), [([0, 1], "right"), ([0], "lost"), ([77, 78], "undecided")])
def test_a_dead_letter_is_no_loss(letters, verdict):
    found = bills(ALL[2:]) + bills(letters, "dead", error="refused")
    assert compare(make_reference(bills(ALL), bills(ALL), 10), found).verdict == verdict


def test_a_counter_that_restarts_with_the_program_is_no_loss():
    def numbered(ids):
        return [bills([each], number=number)[0] for number, each in enumerate(ids)]

    runs, found = (numbered(ALL), numbered(ALL), 10), numbered(ALL[:4]) + numbered(ALL[4:])
    assert compare(make_reference(*runs), found).verdict == "undecided"
    assert compare(make_reference(*runs, ignored_fields=["number"]), found).verdict == "right"


def test_a_program_that_drops_its_last_buffer_can_fail_but_not_pass():
    reference = make_reference(bills(ALL[1:]), bills(ALL[:-1]), 10)
    assert reference.is_partial
    assert [compare(reference, bills(ids)).verdict for ids in (ALL[4:], [0, *ALL[2:]])] == ["lost", "undecided"]
    assert exit_code([Result("reference", Finding(Verdict.UNDECIDED)), Result("s", Finding(Verdict.RIGHT))]) == 13


def test_a_filter_that_depends_on_the_order_is_not_accused_of_what_it_drops_without_faults():
    reference = make_reference(bills(ALL[1:]), bills(ALL[:-1]), 10)
    assert compare(reference, bills(ALL[3:-1])).verdict == "undecided"


@pytest.mark.parametrize(
    ("inputs", "reread", "new", "is_lost"),
    [(10, 2, 0, True), (10, 3, 0, False), (10, 5, 5, True), (10, 5, 2, False), (5, 1, 0, False), (5, 0, 0, True)],
)
def test_input_that_each_start_reads_again_excuses_only_as_many_records(inputs, reread, new, is_lost):
    reference = make_reference(bills(ALL), bills(ALL), inputs)
    assert is_beyond_repair(reference, bills(ALL[3:]), reread, new) == is_lost


@pytest.mark.parametrize("ticks", [0, 1, 3])
def test_records_of_a_timer_accuse_nobody(ticks):
    run = bills(ALL) + bills(["alive"] * 2, "status")
    assert compare(make_reference(run, run, 10), bills(ALL) + bills(["alive"] * ticks, "status")).verdict == "undecided"


def test_other_batches_are_no_loss():
    batches = bills(["0-4", "5-9"])
    assert compare(make_reference(batches, batches, 10), bills(["0-9"])).verdict == "undecided"


@pytest.mark.parametrize(
    ("second", "id_fields", "advice"),
    [([], [], "--reset"), (range(10, 20), [], "--id-field"), (ALL, ["di"], "field di")],
)
def test_runs_that_cannot_be_compared_give_no_reference(second, id_fields, advice):
    with pytest.raises(Undecided, match=advice):
        make_reference(bills(ALL), bills(second), 10, id_fields)


@pytest.mark.parametrize(
    "encode",
    [
        lambda n: n.to_bytes(8),
        lambda n: b"%d" % n,
        *(form.__mod__ for form in (b'{"sum": %d}', b'"%d"', b'{"id": 3, "sum": "%d"}', b'{"id": 3, "sum": "%d.50"}')),
    ],
)
@pytest.mark.parametrize(("last", "verdict"), [(49, "lost"), (50, "right"), (51, "doubled")])
def test_only_the_last_total_counts(encode, last, verdict):
    first, second, third = ([Output("t", b"k", encode(n)) for n in run] for run in ([50], [2, 50], [7, last]))
    assert compare(make_reference(first, second, 50, totals=True), third).verdict == verdict


@pytest.mark.parametrize(
    "changed", [{"sum": "49 EUR"}, {"sum": None}, {"sum": ["50 EUR"]}, {"sum": "50 EUR", "b": ""}, {}]
)
@pytest.mark.parametrize("id_fields", [[], ["id"]])
def test_no_field_beside_a_total_is_left_out_silently(changed, id_fields):
    first, second = (bills([7], sum="50 EUR", at=at) for at in ("noon", "night"))
    reference = make_reference(first, second, 9, id_fields, totals=True)
    assert reference.left_out == ("at",)
    assert compare(reference, bills([7], sum="50 EUR", at="dawn")).verdict == "right"
    assert compare(reference, bills([7], **changed)).verdict == "undecided"
    assert compare(reference, bills([8], **changed)).verdict == "doubled"
    ignoring = make_reference(first, second, 9, id_fields, totals=True, ignored_fields=["sum"])
    assert (ignoring.left_out, compare(ignoring, bills([7], sum="49 EUR")).verdict) == (("at", "sum"), "right")


def test_a_superseded_row_shows_a_loss_and_only_its_own_dead_letter_excuses_it():
    ids = [f"order-{n}" for n in ALL]
    old, new = (bills(ids, "--check", status=each) for each in ("paid", "shipped"))
    reference = replace(make_reference(new, new, 20), superseded=old)
    assert compare(reference, old[:1] + new[1:])[::2] == ("lost", new[:1])
    assert compare(reference, old[:1] + new[1:] + bills(ids[:1], "failed")).verdict == "right"
    assert compare(reference, old[:2] + new[2:] + bills(ids[:1], "failed")).verdict == "lost"
    assert compare(reference, old[:2] + new[1:] + bills(ids[:1], "failed")).verdict == "undecided"


def test_a_lost_debit_is_not_taken_for_a_doubled_record():
    first, second, found = ([Output("t", b"k", b"%d" % n) for n in run] for run in ([9, 5], [8, 5], [7, 6]))
    reference = make_reference(first, second, 5, totals=True)
    assert compare(reference, found).verdict == "undecided"
    assert compare(reference, found, exactly_once=True).verdict == "doubled"
    assert compare(reference, [found[0], first[1]]).verdict == "right"


def test_a_key_and_a_header_that_are_not_compared_are_named():
    first, second = ([Output("t", key, b"%d" % n, (("sum", b"1"),)) for n in ALL] for key in (b"a", b"b"))
    assert make_reference(first, second, 10).uncompared_fields("t") == ["@header.sum", "@key"]


def test_input_that_is_left_is_no_loss_and_a_fault_that_did_not_fire_is_no_pass():
    assert conclude(Finding(Verdict.LOST), unfinished="input is left").verdict == "undecided"
    for verdict in (Verdict.RIGHT, Verdict.DOUBLED):
        assert conclude(Finding(verdict), unfired="no write").verdict == "undecided"


def test_exit_codes_and_junit_agree():
    skipped, allowed, undecided = (Result("s", Finding(Verdict(each))) for each in ("skipped", "doubled", "undecided"))
    doubled, lost = (
        Result("s", Finding(Verdict(each), "", [Output("t", b"\xff", b"\0<")]), True) for each in ("doubled", "lost")
    )
    results = [skipped, allowed, undecided, doubled, lost]
    assert [exit_code(results[:end]) for end in range(1, 6)] == [13, 0, 13, 12, 11]
    suite = ElementTree.fromstring(junit(results))[0]
    assert [suite.get(name) for name in ("tests", "failures", "errors", "skipped")] == ["5", "2", "1", "1"]


@pytest.mark.parametrize(("path", "value", "replaced"), [("order", 50, 50), ("cents", 50, 5), ("cents", 500, 50)])
def test_a_dead_letter_replaces_no_input_that_has_its_id_in_another_field(path, value, replaced):
    inputs = [Output("orders", None, b'{"id": %d, "cents": %d}' % (n, 10 * n)) for n in range(1, 61)]

    def run(*without):
        return [Output("bills", None, b'{"id": %d}' % n) for n in range(1, 61) if n not in without]

    reference = make_reference(run(), run(), 60, tracer=Tracer(inputs, run(), (), {"failed": path}))
    letter = Output("failed", None, json.dumps({path: value}).encode())
    assert compare(reference, [*run(replaced), letter]).verdict == "right"
    assert compare(reference, [*run(5, 50), letter]).verdict == "lost"


@pytest.mark.parametrize("total", [b"5", b"-5"])
def test_a_missing_total_is_lost_whatever_its_sign(total):
    kept, missing = Output("sums", b"a", b"1"), Output("sums", b"b", total)
    reference = make_reference([kept, missing], [kept, missing], 2, totals=True)
    assert compare(reference, [kept]).verdict is Verdict.LOST


@pytest.mark.parametrize("path", ["", "id"])
@pytest.mark.parametrize("second_topic", ["bills", "credits"])
def test_a_dead_letter_replaces_no_input_of_another_topic_with_the_same_id(path, second_topic):
    orders, refunds = bills(ALL, "orders", kind="order"), bills(ALL, "refunds", kind="refund")
    first, second = bills(ALL, sign="+"), bills(ALL, second_topic, sign="-")
    run, rest = first + second, first[1:] + second[1:]
    reference = make_reference(run, run, 20, tracer=Tracer(orders + refunds, run, (), {"failed": path}))
    letters = [each[0]._replace(topic="failed") for each in (orders, refunds)]
    for others in (letters[:1], letters[:1] * 2, [first[0], letters[0]], bills([0], "failed")):
        verdict, reason, _ = compare(reference, rest + others)
        assert verdict == "undecided"
        assert reason.endswith("give each input topic ids of its own")
    assert compare(reference, rest + letters).verdict == "right"


def test_one_dead_letter_replaces_the_only_output_of_a_join():
    tracer = Tracer(bills(ALL, "orders") + bills(ALL, "payments"), bills(ALL))
    reference = make_reference(bills(ALL), bills(ALL), 20, tracer=tracer)
    assert compare(reference, bills(ALL[1:]) + bills([0], "failed", error="refused")).verdict == "right"


@pytest.mark.parametrize(
    ("usual", "changed"),
    [
        (b'{"id": %d, "at": %d}', b'{"id": %d, "at": %d, "error": "no price"}'),
        (b'{"id": %d, "at": %d, "lines": [1]}', b'{"id": %d, "at": %d, "lines": [1, 1]}'),
        (b"bill %d at %d", b"bill %d at %d failed"),
    ],
)
def test_a_new_field_beside_a_clock_is_no_pass(usual, changed):
    first, second, later = (
        [Output("bills", None, form % (n, at)) for n in ALL] for at, form in enumerate((usual, usual, changed))
    )
    reference, found = make_reference(first, second, 10), later[:1] + second[1:]
    verdict, reason, records = compare(reference, found)
    assert (verdict, records) == ("undecided", later[:1])
    assert compare(make_reference(first, second, 10, ignored_fields=reason.split()[-1:]), found).verdict == "right"
    assert compare(without_changing_fields(reference, later), found).verdict == "right"


@pytest.mark.parametrize("amounts", [(10, 20, 30), (20, 30, 10), (30, 20, 10)])
def test_an_average_that_a_repeat_has_lowered_is_no_loss(amounts):
    def run(*values):
        totals = ({"count": n, "sum": sum(values[:n]), "mean": sum(values[:n]) / n} for n in range(1, len(values) + 1))
        return [Output("totals", b"k", json.dumps(each).encode()) for each in totals]

    runs, repeated = (run(*amounts), run(*amounts), 3), run(*amounts, 10)
    reference = make_reference(*runs, totals=True)
    verdict, reason, _ = compare(reference, repeated)
    assert (verdict, reason.rpartition(", ")[2]) == ("undecided", "pass --ignore-field mean")
    assert compare(make_reference(*runs, totals=True, ignored_fields=["mean"]), repeated).verdict == "doubled"
    assert [compare(reference, run(20, kept)).verdict for kept in (10, 30)] == ["lost", "lost"]
