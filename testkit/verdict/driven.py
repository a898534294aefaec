"""Tests a service that reads no topic. The user's command calls the service, and prints the ids that it accepted."""

import asyncio
import itertools
import os
import signal
import tempfile
import time
from collections import Counter
from contextlib import ExitStack
from functools import partial
from typing import Final

from client import Producer
from testkit.verdict.accounting import judge_accepted, judge_every_input, topics_in_place_of_outputs
from testkit.verdict.fields import Output
from testkit.verdict.findings import Finding, NotStarted, Undecided, Verdict
from testkit.verdict.judge import conclude
from testkit.verdict.outcome import QUIET_S, Failure, Judge, Outcome, check_the_check, check_the_sinks
from testkit.verdict.program import Program
from testkit.verdict.reference import Reference
from testkit.verdict.stage import DRIVE, POLL_S, Stage
from testkit.verdict.tracing import Tracer
from testkit.verdict.trial import Profile, Trial, new_trial_of

#: The ids with which the service is called until it is up. They are above those of the input.
_FIRST_PROBE_ID: Final = 8_000_001
_PROBE_PAUSE_S: Final = 0.2
_PRINTED_BYTES_MAX: Final = 2**20


class DrivenTrial(Trial):
    """A trial whose input is calls of the --drive command. An accepted id takes the place of a commit."""

    def __init__(self, stage: Stage, profile: Profile, producer: Producer) -> None:
        super().__init__(stage, profile, producer)
        self.offered: list[Output] = []
        self.accepted: list[Output] = []
        self._calls: list[asyncio.Task[None]] = []
        self._probe_ids = itertools.count(_FIRST_PROBE_ID)
        #: The number of the last start that has accepted an id, and the number of all such probes.
        self._ready_start = 0
        self._probe_count = 0

    def has_offered(self, share: float) -> bool:
        return len(self.accepted) - self._probe_count >= max(1, share * self.size)

    @property
    def is_done_with_input(self) -> bool:
        return self.has_fetched_all

    @property
    def is_reading(self) -> bool:
        return self._ready_start == len(self.traffic.starts)

    @property
    def has_fetched_all(self) -> bool:
        return all(each.done() for each in self._calls)

    async def start(self) -> None:
        """Return once the service has accepted an id."""
        deadline = time.monotonic() + self.timeout_s
        await self.keep_running()
        while not self.is_reading:
            if time.monotonic() > deadline:
                raise NotStarted(
                    f"after {self.timeout_s:g} s the service has accepted no id -> let --drive send each id from its "
                    "standard input, and print the accepted ones"
                )
            if await self._drive([b"%d" % next(self._probe_ids)]):
                self._ready_start = len(self.traffic.starts)
                self._probe_count += 1
            else:
                await asyncio.sleep(_PROBE_PAUSE_S)
                await self.keep_running()

    async def feed(self, share: float = 1.0) -> None:
        """Start the command for this share of the ids, and do not wait for it."""

        async def call(ids: list[bytes]) -> None:
            await self._drive(ids)

        if records := self.next_records(share):
            del self.unfed[: len(records)]
            self._calls.append(asyncio.create_task(call([each.value or b"" for each in records])))
            self.mark_active()

    async def await_calls(self) -> None:
        while not self.has_fetched_all:
            await self.until(lambda: self.has_fetched_all, self.timeout_s, restarts=True)
        for each in self._calls:
            each.result()

    async def close(self) -> None:
        for each in self._calls:
            each.cancel()
        await asyncio.gather(*self._calls, return_exceptions=True)
        await super().close()

    async def _drive(self, ids: list[bytes]) -> int:
        """Run the command, and return how many ids it has printed. Its exit code does not count."""
        stage = self.stage
        self.offered += [Output(DRIVE, None, each) for each in ids]
        deadline = time.monotonic() + 2 * self.timeout_s
        printed_count = 0
        with ExitStack() as stack:
            given, output = (stack.enter_context(tempfile.TemporaryFile()) for _ in range(2))
            given.writelines(each + b"\n" for each in ids)
            given.seek(0)
            variables = stage.variables(stage.target.bootstrap_servers)
            command = Program(["sh", "-c", stage.plan.drive or ""], variables, output, stage.log, given)
            stack.callback(command.send, signal.SIGKILL)
            while time.monotonic() < deadline:
                has_ended = command.exit_code is not None
                *lines, rest = os.pread(output.fileno(), _PRINTED_BYTES_MAX, 0).split(b"\n")
                printed = [text for line in (*lines, rest if has_ended else b"") if (text := line.strip())]
                for each in printed[printed_count:]:
                    self._accept(each)
                printed_count = len(printed)
                if has_ended:
                    return printed_count
                await asyncio.sleep(POLL_S)
        raise Undecided("the --drive command has not ended -> give its calls a time limit, or raise --timeout")

    def _accept(self, accepted_id: bytes) -> None:
        self.accepted.append(Output(DRIVE, None, accepted_id))
        self.traffic.commits += 1
        self.traffic.lines.append(f"-- accepted {accepted_id.decode(errors='backslashreplace')}")
        self.evidence.on_commit(is_write_held=self.is_write_held, is_answer=True)
        self.mark_active()


