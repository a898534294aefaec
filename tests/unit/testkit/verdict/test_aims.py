"""Faults hit each destination alone, so that a checked write hides no unchecked one."""

import asyncio
from unittest.mock import AsyncMock, MagicMock

import pytest

from testkit.proxy.rules import Faults
from testkit.verdict import scenarios
from testkit.verdict.fields import Output
from testkit.verdict.reference import Reference
from testkit.verdict.scenarios import SCENARIOS, aims_of, missing_proof
from testkit.verdict.tracing import Tracer
from testkit.verdict.trial import Aim, Profile, Trial
from tests.unit.testkit.verdict.sinks import GET, POST, TEXT, TLS, sinks_for


def aims(name, routes, dead_letters="", *requests):
    """Each word in `routes` is an input, and each of its letters an output in the topic of that name."""
    inputs = [Output("in", None, b"order-%d" % n) for n, _ in enumerate(routes.split())]
    outputs = [each._replace(topic=t) for each, topics in zip(inputs, routes.split(), strict=True) for t in topics]
    outputs = [each for each in outputs if each.topic != "-"]
    profile = Profile(outputs={each.topic for each in outputs}, sinks=sinks_for(requests))
    plan = MagicMock(dead_letters=dict.fromkeys(dead_letters, ""), drive=None)
    reference = Reference(outputs, {}, len(inputs), tracer=Tracer(inputs, outputs, (), plan.dead_letters))
    return aims_of(SCENARIOS[name], profile, plan, reference)


def places(*arguments):
    return [each.place for each in aims(*arguments)]


@pytest.mark.parametrize(
    ("routes", "dead_letters", "expected"),
    [
        ("a a", "", [""]),
        ("a a d", "d", ["", "only in d", "only in a"]),
        ("a a", "d", ["", "also in d"]),
        ("a a b c d e", "", ["", "only in b", "only in c", "only in d", "only in e"]),
    ],
)
def test_topics_fail_together_and_alone(routes, dead_letters, expected):
    assert places("writes-refused", routes, dead_letters) == expected
    assert places("writes-held", routes, dead_letters) == [""]


@pytest.mark.parametrize("name", ["writes-refused", "one-write-held"])
def test_dead_letters_fail_together_with_the_sink(name):
    assert places(name, "", "d", TEXT) == ["at A", "at A, also in d"]
    assert places(name, "", "d", POST)[-1] == "at A, with error responses, also in d"


@pytest.mark.parametrize("name", ["writes-held", "one-write-held", "writes-refused", "ack-lost"])
def test_each_sink_fails_alone(name):
    with_errors = ["at B, with error responses"] if name == "writes-refused" else []
    assert sorted(places(name, "a a", "", TEXT, POST)) == ["", "at A", "at B", *with_errors]


@pytest.mark.parametrize(
    ("requests", "is_proven"),
    [([POST], True), ([TEXT], True), ([GET, POST], True), ([GET], False), ([TLS], False), ([TLS, POST], False)],
)
def test_a_fault_at_a_sink_counts_only_if_it_can_be_seen_to_hit_the_work(requests, is_proven):
    assert bool(missing_proof(Aim(("A",)), Profile(sinks=sinks_for(requests)))) != is_proven


@pytest.mark.parametrize(
    ("routes", "expected"),
    [
        ("a a a", {}),
        ("- - a", {"a": (2,)}),
        ("a a d a d", {"d": (2,), "a": (0,)}),
        ("a ab ab a ab ab ab", {"b": (1, 2, 4, 5), "a": (0,)}),
    ],
)
def test_a_topic_is_held_at_inputs_that_go_there(routes, expected):
    assert {each.lone_topic: each.inputs for each in aims("one-write-held", routes, "d") if each.lone_topic} == expected


class Model(Trial):
    """A program that works while it is fed, on one connection. It awaits only the writes to some topics."""

    is_running = True

    def __init__(self, routes, awaited):
        stage = MagicMock(records=routes.split(), plan=MagicMock(timeout_ms=1, hold_ms=1))
        stage.proxy.faults, stage.sink_relay.faults = Faults(), []
        super().__init__(stage, Profile(outputs=set(routes) - {" "}), None)
        self.start, self.kill = AsyncMock(), AsyncMock()
        self.awaited, self.waiting, self.committed = awaited, [], 0

    def has_offered(self, share):
        return self.committed >= max(1, share * len(self.stage.records))

    async def feed(self, share=1.0):
        records = self.next_records(share)
        del self.unfed[: len(records)]
        self.waiting += records

    async def until(self, condition, limit_s, *, restarts=False):
        faults = {each.topic: each for each in self.stage.proxy.faults.by_id.values()}
        is_blocked = False
        for topic in "".join(self.waiting):
            if topic in faults and faults[topic].action == "refuse":
                topic = "d"
            if topic in faults:
                faults[topic].fired = is_blocked = True
            if is_blocked and topic in self.awaited:
                return bool(condition())
        self.committed += len(self.waiting)
        self.waiting = []
        return bool(condition())


@pytest.mark.parametrize("routes", ["a a a a a a a d a a a a", "a a a a"], ids=["for bad input", "after a failure"])
@pytest.mark.parametrize(("awaited", "is_killed"), [("a", True), ("ad", False)])
def test_a_commit_before_the_response_to_a_dead_letter_ends_in_a_crash(monkeypatch, routes, awaited, is_killed):
    monkeypatch.setattr(scenarios, "REACTION_S", 0)
    monkeypatch.setattr(scenarios, "_LEAD_S", 0)
    trial = Model(routes, awaited)
    trial.aim = next(each for each in aims("one-write-held", routes, "d") if each.place.endswith("in d"))
    asyncio.run(SCENARIOS["one-write-held"].inject(trial))
    assert (trial.kill.called, trial.unfired) == (is_killed, "")
