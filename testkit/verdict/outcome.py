"""Lets the program finish its input, and collects the facts for the reference or for a verdict."""

import asyncio
import time
from collections.abc import Callable, Sequence
from typing import Final

from client import ConsumerRecord
from cluster.ids import TopicPartition
from testkit.verdict.accounting import describe_inputs, doubt_a_guessed_id, judge_every_input
from testkit.verdict.causes import Evidence
from testkit.verdict.fields import CHECK, Output
from testkit.verdict.findings import Finding, Undecided, Verdict
from testkit.verdict.judge import compare, conclude, dead_letter_topics, is_beyond_repair
from testkit.verdict.reference import Reference, make_reference
from testkit.verdict.stage import INTERNAL_TOPIC, Stage
from testkit.verdict.tracing import Tracer
from testkit.verdict.trial import Profile, Trial, new_trial
from tools.verify.exit_codes import EXIT_LOST, EXIT_VIOLATION

_CHECK_VERDICTS: Final = {EXIT_LOST: Verdict.LOST, EXIT_VIOLATION: Verdict.DOUBLED}
_LOOK_S: Final = 0.2
#: Longer than the 5 s between automatic commits in most libraries.
_USUAL_PAUSE_S: Final = 7.0
#: Longer than the 30 s between the commits of Kafka Streams.
_LONG_PAUSE_S: Final = 35.0
QUIET_S: Final = 1.5
_ROUNDS_MAX: Final = 4
#: A program that keeps working is awaited for this many times --timeout.
_BUSY_TIMEOUTS_MAX: Final = 3

Judge = Callable[[list[Output]], Finding]


class Failure(Exception):
    """The error for a program that loses records without any fault, so that there can be no reference."""

    def __init__(self, finding: Finding, evidence: Evidence) -> None:
        super().__init__(finding.reason)
        self.finding = finding
        self.evidence = evidence


