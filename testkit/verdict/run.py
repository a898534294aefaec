"""Runs the reference and the scenarios on one cluster, and reports their progress and results."""

import asyncio
import logging
import signal
import socket
import time
from collections.abc import Callable, Mapping
from contextlib import aclosing
from dataclasses import replace
from functools import partial
from typing import IO, Final

from client.admin.admin import Admin
from client.network.problem_log import log as client_log
from client.wording import count
from cluster.errors import KafkaError
from testkit.local.cluster import HOST, ClusterError
from testkit.proxy.relay import Proxy
from testkit.proxy.sink_relay import SinkRelay
from testkit.temporary.cluster_handle import ClusterHandle, helper_cluster
from testkit.verdict.accounting import describe_inputs
from testkit.verdict.broker_warnings import BrokerWarnings, with_unsupported_request
from testkit.verdict.causes import DELIVERIES_MAX, Evidence, Habit
from testkit.verdict.control import Controls
from testkit.verdict.coverage import guessed_dead_letters, unnamed_topics, untested, untested_at_sinks
from testkit.verdict.driven import DrivenTrial, finish_driven, take_driven_reference
from testkit.verdict.fault_table import (
    ACTIONS,
    COMMIT_FAULTS,
    COMMIT_SCENARIO,
    FaultTable,
    hit_one_write,
    hit_the_commit,
)
from testkit.verdict.fields import CHECK, VALUE
from testkit.verdict.findings import Finding, NotStarted, Undecided, Verdict
from testkit.verdict.judge import compare, conclude
from testkit.verdict.outcome import Failure, finish, run_again, take_reference
from testkit.verdict.plan import Plan
from testkit.verdict.reference import Reference, without_changing_fields
from testkit.verdict.report import REFERENCE, Result, details, plain, summary, verdict_text
from testkit.verdict.scenarios import SCENARIOS, aims_of, missing_proof, starting_points, used_features
from testkit.verdict.stage import Stage
from testkit.verdict.tracked_input import TrackedInput
from testkit.verdict.trial import Aim, Profile, Trial, new_trial_of
from tools.target import Target

_SETTINGS: Final = {
    "num.partitions": "3",
    # The cluster must not remove any output.
    "log.cleaner.enable": "false",
    "log.retention.ms": "-1",
    # The crashes of a scenario must not use up a record's deliveries.
    "group.share.delivery.count.limit": str(DELIVERIES_MAX),
    "group.share.max.delivery.count.limit": str(DELIVERIES_MAX),
    # The rest saves time.
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "1",
    "group.initial.rebalance.delay.ms": "0",
    "group.streams.initial.rebalance.delay.ms": "0",
}
_ATTEMPTS_MAX: Final = 3
_NO_VERDICT: Final = (Undecided, KafkaError, ClusterError, OSError)
_print: Final = partial(print, end="", flush=True)


def run_scenarios(
    plan: Plan,
    nodes: int,
    settings: Mapping[str, str],
    repeat: Callable[[str], str],
    write: Callable[[str], None] = _print,
) -> list[Result]:
    """`repeat` returns the command line for one scenario, and `write` gets the report, piece by piece.

    Raises ClusterError, OSError, BadInput and KeyboardInterrupt.
    """
    # Warnings about a node that a scenario has killed would break the table.
    client_log.setLevel(logging.ERROR)
    with (
        helper_cluster(nodes, _SETTINGS | dict(settings), registry_port=plan.registry_port) as cluster,
        (cluster.local.directory / "program.log").open("a+b") as log,
    ):
        try:
            return asyncio.run(_run(plan, cluster, log, repeat, write))
        except asyncio.CancelledError:
            raise KeyboardInterrupt from None


async def _run(
    plan: Plan, cluster: ClusterHandle, log: IO[bytes], repeat: Callable[[str], str], write: Callable[[str], None]
) -> list[Result]:
    task = asyncio.current_task()
    assert task is not None
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is not signal.SIG_IGN:
            asyncio.get_running_loop().add_signal_handler(number, task.cancel)
    target = Target(bootstrap_servers=cluster.local.bootstrap_servers, timeout_ms=plan.timeout_ms, settings={})
    async with aclosing(Proxy()) as proxy, aclosing(SinkRelay()) as relay, Admin(target.config()) as admin:
        if plan.port is not None:
            await proxy.port_for(cluster.local.nodes[0].port, socket.create_server((HOST, plan.port)))
        servers = ",".join([f"{HOST}:{await proxy.port_for(node.port)}" for node in cluster.local.nodes])
        sinks = {
            each.variable: each.address_through(await relay.listen(each.host, each.port, each.variable))
            for each in plan.sinks
        }
        stage = Stage(plan, cluster, target, admin, proxy, servers, log, [], relay, sinks)
        return await run_series(stage, repeat, write)


