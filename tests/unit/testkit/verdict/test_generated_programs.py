"""No wrong program passes `run --chaos`, no right one is accused, and few right ones are undecided."""

import asyncio
import json
import os
import random
import re
from collections import Counter
from contextlib import suppress

import pytest

from testkit.verdict.stage import Stage
from tests.known_faults import KNOWN_FAULT, known_fault
from tests.levels import ALL, LEVEL_VARIABLE
from tests.unit.testkit.verdict.programs import OUTPUTS, Parts, Program, all_programs, events_in
from tests.unit.testkit.verdict.virtual_stage import VirtualClients, VirtualStage, verdict_of

pytestmark = pytest.mark.long
PASSED, LOST, UNDECIDED = 0, 11, 13


def sample(programs, size):
    """A program with several wrong parts is easier to expose, so only the whole product has those."""
    if os.environ.get(LEVEL_VARIABLE) == ALL:
        return programs
    return random.Random(str(programs[0])).sample([each for each in programs if each.wrong_count <= 1], size)


@pytest.mark.parametrize("output", OUTPUTS)
def test_no_wrong_program_passes(output):
    for parts in sample([each for each in all_programs() if each.output == output and each.wrong_count], 3):
        code, report = verdict_of(parts)
        assert code in (LOST, UNDECIDED), f"{parts}\n{report}"


def test_no_right_program_is_accused_and_at_most_one_in_ten_is_undecided():
    codes = Counter()
    for parts in sample([each for each in all_programs() if not each.wrong_count], 30):
        code, report = verdict_of(parts)
        # A dead letter does not say which total the program should have left, nor what becomes of later updates.
        is_open = parts.handler == "dead-letter" and parts.output in ("total-in-topic", "insert-or-update")
        assert code == PASSED or (code == UNDECIDED and is_open), f"{parts}\n{report}"
        codes[code] += 1
    assert 10 * codes[UNDECIDED] <= codes.total()


@pytest.mark.parametrize(
    ("parts", "shown"),
    [
        ("upsert after-each skips by-stage", "the tracked input is record 17 of orders"),
        ("upsert after-each skips-without-commit three-keys", "writes-refused: lost"),
        ("marker-then-work after-each retries by-key", "kill -9 (only POST /bills at API, for record 1 of orders)"),
        ("two-appends between-writes retries by-key", "only POST /bills number 2 at API"),
        ("one-topic-twice after-each ignores-first by-key", "only the write to bills, for record 1"),
        ("one-topic-twice after-each ignores-last by-key", "only the write number 2 to bills"),
        ("filter after-each gives-up by-key", "only the write to refunds, for record 6"),
        ("append-and-upsert after-each ignores-last by-stage", "only PUT /orders at API, for record 17 of orders"),
    ],
)
def test_a_loss_that_another_write_can_hide_is_found(parts, shown):
    code, report = verdict_of(Parts(*parts.split()))
    assert code == LOST, report
    assert shown in report


@pytest.mark.parametrize(
    ("handler", "expected"),
    [("retries", PASSED), ("exits", PASSED), ("skips", LOST), ("gives-up", LOST), ("skips-without-commit", UNDECIDED)],
)
def test_the_last_input_is_the_tracked_input_for_a_single_row(handler, expected):
    code, report = verdict_of(Parts("upsert", "after-each", handler, "one-key"))
    assert code == expected, report
    assert "the tracked input is record 24 of orders" in report
    assert "not tested: a commit of a later input" in report


def test_a_row_whose_insert_has_a_dead_letter_is_not_lost():
    parts = Parts("insert-or-update", "after-each", "dead-letter", "one-key")
    code, report = verdict_of(parts, scenarios=("writes-refused",))
    assert code == UNDECIDED, report


def test_an_input_that_others_follow_is_preferred_as_the_tracked_input():
    code, report = verdict_of(Parts("topic", "after-each", "retries", "rare-key-first"))
    assert code == PASSED, report
    assert "the tracked input is record 2 of orders" in report
    assert "a commit of a later input" not in report


