"""A right history of any shape is harmed in one known way, and the judge must give the verdict for that harm."""

import base64
import json
import random
import re
from datetime import UTC, datetime, timedelta
from itertools import product

import pytest

from client import ConsumerRecord, TimestampType
from client.schemas.records.as_json import json_encoder
from client.schemas.registry import SchemaText, SchemaVersion
from testkit.verdict.accounting import describe_inputs, judge_accepted, judge_every_input
from testkit.verdict.decoding import OutputDecoder
from testkit.verdict.fields import Output, fields_of
from testkit.verdict.findings import Undecided
from testkit.verdict.judge import compare
from testkit.verdict.reference import Reference, make_reference
from testkit.verdict.tracing import Tracer

SIZE = 30
IDS = {"small": lambda n: n + 1, "large": lambda n: 7_000_001 + n, "text": lambda n: f"order-{n + 1}"}
FORMATS = ("json", "renamed", "text", "key", "header", "avro")
SHAPES = ("copy", "two topics", "three lines", "filter")
LETTERS = ("verbatim", "nested", "string", "base64", "id")


def dump(content):
    return json.dumps(content).encode()


class Registry:
    """A schema registry with one Avro schema."""

    FIELDS = ({"name": name, "type": "string"} for name in ("id", "line", "total", "at"))
    TEXT = json.dumps({"type": "record", "name": "Bill", "fields": list(FIELDS)})

    def find(self, schema_id, subject):
        return SchemaVersion("Bill", 1, 1, SchemaText("AVRO", self.TEXT))

    def imports(self, schema, subject):
        return {}


ENCODE, DECODER = json_encoder(Registry(), 1), OutputDecoder(Registry())


class History:
    """The inputs of a program, and the outputs that it gives for each of them in a run."""

    def __init__(self, ids, style, shape):
        self.random = random.Random(f"{ids} {style} {shape}")
        self.style, self.shape = style, shape
        self.ids = [IDS[ids](n) for n in range(SIZE)]
        self.inputs = [Output("orders", None, dump({"id": each, "items": n % 5})) for n, each in enumerate(self.ids)]
        self.kept = [n for n in range(SIZE) if shape != "filter" or n % 3]
        self.has_clock = self.random.random() < 0.5

    def outputs(self, n, total=None):
        topics = ("bills", "mails") if self.shape == "two topics" else ("bills",)
        lines = "abc" if self.shape == "three lines" else "a"
        return [self.output(topic, self.ids[n], line, total or 500 + n % 4) for topic in topics for line in lines]

    def output(self, topic, order, line, total):
        rest = {"line": line, "total": total, "at": self.random.randrange(10**9, 10**10) if self.has_clock else 0}
        match self.style:
            case "json" | "renamed":
                return Output(topic, None, dump({"id" if self.style == "json" else "order": order} | rest))
            case "text":
                return Output(topic, None, " ".join(map(str, ("bill", order, *rest.values()))).encode())
            case "key":
                return Output(topic, str(order).encode(), dump(rest))
            case "header":
                rest["at"] = self.random.randrange(10**9, 10**10)
                return Output(topic, None, dump(rest), (("id", str(order).encode()),))
        value = ENCODE(dump({name: str(each) for name, each in ({"id": order} | rest).items()}))
        return DECODER.decode([ConsumerRecord(topic, 0, 0, 0, TimestampType.CREATE_TIME, None, value, (), 0)])[0]

    def run(self, without=()):
        records = [each for n in self.kept if n not in without for each in self.outputs(n)]
        self.random.shuffle(records)
        return records

    def letter(self, n, style):
        value = self.inputs[n].value
        content = {
            "nested": {"order": json.loads(value)},
            "string": {"payload": value.decode()},
            "base64": {"payload": base64.b64encode(value).decode()},
            "id": {"id": self.ids[n]},
        }
        return Output("failed", None, value if style == "verbatim" else dump(content[style] | {"attempt": 3}))

    def reference(self, id_fields=(), **dead_letters):
        first = self.run()
        tracer = Tracer(self.inputs, first, id_fields, dead_letters)
        return make_reference(first, self.run(), SIZE, id_fields, tracer=tracer)

    def victims(self):
        return self.random.sample(self.kept, self.random.randint(1, 6))


