"""The table of faults for a tracked input's writes and commit. Each cell is a trial, and an empty cell is not tested.

In such a trial no other input is in work. So the fault hits the tracked input, and no doubled input can make up for
its loss.
"""

import itertools
import signal
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from typing import Final, NamedTuple

from cluster.ids import TopicPartition
from testkit.proxy.calls import Call
from testkit.proxy.rules import Fault
from testkit.proxy.sink_relay import SinkFault
from testkit.proxy.sink_requests import Request
from testkit.verdict.control import Controls
from testkit.verdict.judge import difference
from testkit.verdict.report import Result
from testkit.verdict.scenarios import REFUSAL, Action, crash, feed_until_fired
from testkit.verdict.sinks import kind_of
from testkit.verdict.tracked_input import TrackedInput, Write
from testkit.verdict.trial import PATIENCE_S, REACTION_S, Aim, Profile, Trial

#: The columns of the table, by the scenario that runs them.
ACTIONS: Final[dict[str, Action]] = {"writes-held": "hold", "writes-refused": "refuse", "ack-lost": "lose-response"}
#: The scenario that runs the row of the commit.
COMMIT_SCENARIO: Final = "commits-held"
#: Libraries retry neither error. After the usual refusal, librdkafka would also fail the next write to the topic.
_SINGLE_REFUSAL: Final = "UNKNOWN_SERVER_ERROR"
_COMMIT_REFUSAL: Final = "GROUP_AUTHORIZATION_FAILED"
_WRITES_MAX: Final = 12
#: The share of --hold for which a single write fails.
_ERROR_SHARE: Final = 1 / 4
_NAMES_MAX: Final = 5

_NO_TRACKED_INPUT: Final = "as no tracked input has caused that write alone -> begin the input with a record that does"
_UNNOTICED: Final = "as the program then left out a write, and no output differed -> let --check print what it stores"
_TOO_MANY: Final = f"as only {_WRITES_MAX} writes get faults of their own"

RunTrial = Callable[[Aim, TrackedInput | None], Awaitable[tuple[Result, Trial]]]


class CommitFault(NamedTuple):
    """The words for a cell in the row of the commit: as an empty cell, and in the report of a failure."""

    name: str
    what: str


COMMIT_FAULTS: Final = {
    "hold": CommitFault("a crash", "an offset commit gets no response, then kill -9"),
    "refuse": CommitFault("an error", "an offset commit is refused"),
    "lose-response": CommitFault("a lost response", "an offset commit is stored, and its response lost"),
}


class FaultTable:
    """The planner of the trials for single writes, and the record of the cells that have stayed empty."""

    def __init__(self) -> None:
        #: The scenarios of the empty cells, by their write and the reason.
        self._empty: dict[tuple[Write, str], list[str]] = {}
        self._empty_at_commit = dict(COMMIT_FAULTS)

    async def run_column(self, name: str, controls: Controls, earlier: Sequence[Trial], run: RunTrial) -> list[Result]:
        """Fill the cells that the scenario's `earlier` trials have left, until a result needs attention."""
        filled = {write for each in earlier for write in _filled_by(each)}
        # A crash or a lost response inside a transaction has the same effect as a crash before its commit.
        writes = [each for each in await _rows(controls) if ACTIONS[name] == "refuse" or not each.is_pending]
        results: list[Result] = []
        for number, write in enumerate(each for each in writes if each not in filled):
            reason = await _run_cell(controls, write, run, results) if number < _WRITES_MAX else _TOO_MANY
            if results and results[-1].needs_attention:
                break
            if reason:
                self._empty.setdefault((write, reason), []).append(name)
        return results

    async def run_commit_row(self, controls: Controls, earlier: Sequence[Trial], run: RunTrial) -> list[Result]:
        """Fill the cells of the main tracked input's commit, if the program commits that input at once."""
        profile = controls.profile
        # Among distinct records, no doubled input can have made up for the tracked input.
        if controls.reference.is_distinct and any(each.has_held_commit_of_tracked_input for each in earlier):
            self._empty_at_commit.pop("hold", None)
        if profile.needs_stop or profile.pause_s > PATIENCE_S:
            # Each cell would have to wait for a periodic commit.
            return []
        results = []
        for action in list(self._empty_at_commit):
            result, trial = await run(Aim(at_commit=action), profile.tracked)
            results.append(result)
            if trial.has_hit_tracked_input:
                del self._empty_at_commit[action]
            if result.needs_attention or not trial.has_hit_tracked_input:
                break
        return results

    def untested_at_commit(self, tracked: TrackedInput) -> list[str]:
        lines = []
        if names := ", ".join(each.name for each in self._empty_at_commit.values()):
            lines.append(f"{names} at the commit of the tracked input")
        if not tracked.has_successor:
            lines.append(
                "a commit of a later input before the tracked input is done -> give each input a key of its own"
            )
        return lines

    def untested(self) -> list[str]:
        groups: dict[tuple[str, str], list[str]] = {}
        for (write, reason), scenarios in self._empty.items():
            groups.setdefault((", ".join(scenarios), reason), []).append(write.name)
        return [
            f"{scenarios} for {', '.join(names[:_NAMES_MAX])}{', ...' if names[_NAMES_MAX:] else ''}, {reason}"
            for (scenarios, reason), names in groups.items()
        ]


