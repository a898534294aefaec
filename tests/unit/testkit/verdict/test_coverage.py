"""Every summary says what was not tested."""

from types import SimpleNamespace

from testkit.verdict.coverage import untested, untested_at_sinks
from testkit.verdict.fields import Output
from testkit.verdict.findings import Finding, Verdict
from testkit.verdict.reference import make_reference
from testkit.verdict.report import Result
from testkit.verdict.tracing import Tracer
from tests.unit.testkit.verdict.sinks import POST, TEXT, TLS, sinks_for


def lines(hit_topics=("bills",), **options):
    inputs = [Output("orders", None, b'{"id": %d}' % n) for n in range(12)]
    first, second = ([Output("bills", None, b'{"id": %d, "at": %d}' % (n, at)) for n in range(9)] for at in (50, 60))
    reference = make_reference(first, second, 12, tracer=Tracer(inputs, first))
    options = {"outputs": ("bills",), "dead_letters": {}} | options
    plan = SimpleNamespace(**dict.fromkeys(("sinks", "check", "exactly_once", "drive", "every_input")) | options)
    results = [Result("a", Finding(Verdict.RIGHT)), Result("b", Finding(Verdict.SKIPPED))]
    return untested(plan, reference, results, ["a", "b", "c"], hit_topics)


def test_each_gap_is_named_with_the_option_that_closes_it():
    assert [each.rpartition(" -> ")[2] for each in lines()] == [
        "the scenarios b, c",
        "pass --sink",
        "pass --exactly-once",
        "pass --every-input",
        "the field at of bills",
    ]
    assert lines(sinks=[1], exactly_once=True, every_input=True) == ["the scenarios b, c", "the field at of bills"]


def test_the_faults_that_a_sink_cannot_get_are_named():
    plan = SimpleNamespace(sinks=[SimpleNamespace(variable=each) for each in "ABCD"], check="rows")
    assert [each.partition(",")[0] for each in untested_at_sinks(plan, sinks_for([POST, TEXT, TLS]))] == [
        "error responses from B",
        "whether a fault at C has hit a write",
        "error responses from C",
        "any fault at D",
    ]


def test_an_output_that_no_fault_has_hit_is_named():
    topics = {"outputs": ("bills", "mails"), "dead_letters": {"failed": ""}}
    assert lines((), **topics)[1] == "any write to failed, mails under a fault -> add an input that goes there"
    assert lines(("bills", "mails", "failed"), **topics) == lines()