@pytest.fixture(params=product(IDS, FORMATS, SHAPES), ids=" ".join)
def history(request):
    return History(*request.param)


@pytest.mark.long
def test_each_harm_gets_its_verdict(history):
    reference = history.reference()

    def verdict(found):
        return compare(reference, found).verdict

    victims = history.victims()
    rest = history.run(without=victims)
    other = next(n for n in history.kept if n not in victims)
    assert verdict(history.run()) == "right"
    assert verdict(history.run() + history.outputs(other)) == "doubled"
    assert verdict(rest) == "lost"
    assert verdict(history.run()[1:]) == "lost"
    assert verdict(rest + history.outputs(other) * 9) == "lost"
    for style in LETTERS:
        letters = [history.letter(n, style) for n in victims]
        # The first victim has failed after a part of its outputs.
        assert verdict(rest + history.outputs(victims[0])[1:] + letters) == "right", style
        assert verdict(rest + letters[1:] + [history.letter(other, style)]) in ("lost", "undecided"), style
        assert compare(reference, rest + letters, read_topics={"failed"}).verdict == "undecided", style
    # With the place of the id, no chance likeness is left.
    letters = [history.letter(n, "id") for n in (other, *victims[1:])]
    assert compare(history.reference(failed="id"), rest + letters).verdict == "lost"
    alerts = [Output("alerts", None, dump({"event": "restart", "attempt": n + 1})) for n in victims]
    assert verdict(rest + alerts) == "undecided"
    changed = [each for n in victims for each in history.outputs(n, total=999)]
    assert verdict(rest + changed) == "undecided"
    assert verdict(history.run() + changed) == "undecided"
    if name := {"json": "id", "avro": "id", "renamed": "order", "text": "@2", "key": "@key"}.get(history.style):
        by_id = history.reference([name])
        assert [compare(by_id, each).verdict for each in (history.run(), rest + changed)] == ["right", "undecided"]


@pytest.mark.long
def test_each_input_is_accounted_for(history):
    lost, failed = history.random.sample(history.kept, 2)
    found = [*history.run(without=(lost, failed)), history.letter(failed, "string")]
    reference = history.reference()
    filtered = f"{SIZE - len(history.kept)} filtered, " if history.shape == "filter" else ""
    assert describe_inputs(reference.tracer, reference.records, found) == (
        f"{len(history.kept) - 2} written, 1 dead-lettered, {filtered}1 missing: {history.ids[lost]}"
    )
    # A loss without any fault.
    run = history.run(without=[lost])
    finding = judge_every_input(Tracer(history.inputs, run), run)
    absent = [each for n, each in enumerate(history.inputs) if n == lost or n not in history.kept]
    assert (finding.verdict, finding.records) == ("lost", absent)
    assert judge_every_input(reference.tracer, reference.records).verdict == ("lost" if filtered else "right")


@pytest.mark.parametrize(("style", "shape"), list(product(FORMATS, SHAPES[:3])))
def test_a_service_answers_for_the_ids_that_it_has_accepted(style, shape):
    history = History("large", style, shape)
    ids = [Output("--drive", None, b"%d" % each) for each in history.ids]
    first = history.run()
    reference = Reference(first, {}, SIZE, tracer=Tracer(ids, first))
    # The calls for the first five ids have failed, and two of those ids were written nevertheless.
    accepted, found = ids[5:], history.run(without=range(3))
    assert judge_accepted(reference, accepted, found).verdict == "right"
    assert judge_accepted(reference, accepted, found + history.outputs(9)).verdict == "doubled"
    incomplete = history.run(without=[9]) + history.outputs(9)[1:]
    assert judge_accepted(reference, accepted, incomplete)[::2] == ("lost", [ids[9]])


def test_the_advice_for_a_dead_letter_with_an_unknown_name_decides():
    history = History("small", "json", "copy")
    found = [*history.run(without=[7]), Output("failed", None, dump({"error": "cannot bill order 8"}))]
    topic, path = re.search(r"--dead-letter (\w+)=(\w+)", compare(history.reference(), found).reason).groups()
    assert compare(history.reference(**{topic: path}), found).verdict == "right"