async def _rows(controls: Controls) -> list[Write]:
    """Return the writes of as many tracked inputs as the program's kinds of writes need, and the remaining kinds."""
    profile = controls.profile
    left = [Write("", topic) for topic in sorted(profile.outputs)]
    left += [Write(name, kind) for name, use in profile.sinks.items() for kind, _ in use.kinds.most_common()]
    rows: dict[Write, None] = {}
    async for tracked in controls.tracked_inputs():
        rows |= dict.fromkeys(tracked.writes)
        left = [each for each in left if all(each.place != row.place for row in rows)]
        if not (tracked.writes and any(_is_usual_at_a_sink(profile, each) for each in left)):
            break
    return [*sorted(rows, key=lambda each: each.earlier_count), *left]


def _is_usual_at_a_sink(profile: Profile, write: Write) -> bool:
    return bool(write.sink) and write.kind in profile.sinks[write.sink].usual_kinds


async def _run_cell(controls: Controls, write: Write, run: RunTrial, results: list[Result]) -> str:
    """Add the results of the cell's trials. Return why the cell stays empty, if it does."""
    aim = Aim((write.sink,) if write.sink else (), write=write)
    if not controls.has_tracked_input_for(write):
        if _is_usual_at_a_sink(controls.profile, write):
            # This trial proves nothing, but can show a loss.
            results.append((await run(aim, None))[0])
        return _NO_TRACKED_INPUT
    async for tracked in controls.tracked_inputs():
        if write not in tracked.writes:
            continue
        result, trial = await run(aim, tracked)
        results.append(result)
        if not trial.has_hit_tracked_input:
            return _NO_TRACKED_INPUT
        reference = controls.reference
        has_dead_letters = not reference.is_totals and difference(reference, trial.outputs).missing
        if result.needs_attention or has_dead_letters or not trial.has_left_out_a_write:
            return ""
        # The judge sees the tracked input by another of its writes. A later input may have overwritten this one.
    return _UNNOTICED


async def hit_one_write(action: Action, trial: Trial) -> None:
    """Inject the fault of one cell, and let the program finish the tracked input before any further input."""
    write, tracked = trial.aim.write, trial.aim.tracked
    assert write is not None
    await trial.start()
    fault = _add_fault(trial, action, write, tracked)
    trial.writes.clear()
    if tracked:
        await trial.feed(0)
        if not await trial.until(lambda: fault.fired, trial.work_s, restarts=True) and trial.profile.needs_stop:
            trial.signal(signal.SIGTERM)
            await trial.until(lambda: fault.fired, trial.timeout_s / 2)
        await trial.outlast_a_pause(lambda: fault.fired)
        trial.has_hit_tracked_input = bool(fault.fired)
    if not fault.fired:
        await feed_until_fired(trial, lambda: fault.fired or (trial.is_done_with_input and not trial.unfed), "write")
        trial.unfired = ""
    if action == "hold":
        await trial.until(lambda: trial.has_offered_all, trial.commit_s)
        await crash(trial)
    elif action == "refuse" and not fault.count:
        limit_s = 0 if _has_had_long_errors(tracked, trial.profile) else trial.stage.plan.hold_ms / 1000 * _ERROR_SHARE
        is_done = await trial.until(lambda: trial.is_done_with_input, limit_s + REACTION_S)
        if limit_s and trial.is_running and not is_done:
            trial.gaps.append(f"errors for more than {limit_s:g} s, as the program was not done -> raise --hold")
    trial.end_faults()
    plan = trial.stage.plan
    if tracked and trial.has_hit_tracked_input and plan.can_overwrite and not plan.drive:
        await _await_remaining_writes(trial, tracked.writes[tracked.writes.index(write) :])


