"""A sink's errors last until the program has given up or their time is over, and the report says which it was."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock, MagicMock

import pytest

from cluster.ids import TopicPartition
from testkit.proxy.rules import Faults
from testkit.proxy.sink_relay import SinkFault
from testkit.proxy.sink_requests import read_request
from testkit.verdict import scenarios, trial
from testkit.verdict.traffic import ProgramStart
from testkit.verdict.trial import Aim, Profile, Trial
from tests.unit.testkit.verdict.sinks import POST, sinks_for


def new_stage():
    stage = MagicMock(records=list(range(40)), plan=MagicMock(timeout_ms=60_000, hold_ms=12_000))
    stage.proxy.faults, stage.sink_relay.faults = Faults(), []
    return stage


class Model(Trial):
    """A program in virtual time. `react` gets a status and the attempt, and returns a pause, "skip" or "exit"."""

    is_running = has_fetched_all = True
    idle_s = 0

    def __init__(self, react):
        super().__init__(new_stage(), Profile(sinks=sinks_for([POST])), None)
        self.aim = Aim(("A",), with_errors=True)
        self.react, self.statuses = react, set()
        self.now = self.next_attempt = self.attempts = self.done = self.skipped = 0

    def has_offered(self, share):
        return self.done >= max(1, share * len(self.stage.records))

    async def start(self):
        if not self.is_running:
            self.is_running, self.attempts = True, 0
            await self.until(lambda: False, 1)

    async def feed(self, share=1.0):
        del self.unfed[: len(self.next_records(share))]

    async def until(self, condition, limit_s, *, restarts=False):
        deadline = self.now + limit_s
        while not condition() and self.is_running and self.now < deadline:
            self.now += 0.05
            if self.done < self.fed_count and self.now >= self.next_attempt:
                self.attempt()
        return bool(condition())

    def attempt(self):
        reaction = "stored"
        for fault in self.stage.sink_relay.faults:
            fault.fired += 1
            self.attempts += 1
            self.statuses.add(fault.error)
            reaction = self.react(fault.error, self.attempts)
        if reaction == "exit":
            self.is_running = False
        elif reaction in ("skip", "stored"):
            self.done, self.attempts = self.done + 1, 0
            self.skipped += reaction == "skip"
        else:
            self.next_attempt = self.now + reaction


def run(monkeypatch, react):
    model = Model(react)
    monkeypatch.setattr(scenarios, "time", SimpleNamespace(monotonic=lambda: model.now))
    asyncio.run(scenarios.SCENARIOS["writes-refused"].inject(model))
    assert not model.unfired
    return model


@pytest.mark.parametrize("otherwise", [0.3, "exit"])
@pytest.mark.parametrize("ignored", ["429", "500", "503"])
def test_a_program_that_skips_at_only_one_status_meets_it(monkeypatch, ignored, otherwise):
    assert run(monkeypatch, lambda status, _: "skip" if status == ignored else otherwise).skipped


@pytest.mark.parametrize("pauses", [[0.5] * 9, [0.1] * 99, [1, 2, 4, 8], [5] * 4, [10, 10], [20]])
def test_a_limit_of_attempts_is_reached(monkeypatch, pauses):
    assert run(monkeypatch, lambda _, attempt: [*pauses, "skip"][attempt - 1]).skipped


@pytest.mark.parametrize("pauses", [[1] * 3, [0.5] * 9, [1, 2, 4, 8]])
@pytest.mark.parametrize("retried", ["429", "500", "503"])
def test_a_limit_of_attempts_is_reached_although_other_statuses_end_the_program(monkeypatch, retried, pauses):
    def react(status, attempt):
        return [*pauses, "skip"][attempt - 1] if status == retried else "exit"

    assert run(monkeypatch, react).skipped


def test_each_status_that_ended_before_the_program_gave_up_is_named(monkeypatch):
    assert run(monkeypatch, lambda *_: 0.2).gaps[1].startswith("status 429, status 500 for more than 1.5 s")
    (gap,) = run(monkeypatch, lambda status, _: 0.2 if status == "429" else "exit").gaps
    assert gap.startswith("status 429 for more than 12 s")


@pytest.mark.parametrize(("pause", "seconds"), [(0.2, 12), (3, 24)])
def test_a_program_that_keeps_trying_is_named(monkeypatch, pause, seconds):
    assert run(monkeypatch, lambda *_: pause).gaps[0].startswith(f"status 503 for more than {seconds} s")


def test_a_status_that_the_program_never_got_is_named(monkeypatch):
    assert run(monkeypatch, lambda *_: 60).gaps[-1].startswith("status 500, status 503, as")


@pytest.mark.parametrize("reaction", ["skip", "exit"])
def test_a_program_that_gives_up_gets_each_status_and_leaves_no_gap(monkeypatch, reaction):
    model = run(monkeypatch, lambda *_: reaction)
    assert (model.statuses, model.gaps) == ({"429", "500", "503"}, [])


@pytest.mark.parametrize(("request_line", "is_excused"), [(POST, False), (b"POST /failed HTTP/1.1\r\n", True)])
def test_a_write_to_an_unusual_place_after_an_error_may_have_parked_the_record(request_line, is_excused):
    subject = Trial(new_stage(), Profile(sinks=sinks_for([POST])), None)
    subject.on_sink_request("A", read_request(request_line), None)
    assert not subject.loss_excuse
    subject.on_sink_request("A", read_request(POST), SinkFault("error", error="503"))
    subject.on_sink_request("A", read_request(request_line), None)
    assert bool(subject.loss_excuse) == is_excused


def test_an_input_is_delivered_again_only_by_a_start_after_the_faults(monkeypatch):
    key = TopicPartition("orders", 0)
    monkeypatch.setattr(trial, "send", AsyncMock(side_effect=lambda _, records: [(key, each) for each in records]))
    subject = Trial(new_stage(), Profile(), None)
    subject.traffic.starts.append(ProgramStart({key: 0}))
    asyncio.run(subject.feed(0.1))
    subject.end_faults()
    subject.traffic.starts.append(ProgramStart({key: 2}))
    asyncio.run(subject.feed())
    assert list(filter(subject.was_delivered_again, range(40))) == [2, 3]