@pytest.mark.parametrize("output", ["topic", "filter", "upsert"])
def test_each_kind_of_fault_hits_the_commit_of_the_tracked_input(output):
    hits = []

    class Observed(Program):
        async def handle(self, value, offsets):
            # Some libraries also commit offsets that have not changed.
            await self.clients.commit({partition: end - 1 for partition, end in offsets.items()})
            unfired = [each for each in self.clients.stage.proxy.faults.by_id.values() if not each.fired]
            hits.extend((each, json.loads(value)["event"]) for each in unfired)
            return await super().handle(value, offsets)

    parts = Parts(output, "after-each", "exits", "by-stage")
    code, report = verdict_of(parts, program=Observed, scenarios=("commits-held",))
    assert code == PASSED, report
    assert "the commit of the tracked input" not in report
    tracked = f"event-{int(re.search(r'tracked input is record ([0-9]+)', report)[1]) - 1}"
    actions = {fault.action for fault, event in hits if fault.fired and event == tracked}
    assert actions == {"hold", "refuse", "lose-response"}


class IgnoresFailedCommits(Program):
    async def commit(self, moment, offsets):
        with suppress(OSError):
            await super().commit(moment, offsets)


class UndoesWithoutSeek(Program):
    async def commit(self, moment, offsets):
        try:
            await super().commit(moment, offsets)
        except OSError:
            self.clients.stage.api.bills.pop()


@pytest.mark.parametrize(
    ("program", "output", "expected"),
    [(UndoesWithoutSeek, "append", LOST), *((IgnoresFailedCommits, each, PASSED) for each in ("append", "upsert"))],
)
def test_a_refused_commit_fails_only_a_program_that_drops_its_work(program, output, expected):
    parts = Parts(output, "after-each", "exits", "one-key")
    code, report = verdict_of(parts, program=program, scenarios=("commits-held",))
    assert code == expected, report
    assert ("an offset commit is refused (only for record 1" in report) == (code == LOST)
    assert "warning" not in report


class CommitsFullBatches(Program):
    async def commit(self, moment, offsets):
        if all(end % 4 == 0 for end in offsets.values()):
            await super().commit(moment, offsets)


@pytest.mark.parametrize(("program", "scenario"), [(CommitsFullBatches, "commits-held"), (Program, "backlog")])
def test_the_faults_that_the_commit_has_missed_are_named(program, scenario):
    code, report = verdict_of(Parts("topic", "after-each", "exits", "one-key"), program=program, scenarios=(scenario,))
    assert code == PASSED, report
    assert "an error, a lost response at the commit of the tracked input" in report
    assert ("not tested: a crash, an error" in report) == (scenario == "backlog")


class RemembersDenials(Program):
    """Like librdkafka, the producer fails the next write to a topic for which it was not authorized."""

    is_denied = False

    async def write(self, write, event):
        if self.is_denied:
            raise OSError
        try:
            await super().write(write, event)
        except OSError as error:
            self.is_denied = "TOPIC_AUTHORIZATION_FAILED" in error.args
            raise


def test_a_producer_that_remembers_a_denial_hides_no_ignored_error():
    parts = Parts("one-topic-twice", "after-each", "ignores-first", "by-key")
    code, report = verdict_of(parts, program=RemembersDenials, scenarios=("writes-refused",))
    assert code == LOST, report


def test_without_a_tracked_input_no_scenario_is_right():
    events = [each | {"id": "order-0", "status": "paid"} for each in events_in("by-key")]
    code, report = verdict_of(Parts("upsert", "after-each", "skips", ""), events)
    assert code == UNDECIDED, report
    assert "give each input a key of its own" in report
    assert " right" not in report


class Filter(Program):
    """Only the events from the eleventh on have outputs, and those repeat nothing of their input."""

    async def write(self, write, event):
        if (number := int(event["event"].removeprefix("event-"))) >= 10:
            await self.clients.send("bills", None, b"%x" % (number * 7919))


def test_a_tracked_input_is_found_where_no_proposal_is_one():
    code, report = verdict_of(Parts("topic", "after-each", "retries", "by-stage"), program=Filter)
    assert code == PASSED, report
    assert "the tracked input is record 11 of orders" in report


class Windows(Program):
    """The count of a key begins again after twelve events, so its last record lacks the first window."""

    async def write(self, write, event):
        window = int(event["event"].removeprefix("event-")) // 12
        seen = self.clients.state.setdefault((event["id"], window), set())
        total = {"window": f"day{window}", "count": len(seen | {event["event"]})}
        await self.clients.send("totals", event["id"].encode(), json.dumps(total).encode())
        seen.add(event["event"])


@pytest.mark.parametrize(("handler", "code"), [("retries", PASSED), ("skips", LOST)])
def test_the_last_window_of_a_key_hides_no_loss(handler, code):
    assert verdict_of(Parts("total-in-topic", "after-each", handler, "three-keys"), program=Windows)[0] == code