async def hit_the_commit(trial: Trial) -> None:
    """Inject a fault at the first commit that covers the tracked input, which is the next input."""
    action, record = trial.aim.at_commit, trial.unfed[0]
    key = TopicPartition(record.topic, record.partition)
    api, offset = trial.profile.commit_api, trial.ends[key]

    def is_other_commit(call: Call) -> bool:
        return call.api == api and not any(
            (topic, each.partition_index) == key and each.committed_offset > offset
            for topic, entry in call.entries
            for each in entry.partitions
        )

    await trial.start()
    trial.is_exempt = is_other_commit
    error = _COMMIT_REFUSAL if action == "refuse" else ""
    fault = trial.add_fault(action, api, count=int(action != "hold"), error=error)
    await trial.feed(0)
    await trial.until(lambda: fault.fired, trial.work_s, restarts=True)
    await trial.outlast_a_pause(lambda: fault.fired)
    trial.has_hit_tracked_input = bool(fault.fired)
    await (crash(trial) if action == "hold" else trial.until(lambda: False, REACTION_S))
    trial.end_faults()


def _filled_by(trial: Trial) -> set[Write]:
    """Return the writes of the main tracked input that have got their errors in another trial of the scenario."""
    main = trial.profile.tracked
    has_begun_at_main = main is not None and (trial.aim.tracked == main or not main.lead_count)
    return trial.retried_writes if has_begun_at_main and _has_had_long_errors(main, trial.profile) else set()


def _has_had_long_errors(tracked: TrackedInput | None, profile: Profile) -> bool:
    """Return whether the scenario's other trials, in which all writes fail, stand for this one.

    They do not if the tracked input is stored in several steps, or if later inputs overwrite it. Nor do they for a
    topic, whose errors end at the commit of any input, even a filtered one.
    """
    if tracked is None or tracked != profile.tracked or (tracked.changes_outputs and not tracked.lead_count):
        return False
    steps = [each for each in tracked.writes if not each.is_pending]
    return len(steps) == 1 and bool(steps[0].sink)


def _add_fault(trial: Trial, action: Action, write: Write, tracked: TrackedInput | None) -> Fault | SinkFault:
    # A lasting fault would also hit the next write of this kind, whose check can hide that this one has none.
    has_next = tracked is not None and write._replace(earlier_count=write.earlier_count + 1) in tracked.writes
    count = int(has_next or action == "lose-response")
    if not write.sink:
        error = (_SINGLE_REFUSAL if has_next else REFUSAL) if action == "refuse" else ""
        return trial.add_fault(action, "Produce", topic=write.kind, count=count, after=write.earlier_count, error=error)
    numbers = itertools.count()

    def selects(request: Request) -> bool:
        return kind_of(request) == write.kind and next(numbers) >= write.earlier_count

    error = trial.profile.sinks[write.sink].lasting_error if action == "refuse" else ""
    return trial.add_sink_fault(SinkFault("error" if error else action, count, selects, write.sink, error))


async def _await_remaining_writes(trial: Trial, remaining: tuple[Write, ...]) -> None:
    """Find out whether the program stores the write that was hit, and those after it."""

    def has_written_all() -> bool:
        since_fault = itertools.dropwhile(lambda each: not each[1], trial.writes)
        stored = Counter(write.place for write, action in since_fault if action in ("", "lose-response"))
        return Counter(each.place for each in remaining) <= stored

    def has_stopped_work() -> bool:
        # A program that has not committed may pause between its attempts.
        may_pause = not (trial.is_done_with_input or trial.profile.needs_stop)
        limit_s = trial.work_s + (trial.stage.plan.hold_ms / 1000 if may_pause else 0)
        return trial.is_running and trial.is_reading and trial.idle_s > limit_s

    trial.mark_active()
    await trial.until(lambda: has_written_all() or has_stopped_work(), trial.timeout_s, restarts=True)
    if trial.profile.needs_stop and not has_written_all():
        await trial.stop()
    trial.has_left_out_a_write = not has_written_all()
