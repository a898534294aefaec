"""A service that only produces gets no pass for a loss in its second topic."""

from types import SimpleNamespace

import pytest

from testkit.verdict.accounting import judge_accepted, topics_in_place_of_outputs
from testkit.verdict.coverage import untested
from testkit.verdict.fields import Output
from testkit.verdict.findings import Finding, Verdict
from testkit.verdict.reference import Reference
from testkit.verdict.report import Result
from testkit.verdict.tracing import Tracer

IDS = range(7_000_001, 7_000_021)
MAILS = {
    "for each id": lambda n: [b'{"id": %d}' % n],
    "for most ids": lambda n: [b'{"id": %d}' % n] * (n % 10 > 0),
    "twice for some ids": lambda n: [b'{"id": %d}' % n] * (1 + n % 2),
    "without the id": lambda n: [b'{"text": "thanks"}'],
}


def accepted(ids):
    return [Output("--drive", None, b"%d" % n) for n in ids]


def run(ids, mails):
    orders = [Output("orders", None, b'{"id": %d}' % n) for n in ids]
    return orders + [Output("mails", None, each) for n in ids for each in MAILS[mails](n)]


def reference_of(mails):
    first = run(IDS, mails)
    return Reference(first, {}, len(IDS), tracer=Tracer(accepted(IDS), first))


@pytest.mark.parametrize("mails", MAILS)
def test_a_missing_record_of_the_second_topic_gives_no_pass(mails):
    # The first calls have failed, and the reference lacks the last id.
    ids = [*IDS[5:], 8_000_001]
    reference, found = reference_of(mails), run(ids, mails)
    assert judge_accepted(reference, accepted(ids), found).verdict == "right"
    found.remove(run([IDS[6]], mails)[-1])
    verdict = "lost" if mails == "for each id" else "undecided"
    assert judge_accepted(reference, accepted(ids), found).verdict == verdict
    assert judge_accepted(reference, accepted(ids), found + found[:1]).verdict == verdict


def test_an_id_with_a_dead_letter_needs_no_record_in_the_second_topic():
    found = [*run(IDS[1:], "without the id"), Output("failed", None, b'{"id": %d}' % IDS[0])]
    assert judge_accepted(reference_of("without the id"), accepted(IDS), found).verdict == "right"


@pytest.mark.parametrize("mails", MAILS)
def test_a_topic_in_which_a_loss_can_hide_is_named(mails):
    plan = SimpleNamespace(sinks=[1], exactly_once=True, drive="curl", outputs=(), dead_letters={})
    lines = untested(plan, reference_of(mails), [Result("a", Finding(Verdict.RIGHT))], ["a"], ["orders", "mails"])
    assert ["mails" in each for each in lines] == ([False] if mails == "for each id" else [True, False])


@pytest.mark.parametrize(("billed", "verdict"), [(range(12), "right"), (range(1, 12), "lost")])
@pytest.mark.parametrize("has_rows", [False, True])
def test_the_topics_are_judged_without_the_lines_of_a_check_that_judges_by_itself(has_rows, billed, verdict):
    def records(topic, numbers):
        return [Output(topic, None, b"%d" % (7_000_001 + n)) for n in numbers]

    ids, outputs = records("--drive", range(12)), records("bills", range(12)) + records("--check", range(12 * has_rows))
    reference = Reference(outputs, {}, 12, tracer=Tracer(ids, outputs))
    assert judge_accepted(reference, ids, records("bills", billed), only_topics=True).verdict == verdict


@pytest.mark.parametrize(("first_billed", "topics"), [(0, set()), (1, {"logs"})])
def test_a_log_is_named_only_if_it_stands_for_a_missing_output(first_billed, topics):
    ids = [Output("--drive", None, b"%d" % (7_000_001 + n)) for n in range(12)]
    bills = [each._replace(topic="bills") for each in ids]
    reference = Reference(bills, {}, 12, tracer=Tracer(ids, bills))
    outputs = [*bills[first_billed:], Output("logs", None, b"error at 7000001")]
    assert topics_in_place_of_outputs(reference, ids, outputs) == topics