async def run_series(stage: Stage, repeat: Callable[[str], str], write: Callable[[str], None]) -> list[Result]:
    """Do the work of `run_scenarios` on a stage that is ready."""
    plan = stage.plan
    series = _Series(stage, write)
    results = []
    for name in (REFERENCE, *plan.scenarios):
        result = await series.run(name)
        results.append(result if name == REFERENCE else replace(result, repeat=repeat(name)))
        # Without a tracked input, most further scenarios would be undecided, and slowly so.
        if series.reference is None or (series.profile.tracked is None and result.is_failure):
            break
    for result in results:
        if result.needs_attention and (text := details(result)):
            write(f"\n{result.name}: {result.finding.verdict}\n{text}\n")
    gaps = untested(plan, series.reference, results, SCENARIOS, series.hit_topics)
    if series.reference is not None:
        gaps += unnamed_topics(plan, series.profile, series.written_topics)
        if series.profile.tracked and not plan.drive:
            gaps += series.table.untested_at_commit(series.profile.tracked)
        if series.controls and series.controls.has_unfinished_runs:
            gaps.append(
                "whether a loss of the tracked input would be noticed, as the program has left two control runs "
                "unfinished -> let it commit its last records"
            )
        gaps += [*untested_at_sinks(plan, series.profile.sinks), *series.table.untested(), *series.gaps]
    lines = [
        *(f"warning: {note}" for note in sorted(series.notes)),
        *(f"not tested: {each}" for each in dict.fromkeys(gaps)),
        summary(results),
    ]
    write("".join(f"\n{plain(line)}" for line in lines) + "\n")
    return results