class Counts(Program):
    """The count is safe in the program's state, but its write is given up. Only a key's last event shows that."""

    async def write(self, write, event):
        seen = self.clients.state.setdefault(event["id"], set())
        seen.add(event["event"])
        for _ in range(3):
            with suppress(OSError):
                await self.clients.call("PUT", f"/orders/{event['id']}", str(len(seen)))
                return
            await asyncio.sleep(0.5)


def test_an_input_that_shows_in_the_output_does_not_vouch_for_its_write():
    code, report = verdict_of(Parts("upsert", "after-each", "exits", "three-keys"), program=Counts)
    assert code == LOST, report


def test_a_write_that_the_check_does_not_show_is_an_empty_cell():
    code, report = verdict_of(Parts("work-then-marker", "after-each", "ignores-last", "one-for-each-key"))
    assert code == PASSED
    assert "not tested: writes-refused for PUT /markers at API, as the program then left out a write" in report


class RareWrite(Program):
    async def write(self, write, event):
        await super().write(write, event)
        if event["event"] == "event-9":
            await super().write("PUT /orders/{id} refunded", event)


def test_a_write_of_no_tracked_input_is_an_empty_row():
    _, report = verdict_of(Parts("append", "after-each", "exits", "one-for-each-key"), program=RareWrite)
    assert "not tested: writes-held, writes-refused, ack-lost for PUT /orders at API, as no tracked input" in report
    assert "for POST /bills at API" not in report


class OneLetterForEachKey(Program):
    """The first failed event of a key gets a dead letter, and the later ones are dropped."""

    async def write(self, write, event):
        try:
            await super().write(write, event)
        except OSError:
            if self.clients.state.setdefault(event["id"], event) == event:
                raise


@pytest.mark.parametrize(("program", "passes"), [(Program, True), (OneLetterForEachKey, False)])
def test_a_dead_letter_excuses_only_its_own_part_of_a_row(program, passes):
    code, report = verdict_of(Parts("total", "after-each", "dead-letter", "three-keys"), program=program)
    assert (code == PASSED) == passes, report


@pytest.mark.parametrize("check", [None, "/rows"])
def test_a_sink_whose_data_is_not_compared_is_named(check):
    parts = Parts("upsert-and-topic", "after-each", "exits", "one-for-each-key")
    code, report = verdict_of(parts, check=check, scenarios=("writes-refused",))
    assert code == PASSED, report
    assert ("not tested: any loss at API, as only topics are compared -> pass --check" in report) == (not check)


@pytest.mark.parametrize(
    ("customer_count", "shows_order", "dropped", "expected"),
    [(5, False, 0, UNDECIDED), (20, False, 0, UNDECIDED), (5, True, 0, PASSED), (5, True, 7, LOST)],
)
def test_a_foreign_key_is_not_taken_for_the_id_of_an_input(customer_count, shows_order, dropped, expected):
    class Bills(Program):
        async def work(self, event, offsets):
            bill = {"bill": f"B{event['id']:0>6}", "customer": {"id": event["customer"]}}
            if event["id"] != str(dropped):
                order = {"order": {"id": event["id"]}} if shows_order else {}
                await self.clients.send("bills", None, json.dumps(bill | order).encode())

    events = [{"id": str(n), "customer": n % customer_count + 1} for n in range(1, 25)]
    parts = Parts("topic", "after-each", "exits", "")
    code, report = verdict_of(parts, events, Bills, every_input=True, scenarios=("backlog",))
    assert code == expected, report
    assert ("if customer.id in bills is the id of the input" in report) == (code == UNDECIDED)


class Outbox(Program):
    """A bill that has failed waits in the server's markers, which the program sends every 20 s."""

    async def run(self):
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(super().run())
            while True:
                await asyncio.sleep(20)
                for name in list(self.clients.stage.api.markers):
                    await self.ship(name)

    async def ship(self, name):
        with suppress(OSError):
            await self.clients.send("bills", None, name.encode())
            await self.clients.call("DELETE", f"/markers/{name}")

    async def work(self, event, offsets):
        await self.clients.call("PUT", f"/markers/{event['event']}", "open")
        await self.ship(event["event"])


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({"settle_ms": 60_000}, PASSED),
        ({"settle_ms": 60_000, "sinks": ()}, PASSED),
        ({"settle_ms": None}, PASSED),
        ({"settle_ms": None, "sinks": ()}, LOST),
    ],
)
def test_an_outbox_is_awaited_behind_a_sink_or_for_the_given_time(monkeypatch, tmp_path, options, expected):
    monkeypatch.setattr(VirtualStage, "has_state", Stage.has_state)
    monkeypatch.setattr(VirtualStage, "_state_directory", tmp_path, raising=False)
    parts = Parts("upsert-and-topic", "after-each", "exits", "one-for-each-key")
    code, report = verdict_of(parts, program=Outbox, check=None, reset=None, scenarios=("writes-refused",), **options)
    assert code == expected, report


