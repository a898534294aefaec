"""A cause is called likely only if the requests show it, and the report says what the brokers have logged."""

import re
from types import SimpleNamespace

import pytest

from cluster.records.record import build_batch
from testkit.proxy.calls import Call
from testkit.verdict.broker_warnings import BrokerWarnings, with_unsupported_request
from testkit.verdict.causes import Evidence, Habit
from testkit.verdict.findings import Finding, Verdict
from testkit.verdict.report import Result, details
from testkit.verdict.scenarios import SCENARIOS


def produce(value, producer_id):
    batch = build_batch([(None, value, 0, ())], producer_id=producer_id, producer_epoch=0, base_sequence=3)
    entry = SimpleNamespace(partition_data=[SimpleNamespace(index=0, records=bytes(batch))])
    return Call("Produce", None, None, (), [("bills", entry)], {"bills"})


def habit_of(evidence, verdict):
    return (cause := evidence.cause_of(verdict)) and cause.habit


@pytest.mark.parametrize(
    ("producer_id", "fault", "second", "verdict", "habit"),
    [
        (5, "lose-response", b"b", Verdict.LOST, Habit.REUSED_SEQUENCE),
        (5, "lose-response", b"a", Verdict.LOST, None),
        (5, "refuse", b"b", Verdict.LOST, None),
        (5, "lose-response", b"a", Verdict.DOUBLED, None),
        (-1, "lose-response", b"a", Verdict.DOUBLED, Habit.NO_IDEMPOTENCE),
    ],
)
def test_two_batches_show_what_a_retry_has_done(producer_id, fault, second, verdict, habit):
    evidence = Evidence()
    evidence.on_request(produce(b"a", producer_id), fault)
    evidence.on_request(produce(second, producer_id), "")
    assert habit_of(evidence, verdict) is habit


@pytest.mark.parametrize(
    ("faults", "habit"),
    [
        (["hold"], Habit.EARLY_COMMIT),
        (["hold", ""], Habit.OVERTAKING_COMMIT),
        (["refuse"], Habit.IGNORED_ERROR),
        (["error"], Habit.IGNORED_ERROR),
        (["refuse", ""], None),
    ],
)
def test_the_writes_before_a_commit_show_what_it_has_skipped(faults, habit):
    evidence = Evidence()
    for each in faults:
        evidence.on_write(each)
    evidence.on_commit(is_write_held="hold" in faults)
    assert habit_of(evidence, Verdict.LOST) is habit


@pytest.mark.parametrize(("member_id", "habit"), [("", Habit.NO_FENCING), ("member-1", None)])
def test_a_later_request_can_disprove_a_habit(member_id, habit):
    evidence = Evidence()
    body = SimpleNamespace(committed=True, member_id=member_id)
    for api in ("JoinGroup", "EndTxn", "OffsetCommit"):
        evidence.on_request(Call(api, None, body, (), [], set()), "")
    assert habit_of(evidence, Verdict.DOUBLED) is Habit.OFFSETS_OUTSIDE
    evidence.on_request(Call("TxnOffsetCommit", None, body, (), [], set()), "")
    assert habit_of(evidence, Verdict.DOUBLED) is habit


@pytest.mark.parametrize(("later_writes", "habit"), [([], Habit.COMMIT_AT_EXIT), (["error"], Habit.IGNORED_ERROR)])
def test_a_program_that_ends_at_its_first_error_does_not_ignore_it(later_writes, habit):
    evidence = Evidence()
    for each in ("error", *later_writes):
        evidence.on_write(each)
        evidence.on_commit(is_write_held=False)
    evidence.on_exit()
    assert habit_of(evidence, Verdict.LOST) is habit


@pytest.mark.parametrize("habit", [Habit.EARLY_COMMIT, Habit.OVERTAKING_COMMIT, Habit.IGNORED_ERROR])
def test_a_habit_is_possible_only_after_the_requests_that_it_needs(habit):
    evidence = Evidence()
    assert not evidence.allows(habit, is_sink=True)
    evidence.on_write("error")
    evidence.on_commit(is_write_held=False)
    evidence.has_committed_during_faults = True
    assert evidence.allows(habit, is_sink=True)


@pytest.mark.parametrize("usual", [Habit.IGNORED_ERROR, Habit.COMMIT_AT_CLOSE])
@pytest.mark.parametrize("ends", [False, True])
def test_a_program_that_ends_at_a_fault_without_a_commit_has_committed_too_early(usual, ends):
    evidence = Evidence()
    evidence.has_committed_during_faults = evidence.is_stopping = True
    evidence.on_write("error")
    if ends:
        evidence.on_start()
    evidence.on_write("")
    evidence.on_commit(is_write_held=False)
    assert evidence.possible(usual, is_sink=True) is (Habit.EARLY_COMMIT if ends else usual)


@pytest.mark.parametrize("habit", Habit)
def test_no_cure_for_a_sink_is_about_a_producer(habit):
    evidence = Evidence()
    evidence.note(habit, "fact")
    is_named = any(evidence.cause_of(each, is_sink=True) for each in (Verdict.LOST, Verdict.DOUBLED))
    is_usual = any(habit in (each.if_lost, each.if_doubled) for each in SCENARIOS.values())
    # These concern dead letters and transactions, which a program with a sink may also have.
    if habit not in (Habit.UNAWAITED_WRITE, Habit.REPEATED_TRANSACTION):
        is_shown = is_named or (is_usual and evidence.allows(habit, is_sink=True))
        assert not (is_shown and re.search(r"flush|acks|idempotence|producer|delivery's", habit.text(is_sink=True)))


def test_a_rejected_request_replaces_the_advice_for_a_start():
    reason = "the program has not read orders/0 -> check --input"
    assert with_unsupported_request(reason, ["a member has left"]) == reason
    told = with_unsupported_request(reason, ["connection closed: CreateTopics version 1 is not supported"])
    assert told.startswith("the program has not read orders/0, and its CreateTopics version 1 is not supported -> use")


def test_a_habit_without_evidence_is_only_possible():
    lost = Finding(Verdict.LOST)
    assert details(Result("s", lost, habit="early")).split() == ["possible", "early"]
    assert details(Result("s", lost, habit="early", evidence="fact")).split() == ["seen", "fact", "likely", "early"]


def test_each_kind_of_warning_about_a_client_is_reported_once(tmp_path):
    closed = "connection from 127.0.0.1:{}: connection closed: CreateTopics version 1 is not supported"
    lines = [f"WARNING  broker-1 broker.network.listener: {closed.format(port)}" for port in (4000, 4001)]
    lines.append("WARNING  broker-1 broker.replication.manager: node 2 is down")
    (log := tmp_path / "node.log").write_text("".join(f"2026-01-01T00:00:00.000 {each}\n" for each in lines))
    warnings = BrokerWarnings([log, tmp_path / "absent"])
    assert [warnings.take(), warnings.take()] == [[closed.format(4000)], []]
    log.write_text(f"2026-01-01T00:00:00.000 {lines[1]}\n")
    assert warnings.take() == [closed.format(4001)], "a rotated log is read from its start"