class Outcome:
    """A reader of what the program has written and committed in one trial.

    Its methods raise KafkaError, TimeoutError and Undecided.
    """

    def __init__(self, trial: Trial) -> None:
        self._trial = trial
        self._stage = trial.stage
        self._profile = trial.profile
        self._records: list[ConsumerRecord] = []
        self._decoded: list[Output] = []
        self._rows: list[Output] = []
        self._writes_read = 0
        self.check_code = 0

    @property
    def outputs(self) -> list[Output]:
        return self._rows + [each for each in self._decoded if self._is_compared(each.topic)]

    def _is_compared(self, topic: str) -> bool:
        plan = self._stage.plan
        is_ignored = topic in self._profile.ignored or topic in plan.inputs or INTERNAL_TOPIC.search(topic)
        return topic in plan.outputs or topic in plan.dead_letters or not is_ignored

    async def _read(self, *, is_final: bool = False) -> None:
        # Some records do not pass the proxy: the dead letters of a share group, and those of the REST proxy.
        topics = {*self._trial.traffic.written, *self._stage.plan.outputs, *self._stage.plan.dead_letters}
        records = await self._stage.read(topics, is_final=is_final)
        if records != self._records:
            self._decoded = await self._stage.decode([each for each in records if self._is_compared(each.topic)])
            self._records = records

    @property
    def row_count(self) -> int:
        return len(self._rows)

    async def check(self) -> None:
        if self._stage.plan.check:
            self.check_code, printed = await self._stage.run(["sh", "-c", self._stage.plan.check])
            self._rows = [Output(CHECK, None, line) for line in sorted(printed.splitlines()) if line.strip()]

    async def _read_new_records(self) -> None:
        traffic = self._trial.traffic
        # A write is seen before the broker has it, so read again for a moment.
        if self._writes_read != traffic.writes or self._trial.idle_s < QUIET_S:
            self._writes_read = traffic.writes
            await self._read()

    async def collect(self) -> None:
        """Read everything, once the program has stopped."""
        await self._read(is_final=True)
        await self.check()
        if self.check_code not in (0, *_CHECK_VERDICTS):
            raise Undecided(f"the check command ended with {self.check_code} -> end with 0, 11 (lost) or 12 (doubled)")

    def judged_by(self, judge: Judge, judge_topics: Judge) -> Finding:
        """Judge the outputs. A check command that has found doubled rows leaves only the topics to be judged."""
        self._trial.doubt_about_topics = ""
        if (verdict := _CHECK_VERDICTS.get(self.check_code)) is None:
            return judge(self.outputs)
        topics = [each for each in self.outputs if each.topic != CHECK]
        if verdict is Verdict.DOUBLED and not (found := judge_topics(topics)).is_whole:
            if judge(self.outputs).is_whole:
                self._trial.doubt_about_topics = (
                    f"{found.reason}, unless the lines of --check are dead letters -> let it print only stored records"
                )
            elif found.verdict is Verdict.LOST:
                return found
            else:
                self._trial.doubt_about_topics = found.reason
        return Finding(verdict, f"the check command ended with {self.check_code}", self._rows)

    def finding(self, reference: Reference) -> Finding:
        read_topics, exactly_once = self._trial.traffic.read_topics, self._stage.plan.exactly_once

        def judge(found: list[Output]) -> Finding:
            return compare(reference, found, read_topics, exactly_once=exactly_once)

        rows = [each for each in reference.records if each.topic == CHECK]
        return self.judged_by(judge, lambda found: judge(rows + found))

    async def _group_offsets(self, group: str) -> dict[TopicPartition, int]:
        admin = self._stage.admin
        if group in self._trial.traffic.share_groups:
            return {each.partition: each.start_offset or 0 for each in await admin.list_share_group_offsets(group)}
        return {key: each.offset for key, each in (await admin.list_group_offsets(group)).items()}

    async def reread_count(self) -> int:
        """Return how much of the input the last start has asked for, or a share group can still deliver."""
        if not self._trial.traffic.share_groups:
            return self._trial.reread_count
        return 0 if await self.is_committed() else len(self._stage.records)

    async def is_committed(self, *, with_input: bool = True) -> bool:
        """Return whether the groups have committed the input, and the records that the program wrote for itself."""
        ends = {key: end for key, end in self._trial.ends.items() if end and with_input}
        subscriptions = self._profile.subscriptions.union(
            next((start.subscriptions for start in reversed(self._trial.traffic.starts) if start.subscriptions), ())
        )
        offered = self._trial.traffic.offered
        # A share group also passes the records that it has given up.
        if not self._trial.traffic.share_groups and any(offered.get(key, 0) < end for key, end in ends.items()):
            return False
        ends |= {TopicPartition(each.topic, each.partition): each.offset + 1 for each in self._records}
        for group, topic in subscriptions:
            found = await self._group_offsets(group)
            if any(key.topic == topic and found.get(key, 0) < end for key, end in ends.items()):
                return False
        return True

    async def run(self, idle_limit_s: float, enough: Reference | None = None) -> bool:
        """Keep the program running until it has committed all, or written `enough`. Return False if it idles before."""
        trial = self._trial
        deadline = time.monotonic() + _BUSY_TIMEOUTS_MAX * trial.timeout_s
        while time.monotonic() < deadline:
            await self._read_new_records()
            if (enough and self.finding(enough).is_whole) or await self.is_committed():
                return True
            if trial.is_running:
                if trial.idle_s > (idle_limit_s if trial.is_reading else trial.timeout_s):
                    return False
            elif trial.has_fetched_all and trial.has_ended_well:
                return False
            await trial.keep_running()
            await asyncio.sleep(_LOOK_S)
        raise Undecided("the program does not finish its input -> use fewer records, or raise --timeout")

    async def run_to_the_end(self) -> bool:
        """Let a program without faults finish its input, and stop it. Return whether it has committed all."""
        profile = self._profile
        await self.run(profile.pause_s + (QUIET_S if profile.needs_stop else _USUAL_PAUSE_S))
        await self.linger(lambda: 2 * profile.linger_s + _LOOK_S)
        await self._trial.stop()
        return await self.is_committed()

    async def linger(self, quiet_s: Callable[[], float]) -> float:
        """Wait until the output has not grown for `quiet_s()`, as work may follow a commit. Return the longest gap."""
        trial = self._trial
        started = time.monotonic()
        changed = started
        gap_s = 0.0
        await self.check()
        while trial.is_running and time.monotonic() < changed + quiet_s():
            if changed > started + gap_s + trial.timeout_s:
                raise Undecided("the program keeps writing after its input -> name the topics that count with --output")
            before = self._writes_read, len(self._rows)
            await asyncio.sleep(min(quiet_s(), QUIET_S) / 2)
            await self._read_new_records()
            await self.check()
            if before != (self._writes_read, len(self._rows)):
                changed, gap_s = time.monotonic(), max(gap_s, time.monotonic() - changed)
        return gap_s

    @property
    def patience_s(self) -> float:
        """How long to wait for a missing record. Only a program with state, such as an outbox, can still have it."""
        traffic = self._trial.traffic
        stage = self._stage
        if stage.plan.settle_ms is not None:
            return stage.plan.settle_ms / 1000
        has_state = stage.has_state or any(key.topic in traffic.written for key in traffic.current_start.last_fetch)
        return _LONG_PAUSE_S if has_state else _USUAL_PAUSE_S