class MarksBeforeTheBill(Program):
    async def write(self, write, event):
        if write == "bills" and self.clients.state.setdefault(event["event"], event) is not event:
            return
        await super().write(write, event)


class CountsAttempts(Program):
    async def write(self, write, event):
        attempt = self.clients.state[write, event["event"]] = self.clients.state.get((write, event["event"]), 0) + 1
        await super().write(write, event | {"place": attempt})


@pytest.mark.parametrize("prints", ["nothing", "rows", "the doubled rows"])
@pytest.mark.parametrize(
    ("program", "expected"), [(Program, PASSED), (CountsAttempts, PASSED), (MarksBeforeTheBill, LOST)]
)
def test_a_check_that_finds_doubled_rows_hides_no_loss_in_a_topic(monkeypatch, prints, program, expected):
    async def check(stage, command):
        rows = stage.api.bills
        doubled = [f"twice: {row}" for row, times in Counter(rows).items() if times > 1]
        printed = {"nothing": [], "rows": rows, "the doubled rows": doubled}[prints]
        return LOST if len(set(rows)) < len(stage.records) else 12 * bool(doubled), "\n".join(printed).encode()

    monkeypatch.setattr(VirtualStage, "run", check)
    monkeypatch.setitem(OUTPUTS, "append-and-topic", ["POST /bills {event}", "bills"])
    parts = Parts("append-and-topic", "after-each", "exits", "one-for-each-key")
    code, report = verdict_of(parts, program=program, scenarios=("writes-refused",))
    # A line with the id of a missing bill may be a parked record.
    may_be_parked = expected == LOST and prints == "the doubled rows"
    assert code == (PASSED if may_be_parked else expected), report
    assert ("the topics beside the doubled rows:" in report) == (may_be_parked or program is CountsAttempts)


class ParksInItsDatabase(Program):
    async def work(self, event, *arguments):
        for _ in range(2):
            with suppress(OSError):
                await super().work(event, *arguments)
                return
        await self.clients.call("PUT", f"/markers/{event['event']}", "parked")


def verdict_of_parking(monkeypatch, *, prints_rows):
    async def check(stage, command):
        rows, parked = stage.api.bills, list(stage.api.markers)
        code = LOST if len({*rows, *parked}) < len(stage.records) else 12 * (len(set(rows)) < len(rows))
        return code, "\n".join([*rows * prints_rows, *(f"parked {each}" for each in parked)]).encode()

    async def call_without_faults(clients, method, path, body=""):
        return clients.stage.api.handle(method, path, body)

    monkeypatch.setattr(VirtualStage, "run", check)
    monkeypatch.setattr(VirtualClients, "call", call_without_faults)
    monkeypatch.setitem(OUTPUTS, "append-and-topic", ["POST /bills {event}", "bills"])
    parts = Parts("append-and-topic", "after-each", "exits", "one-for-each-key")
    return verdict_of(parts, program=ParksInItsDatabase, scenarios=("writes-refused",), sinks=())


def test_a_parked_input_is_no_loss_if_the_check_prints_only_parked_records(monkeypatch):
    code, report = verdict_of_parking(monkeypatch, prints_rows=False)
    assert code == PASSED, report


@known_fault
def test_a_parked_input_that_also_has_its_usual_row_is_no_loss(monkeypatch):
    code, _ = verdict_of_parking(monkeypatch, prints_rows=True)
    assert code == PASSED, KNOWN_FAULT


@pytest.mark.parametrize(
    ("topic", "outputs", "line"),
    [
        (
            "mails",
            ("bills",),
            "any write to mails under a fault, and any record there -> if none may be lost, add --output mails",
        ),
        ("a-repartition", ("bills",), "any write to a-repartition under a fault, as input topics and internal"),
        ("a-repartition", (), "any write to a-repartition under a fault, as input topics and internal"),
        ("mails", ("bills", "mails"), None),
        ("mails", (), None),
    ],
)
def test_a_topic_that_is_written_but_gets_no_fault_is_named(monkeypatch, topic, outputs, line):
    monkeypatch.setitem(OUTPUTS, "two-topics", ["bills", topic])
    parts = Parts("two-topics", "after-each", "exits", "one-for-each-key")
    code, report = verdict_of(parts, outputs=outputs, scenarios=("writes-refused",))
    assert code == PASSED, report
    assert f"not tested: {line}" in report if line else "under a fault" not in report