class _Series:
    """The runs of one command: first the reference, then each scenario."""

    def __init__(self, stage: Stage, write: Callable[[str], None] = _print) -> None:
        self.controls: Controls | None = None
        self.table = FaultTable()
        self.notes: set[str] = set()
        #: The topics that the program has written in the scenarios, and those in which a fault has hit a write.
        self.written_topics: set[str] = set()
        self.hit_topics: set[str] = set()
        #: What the scenarios that ran have not tested.
        self.gaps: list[str] = []
        self._stage = stage
        self._write = write
        self.profile = Profile()
        #: Whether a further run without faults may still show that a field changes by itself.
        self._may_run_again = not stage.plan.drive
        self._broker_warnings = BrokerWarnings([node.log_file for node in stage.cluster.local.nodes])

    @property
    def reference(self) -> Reference | None:
        return self.controls.reference if self.controls else None

    async def run(self, name: str) -> Result:
        started = time.monotonic()
        self._write(f"{name:<22}")
        has_started = True
        try:
            result = await (self._take_reference() if self.controls is None else self._try(name, self.controls))
        except Failure as failure:
            result = _with_cause(Result(name, failure.finding, is_failure=True, fault="none"), failure.evidence)
        except _NO_VERDICT as error:
            result = Result(name, Finding(Verdict.UNDECIDED, str(error)))
            has_started = not isinstance(error, NotStarted)
        if problem := self._stage.sink_relay.connect_error:
            self.notes.add(f"the sink at {problem}")
        warnings = self._broker_warnings.take()
        if not has_started:
            reason = with_unsupported_request(result.finding.reason, warnings)
            result = replace(result, finding=result.finding._replace(reason=reason))
        if name == REFERENCE and not result.needs_attention:
            self.notes.update(f"a broker says: {each}" for each in warnings)
        seconds = time.monotonic() - started
        result = replace(result, seconds=seconds, log=result.log or self._stage.log_tail(), broker_warnings=warnings)
        self._write(f"{result.seconds:3.0f} s  {verdict_text(result)}\n")
        return result

    async def _take_reference(self) -> Result:
        await self._stage.load_input()
        take = take_driven_reference if self._stage.plan.drive else take_reference
        reference, self.profile = await take(self._stage)
        controls = Controls(self._stage, self.profile, reference)
        tracked = self.profile.tracked = None if reference.is_partial else await controls.find_main()
        self.controls = controls
        if reference.is_partial:
            reason = (
                f"two runs without faults have only {len(reference.records)} records in common, so some may be lost"
            )
            advice = (
                "if each input must have an output, pass --every-input; if the output depends on the order of "
                "partitions, use --check"
            )
            return Result(REFERENCE, Finding(Verdict.UNDECIDED, f"{reason} -> {advice}"))
        if tracked is None:
            reason = "the output does not show the loss of an input that others follow"
            advice = "give each input a key of its own, or let the output or --check show what each input changes"
            return Result(REFERENCE, Finding(Verdict.UNDECIDED, f"{reason} -> {advice}"))
        compared = [
            f"; {topic} compared by {', '.join(names)}"
            for topic, names in reference.fields.items()
            if VALUE not in names
        ]
        inputs = describe_inputs(reference.tracer, reference.records, reference.records)
        if inputs not in ("", f"{reference.input_count} written"):
            compared.insert(0, f" ({inputs})")
        reason = f"{count(reference.input_count, 'record')} in, {len(reference.records)} out{''.join(compared)}"
        return Result(REFERENCE, Finding(Verdict.RIGHT, f"{reason}; the tracked input is {tracked.name}"))

    async def _try(self, name: str, controls: Controls) -> Result:
        scenario = SCENARIOS[name]
        stage = self._stage
        if not used_features(self.profile, len(stage.cluster.local.nodes), stage.plan)[scenario.needs]:
            return Result(name, Finding(Verdict.SKIPPED, f"needs {scenario.needs}"))
        results, trials = [], []
        for aim in aims_of(scenario, self.profile, stage.plan, controls.reference):
            for tracked in starting_points(scenario, aim, self.profile, stage.plan):
                result, trial = await self._try_at(name, controls, aim, tracked)
                if result.is_failure:
                    return result
                results.append(result)
                trials.append(trial)
        if self.profile.tracked is None:
            results.append(Result(name, Finding(Verdict.UNDECIDED, "no loss was seen, but there is no tracked input")))
        elif name in ACTIONS:
            results += await self.table.run_column(name, controls, trials, partial(self._try_at, name, controls))
        elif name == COMMIT_SCENARIO:
            results += await self.table.run_commit_row(controls, trials, partial(self._try_at, name, controls))
        return max(results, key=lambda each: (each.is_failure, each.needs_attention, bool(each.finding.reason)))

    async def _judge_again(self, trial: Trial, controls: Controls, finding: Finding) -> Finding:
        """Find out whether a field that has changed after a fault also changes without one, and leave it out then."""
        if finding.verdict is not Verdict.UNDECIDED or not finding.records or not self._may_run_again:
            return finding
        reference = controls.reference
        if reference.is_totals or reference.is_partial:
            return finding
        self._may_run_again = False
        controls.reference = without_changing_fields(reference, await run_again(self._stage, self.profile, reference))
        if controls.reference == reference:
            return finding
        self._may_run_again = True
        exactly_once = self._stage.plan.exactly_once
        again = compare(controls.reference, trial.outputs, trial.traffic.read_topics, exactly_once=exactly_once)
        return finding if again.verdict is Verdict.LOST else conclude(again, unfired=trial.unfired)

    async def _try_at(
        self, name: str, controls: Controls, aim: Aim | None, tracked: TrackedInput | None
    ) -> tuple[Result, Trial]:
        scenario = SCENARIOS[name]
        stage = self._stage
        for _ in range(_ATTEMPTS_MAX):
            reference = controls.reference
            async with new_trial_of(DrivenTrial if stage.plan.drive else Trial, stage, self.profile) as trial:
                trial.aim = (aim or trial.aim)._replace(tracked=tracked)
                if tracked:
                    await trial.advance_to(tracked, starts=name != "backlog")
                if trial.aim.write:
                    await hit_one_write(ACTIONS[name], trial)
                elif trial.aim.at_commit:
                    await hit_the_commit(trial)
                else:
                    await scenario.inject(trial)
                    trial.end_faults()
                if trial.aim.lone_topic:
                    # The brokers or the REST proxy may write this topic. The summary then names it as not tested.
                    trial.unfired = ""
                if aim:
                    trial.unfired = trial.unfired or missing_proof(aim, self.profile)
                self.hit_topics |= trial.traffic.hit_topics
                finding = await (
                    finish_driven(trial, reference) if isinstance(trial, DrivenTrial) else finish(trial, reference)
                )
            self.written_topics |= trial.traffic.written
            log = stage.log_tail()
            finding = await controls.allow_for_dead_letters(trial, finding)
            finding = await self._judge_again(trial, controls, finding)
            if name in ACTIONS:
                finding = _doubt_after_a_stall(trial, finding)
            is_accepted = finding.passes(exactly_once=stage.plan.exactly_once)
            if trial.aim.at_commit and trial.retry_reason:
                # A right program need not repeat a failed commit, so this stall gets no warning.
                trial.gaps.append("how the program continues after a failed commit, as it finished only in a new start")
                break
            # After errors, a program may pause for long. Its gaps say so, and a further attempt would end alike.
            may_pause = trial.aim.with_errors or (trial.aim.write and trial.aim.sinks)
            if may_pause or not (trial.retry_reason and is_accepted):
                break
        else:
            self.notes.add(f"{name}: {trial.retry_reason}")
        self.notes |= trial.traffic.warnings()
        if action := trial.aim.at_commit:
            habit = scenario.if_lost if action == "hold" else Habit.NO_REWIND
            scenario, aim = scenario._replace(what=COMMIT_FAULTS[action].what, if_lost=habit), None
        fault = f"{scenario.what} ({trial.aim.place})" if action or (aim and aim.place) else scenario.what
        result = Result(name, finding, fault=fault, requests=trial.story, log=log, inputs=trial.inputs_text)
        if is_accepted:
            place = f" ({aim.place})" if aim and (aim.sinks or aim.write) else ""
            self.gaps += [f"in {name}{place}, {each}" for each in trial.gaps]
            self.notes |= guessed_dead_letters(stage.plan, reference, trial.dead_letter_topics)
            if trial.doubt_about_topics:
                self.gaps.append(f"in {name}, the topics beside the doubled rows: {trial.doubt_about_topics}")
        if is_accepted or finding.verdict is Verdict.UNDECIDED:
            return result, trial
        self.profile.has_lost |= finding.verdict is Verdict.LOST
        if skipped := trial.traffic.skipped & trial.ends.keys():
            topic, partition = min(skipped)
            trial.evidence.note(Habit.LATEST, f"the first fetch of {topic}/{partition} began after its records")
        if finding.verdict is Verdict.DOUBLED:
            return _with_cause(replace(result, is_failure=True), trial.evidence, scenario.if_doubled), trial
        lost = {position for each in finding.records for position in reference.tracer.sources(each)}
        if lost and all(map(trial.was_delivered_again, lost)):
            trial.evidence.note(Habit.EARLY_MARKER, "a start without faults read the lost inputs again")
        return _with_cause(replace(result, is_failure=True), trial.evidence, scenario.if_lost, aim), trial


def _doubt_after_a_stall(trial: Trial, finding: Finding) -> Finding:
    """A program that passes over a last input without a commit gets that input again, so the output shows no loss."""
    tracked = trial.profile.tracked
    is_accepted = finding.passes(exactly_once=trial.stage.plan.exactly_once)
    if is_accepted and trial.retry_reason and tracked and not tracked.has_successor:
        reason = "the program left its input unfinished, and no input follows the tracked input"
        return Finding(Verdict.UNDECIDED, f"{reason} -> give each input a key of its own")
    return finding


def _with_cause(result: Result, evidence: Evidence, usual: Habit | None = None, aim: Aim | None = None) -> Result:
    """Name the habit that the requests show, or else the `usual` one if they allow it.

    Its cure is for the writes of `aim`, or without one for the place of the finding's records.
    """
    is_sink = bool(aim.sinks) if aim else all(each.topic == CHECK for each in result.finding.records)
    if cause := evidence.cause_of(result.finding.verdict, is_sink=is_sink):
        return replace(result, habit=cause.habit.text(is_sink=is_sink), evidence=cause.fact)
    if usual and (habit := evidence.possible(usual, is_sink=is_sink)):
        return replace(result, habit=habit.text(is_sink=is_sink))
    return result