async def take_reference(stage: Stage) -> tuple[Reference, Profile]:
    """Run the program twice without faults. Raises Failure."""
    profile = Profile()
    plan = stage.plan
    first, subscriptions, is_committed = await _undisturbed(stage, profile, _USUAL_PAUSE_S)
    if not is_committed:
        # SIGTERM does not make the program commit, or has interrupted it.
        first, subscriptions, _ = await _undisturbed(stage, profile, _LONG_PAUSE_S)
    if not first and not plan.check:
        raise Undecided("the program wrote no records -> create its topics with --output; for a database, use --check")
    second, again, _ = await _undisturbed(stage, profile, profile.pause_s + _USUAL_PAUSE_S, len(first))
    # A group whose id changes with each start is left out.
    profile.subscriptions = subscriptions & again
    profile.outputs = {each.topic for each in first} - {CHECK}
    check_the_sinks(stage, profile)
    tracer = Tracer(await stage.decode(stage.records), first, plan.id_fields, plan.dead_letters)
    reference = make_reference(
        first,
        second,
        len(stage.records),
        plan.id_fields,
        totals=plan.totals,
        tracer=tracer,
        ignored_fields=plan.ignored_fields,
    )
    await check_the_check(stage, first)
    return reference, profile


async def run_again(stage: Stage, profile: Profile, reference: Reference) -> list[Output]:
    """Return the output of a further run without faults. Raises Failure."""
    outputs, _, _ = await _undisturbed(stage, profile, profile.pause_s + _USUAL_PAUSE_S, len(reference.records))
    return outputs


def check_the_sinks(stage: Stage, profile: Profile) -> None:
    """Raise Undecided if the program has bypassed the relay."""
    if stage.plan.sinks and not profile.sinks:
        names = " or ".join(each.variable for each in stage.plan.sinks)
        raise Undecided(f"the program sent nothing to the address in {names} -> take the address from that variable")


async def check_the_check(stage: Stage, outputs: Sequence[Output]) -> None:
    """Raise Undecided if the check command could not show a loss."""
    if stage.plan.check:
        await stage.reset()
        code, printed = await stage.run(["sh", "-c", stage.plan.check])
        lines_after_reset = sum(bool(line.strip()) for line in printed.splitlines())
        if code == 0 and lines_after_reset >= sum(each.topic == CHECK for each in outputs):
            raise Undecided(
                "the check command finds as much after a reset as after a run -> let --check print a line for each "
                "stored record, and let --reset delete them"
            )


async def _undisturbed(
    stage: Stage, profile: Profile, idle_limit_s: float, expected: int = 0
) -> tuple[list[Output], set[tuple[str, str]], bool]:
    """Update `profile`. Return the output, the groups with their topics, and whether they have committed all."""
    async with new_trial(stage, profile) as trial:
        outcome = Outcome(trial)
        traffic = trial.traffic
        named = set(stage.plan.outputs)
        trial.is_reference = True
        await trial.start()
        # What is written before any input, such as an announcement of the start, is not an output.
        profile.ignored |= traffic.written - named
        if expected:
            # Other batches, and another order of the partitions, so that an output which depends on them differs.
            trial.unfed.sort(key=lambda each: -each.partition)
            for share in (0.13, 0.3):
                await trial.feed(share)
                await trial.until(lambda: trial.has_fetched_all, QUIET_S)
        await trial.feed()

        def quiet_s() -> float:
            size = len(outcome.outputs)
            if outcome.check_code or size < expected or not (size or stage.plan.check):
                return profile.linger_s + outcome.patience_s
            # In the first run, fewer outputs than inputs may be the work of a filter.
            return _LOOK_S if expected or size >= len(stage.records) else _USUAL_PAUSE_S

        profile.needs_stop = not await outcome.run(idle_limit_s)
        profile.pause_s = max(profile.pause_s, trial.longest_pause_s)
        if not profile.needs_stop:
            profile.linger_s = max(profile.linger_s, await outcome.linger(quiet_s))
        await trial.stop()
        await outcome.collect()
        if outcome.check_code:
            raise Undecided(f"the check command ended with {outcome.check_code} after a run without faults")
        if stage.plan.every_input and (await outcome.is_committed() or idle_limit_s > _USUAL_PAUSE_S):
            await _require_every_input(trial, outcome)
        profile.apis |= traffic.apis
        profile.ignored |= traffic.written - named if named else set()
        subscriptions = {each for start in traffic.starts for each in start.subscriptions}
        return outcome.outputs, subscriptions, await outcome.is_committed()