@pytest.mark.parametrize("outputs", [(), ("bills",)])
@pytest.mark.parametrize("named", [{}, {"failed": ""}])
def test_a_topic_that_is_only_guessed_to_have_dead_letters_is_named(outputs, named):
    parts = Parts("topic", "after-each", "dead-letter", "one-for-each-key")
    code, report = verdict_of(parts, outputs=outputs, dead_letters=named, scenarios=("writes-refused",))
    assert code == PASSED, report
    assert ("warning: outputs are missing, and records in failed were taken for their" in report) == (not named)
    assert ("not tested: any write to failed under a fault -> if it has dead letters," in report) == (not named)


def test_a_log_that_excuses_no_loss_gets_no_warning():
    class Logs(Program):
        async def write(self, write, event):
            try:
                await super().write(write, event)
            except OSError:
                await self.clients.send("logs", None, f"retrying {event['event']}".encode())
                raise

    parts = Parts("topic", "after-each", "retries", "one-for-each-key")
    code, report = verdict_of(parts, program=Logs, scenarios=("writes-refused",))
    assert code == PASSED, report
    assert "warning" not in report


def pausing_in(run_number, seconds):
    """Return a program that pauses once, before its first work in this run. The first two runs are the reference."""
    states = []

    class Pauses(Program):
        async def work(self, event, offsets):
            if not any(each is self.clients.state for each in states):
                states.append(self.clients.state)
                await asyncio.sleep(seconds * (len(states) == run_number))
            await super().work(event, offsets)

    return Pauses


@pytest.mark.parametrize(
    "words",
    [
        "upsert after-each gives-up three-keys",
        "append-and-upsert after-each ignores-last by-stage",
        "append-and-upsert after-batch ignores-last one-key",
        "append-and-upsert between-writes retries by-stage",
        "one-topic-twice after-each ignores-last rare-key-first",
        "upsert after-each retries three-keys",
    ],
)
def test_one_pause_in_any_run_changes_no_verdict(words):
    parts = Parts(*words.split())
    scenario = "writes-held" if parts.commit == "between-writes" else "writes-refused"
    for run_number in range(3, 11):
        code, report = verdict_of(parts, program=pausing_in(run_number, 12), scenarios=(scenario,))
        assert code == (LOST if parts.wrong_count else PASSED), f"run {run_number}\n{report}"


def test_a_control_run_that_a_long_pause_has_left_unfinished_is_repeated():
    parts = Parts("upsert", "after-each", "gives-up", "three-keys")
    code, report = verdict_of(parts, program=pausing_in(3, 1000), scenarios=("writes-refused",))
    assert code == LOST, report


class CommitsEveryEighth(Program):
    count = 0

    async def commit(self, moment, offsets):
        if moment == "after-each":
            self.count += 1
            self.done = getattr(self, "done", {}) | offsets
            if self.count % 8 == 0:
                await super().commit(moment, self.done)


@pytest.mark.parametrize("output", ["topic", "upsert"])
def test_a_program_that_commits_only_full_batches_is_not_taken_to_pause(output):
    parts = Parts(output, "after-each", "retries", "three-keys")
    code, report = verdict_of(parts, program=CommitsEveryEighth, scenarios=("writes-refused",))
    assert code == PASSED, report
    assert ("as the program has left two control runs unfinished" in report) == (output == "upsert")


@pytest.mark.parametrize(("idle_s", "timeout_ms"), [(2.5, 60_000), (10, 300_000)])
def test_a_program_that_exits_while_it_waits_for_a_full_batch_is_not_taken_to_pause(idle_s, timeout_ms):
    class ExitsWhenIdle(Program):
        async def run(self):
            waiting = []
            with suppress(TimeoutError):
                while True:
                    async with asyncio.timeout(idle_s):
                        while len(waiting) < 4:
                            waiting += await self.clients.poll()
                    await self.handle_batch(waiting[:4])
                    del waiting[:4]

    parts = Parts("upsert-and-topic", "after-batch", "retries", "one-for-each-key")
    code, report = verdict_of(parts, program=ExitsWhenIdle, scenarios=("writes-refused",), timeout_ms=timeout_ms)
    assert code == PASSED, report