async def _run_to_the_end(trial: DrivenTrial, judge: Judge, judge_topics: Judge) -> tuple[Finding, list[Output]]:
    """Call the service with the remaining ids, and judge. An id is lost only if a further start does not write it."""
    outcome = Outcome(trial)

    def finding() -> Finding:
        return outcome.judged_by(judge, judge_topics)

    def quiet_s() -> float:
        if finding().is_whole:
            return QUIET_S if trial.stage.plan.exactly_once else 0
        return QUIET_S if trial.profile.has_lost else outcome.patience_s

    await trial.await_calls()
    for _ in range(2):
        await trial.start()
        await trial.feed()
        await trial.await_calls()
        await outcome.linger(quiet_s)
        await trial.stop()
        await outcome.collect()
        if finding().is_whole:
            break
    repeated, times = Counter(trial.accepted).most_common(1)[0]
    if times > 1:
        name = (repeated.value or b"").decode(errors="backslashreplace")
        raise Undecided(f"--drive printed {name} twice -> send the ids from its standard input, and print nothing else")
    return finding(), outcome.outputs


async def take_driven_reference(stage: Stage) -> tuple[Reference, Profile]:
    """Run the service once without faults, to learn where its outputs have the ids. Raises Failure."""
    profile = Profile()
    plan = stage.plan
    async with new_trial_of(DrivenTrial, stage, profile) as trial:

        def tracer_for(outputs: list[Output]) -> Tracer:
            # The service may write an id although the call has failed.
            inputs = list(dict.fromkeys((*trial.accepted, *trial.offered)))
            return Tracer(inputs, outputs, plan.id_fields, plan.dead_letters).for_inputs(list(trial.accepted))

        def judge(outputs: list[Output]) -> Finding:
            return judge_every_input(tracer_for(outputs), outputs)

        trial.is_reference = True
        # It is not yet known which ids the topics should have.
        finding, outputs = await _run_to_the_end(trial, judge, lambda _: Finding(Verdict.RIGHT))
        if finding.verdict is Verdict.UNDECIDED:
            raise Undecided(finding.reason)
        if finding.verdict is not Verdict.RIGHT:
            raise Failure(finding, trial.evidence)
        if not trial.has_offered(1 / 2):
            raise Undecided(f"without faults the service accepted only {len(trial.accepted)} ids -> check --drive")
        profile.apis = trial.traffic.apis
        profile.outputs = {each.topic for each in outputs} & trial.traffic.written
        reference = Reference(outputs, {}, len(trial.accepted), tracer=tracer_for(outputs))
    check_the_sinks(stage, profile)
    await check_the_check(stage, outputs)
    return reference, profile


async def finish_driven(trial: DrivenTrial, reference: Reference) -> Finding:
    judge = partial(judge_accepted, reference, trial.accepted)
    finding, outputs = await _run_to_the_end(trial, judge, partial(judge, only_topics=True))
    trial.dead_letter_topics = topics_in_place_of_outputs(reference, trial.accepted, outputs)
    return conclude(finding, unfinished="" if finding.is_whole else trial.loss_excuse, unfired=trial.unfired)