async def _require_every_input(trial: Trial, outcome: Outcome) -> None:
    """Raise Failure if an input has no output, even after a further start."""
    plan = trial.stage.plan
    inputs = await trial.stage.decode(trial.stage.records)

    def finding() -> Finding:
        outputs = outcome.outputs
        tracer = Tracer(inputs, outputs, plan.id_fields, plan.dead_letters)
        return doubt_a_guessed_id(judge_every_input(tracer, outputs), tracer, outputs, plan.id_fields)

    if finding().is_whole:
        return
    await trial.start()
    await outcome.run(trial.profile.pause_s + _USUAL_PAUSE_S)
    await outcome.linger(lambda: 0 if finding().is_whole else outcome.patience_s)
    await trial.stop()
    await outcome.collect()
    unfinished = "" if await outcome.is_committed() else "the program has not committed its input -> let it commit"
    if (found := finding()).is_whole:
        return
    if (found := conclude(found, unfinished=unfinished)).verdict is Verdict.LOST:
        raise Failure(found, trial.evidence)
    raise Undecided(found.reason)


async def finish(trial: Trial, reference: Reference) -> Finding:
    """Feed the rest of the input, and judge. A record is lost only if a further start does not ask for it again."""
    outcome = Outcome(trial)
    profile = trial.profile
    plan = trial.stage.plan
    # Where doubles are allowed, a whole output ends the scenario: the last input follows all that is read again.
    enough = reference if trial.unfed and reference.is_distinct and not (plan.exactly_once or plan.check) else None

    def quiet_s() -> float:
        if outcome.finding(reference).is_whole:
            return 2 * profile.linger_s if plan.exactly_once or not reference.is_distinct else 0
        if number == 0:
            # The next start can still write the missing records.
            return 2 * profile.linger_s
        return max(2 * profile.linger_s, QUIET_S if profile.has_lost else outcome.patience_s)

    await trial.start()
    await trial.feed()
    # The time under a fault is no stall, even if no input was left to feed.
    trial.mark_active()
    for number in range(_ROUNDS_MAX):
        earlier_count = len(outcome.outputs)
        idle_limit_s = profile.pause_s + (QUIET_S if profile.needs_stop else _USUAL_PAUSE_S) * 2**number
        if not await outcome.run(idle_limit_s, enough) and trial.is_running and not profile.needs_stop:
            trial.retry_reason = (
                "the program stalled, and its new start can hide a loss -> let it exit on such an error"
            )
        await outcome.linger(quiet_s)
        if enough and outcome.finding(reference).is_whole:
            await trial.kill()
        else:
            await trial.stop()
        await outcome.collect()
        finding = outcome.finding(reference)
        trial.outputs = outcome.outputs
        trial.dead_letter_topics = dead_letter_topics(reference, outcome.outputs, trial.traffic.read_topics)
        trial.inputs_text = describe_inputs(reference.tracer, reference.records, outcome.outputs)
        new_count = len(outcome.outputs) - earlier_count
        is_over = (
            number > 0
            and is_beyond_repair(reference, outcome.outputs, await outcome.reread_count(), new_count)
            and await outcome.is_committed(with_input=False)
        )
        if is_over or (finding.is_whole and (not plan.exactly_once or await outcome.is_committed())):
            return conclude(finding, unfinished="" if finding.is_whole else trial.loss_excuse, unfired=trial.unfired)
        if number + 1 < _ROUNDS_MAX:
            await trial.start()
    unfinished = "the program reads a part of its input again at each start -> let it commit its last records"
    return conclude(finding, unfinished=unfinished, unfired=trial.unfired)