def test_a_dead_letter_may_join_those_that_bad_input_always_gets():
    history = History("small", "json", "filter")
    usual = [history.letter(n, "nested") for n in range(0, SIZE, 3)]
    first, second = history.run() + usual, history.run() + usual
    reference = make_reference(first, second, SIZE, tracer=Tracer(history.inputs, first))
    assert compare(reference, [*history.run(without=[1]), *usual, history.letter(1, "nested")]).verdict == "right"
    assert compare(reference, [*history.run(without=[1]), *usual]).verdict == "lost"


def test_a_second_mail_is_no_dead_letter_for_a_lost_bill():
    history = History("text", "json", "two topics")
    found = [*history.run(without=[4]), history.outputs(4)[1], history.outputs(4, total=999)[1]]
    assert compare(history.reference(), found).verdict == "lost"


def test_outputs_without_the_ids_of_their_inputs_accuse_nobody():
    history = History("small", "json", "copy")
    run = [Output("bills", None, dump({"hash": f"x{n * 7919}x", "quantity": n % 5 + 1})) for n in range(SIZE)]
    tracer = Tracer(history.inputs, run)
    assert judge_every_input(tracer, run).verdict == "undecided"
    found = run[2:] + [history.letter(n, "verbatim") for n in (0, 1)]
    assert compare(make_reference(run, run, SIZE, tracer=tracer), found).verdict == "undecided"


def test_one_output_may_list_many_inputs():
    history = History("small", "json", "copy")
    run = [Output("bills", None, dump({"orders": history.ids[at : at + 10]})) for at in range(0, SIZE, 10)]
    assert judge_every_input(Tracer(history.inputs, run), run).verdict == "right"
    assert judge_every_input(Tracer(history.inputs, run[1:]), run[1:])[::2] == ("lost", history.inputs[:10])


@pytest.mark.parametrize(("change", "verdict"), [(-1, "lost"), (0, "right"), (1, "doubled")])
def test_totals_beside_a_clock_are_named(change, verdict):
    first, second, third = (
        [Output("sums", b"%d" % key, dump({"sum": 50 + key + (at == 3) * change, "at": at})) for key in range(3)]
        for at in (1, 2, 3)
    )
    with pytest.raises(Undecided, match="if at is no total, name the totals with --id-field"):
        make_reference(first, second, 50, totals=True)
    reference = make_reference(first, second, 50, ["sum"], totals=True)
    assert compare(reference, third).verdict == verdict
    # A copy of a total in another topic does not make up for a low one.
    assert compare(reference, [*first[1:], first[0]._replace(topic="alerts")]).verdict == "undecided"


@pytest.mark.parametrize(
    "layout",
    ["%Y-%m-%dT%H:%M:%S.%f+00:00", "%Y-%m-%d %H:%M:%S,%f", "[%H:%M:%S]", '"%Y/%m/%d %H:%M:%S"', "%H:%M:%S.%fZ"],
)
def test_a_clock_in_text_is_left_out_as_a_whole(layout):
    def run(seconds, due=0, ids=range(SIZE)):
        now, deadline = (datetime(2020, 12, 31, 23, 58, tzinfo=UTC) + timedelta(seconds=n) for n in (seconds, due))
        return [Output("bills", None, f"{now:{layout}} billed order-{n} due {deadline:{layout}}".encode()) for n in ids]

    reference = make_reference(run(1), run(9), SIZE)
    assert compare(reference, run(200)).verdict == "right"
    name = next(name for name, word in fields_of(run(1)[0]).items() if word == b"order-0")
    assert compare(make_reference(run(1), run(9), SIZE, [name]), run(200)).verdict == "right"
    assert compare(reference, run(200, ids=[*range(1, SIZE), 1])).verdict == "lost"
    # A time in which the two runs agree still counts.
    assert compare(reference, run(200, due=60)).verdict == "undecided"


@pytest.mark.parametrize("style", LETTERS)
def test_the_only_dead_letter_is_no_record_of_a_timer(style):
    history = History("small", "json", "copy")
    first, second = ([*history.run(without=[7]), history.letter(7, style)] for _ in range(2))
    reference = make_reference(first, second, SIZE, tracer=Tracer(history.inputs, first, (), {"failed": ""}))
    assert compare(reference, first[:-1]).verdict == "lost"
    assert compare(reference, [*first, first[-1]]).verdict == "doubled"
