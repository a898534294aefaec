"""Finds tracked inputs by control runs, which have no faults.

An input can be tracked if the judge rejects a run without that input, and accepts a run with it in the same order.
"""

from collections.abc import AsyncIterator, Collection, Sequence
from dataclasses import replace

from client import ConsumerRecord
from testkit.verdict.driven import DrivenTrial
from testkit.verdict.fields import CHECK, Output
from testkit.verdict.findings import Finding, Undecided, Verdict
from testkit.verdict.judge import compare, conclude, difference
from testkit.verdict.outcome import QUIET_S, Outcome, finish
from testkit.verdict.reference import Reference, without_changing_fields
from testkit.verdict.stage import Stage
from testkit.verdict.tracked_input import TrackedInput, Write, in_place, numbered, proposals
from testkit.verdict.trial import Profile, Trial, new_trial, new_trial_of


class Controls:
    """The tracked inputs of one command, each measured when it is first needed.

    Its methods raise KafkaError, TimeoutError and Undecided.
    """

    def __init__(self, stage: Stage, profile: Profile, reference: Reference) -> None:
        #: The runs add what they show: superseded rows, and fields that change by themselves.
        self.reference = reference
        self._stage = stage
        self.profile = profile
        #: Whether a control run and its repetition have both ended with uncommitted input.
        self.has_unfinished_runs = False
        self._found: list[TrackedInput] = []
        self._tried: list[TrackedInput] = []

    async def find_main(self) -> TrackedInput | None:
        """Return the tracked input for all scenarios, if there is one."""
        stage = self._stage
        if stage.plan.drive:
            # The judge requires each accepted id by name, and the reference has shown that a reset removes the ids.
            async with new_trial_of(DrivenTrial, stage, self.profile) as trial:
                await trial.start()
                await trial.until(lambda: False, QUIET_S)
                self._found.append(in_place(stage.records, 0)._replace(writes=await _writes_of_next_input(trial)))
            return self._found[0]
        for proposal in self._proposals():
            if proposal.has_successor and (tracked := await self._measure(proposal)):
                return tracked
        proposal = await self._search()
        # Without a successor, only a missing commit shows that the program has passed over the tracked input.
        return await self._measure(proposal) if proposal.has_successor or not self.profile.needs_stop else None

    async def tracked_inputs(self) -> AsyncIterator[TrackedInput]:
        """Yield the main tracked input, and then the others."""
        for each in list(self._found):
            yield each
        for proposal in self._proposals():
            if tracked := await self._measure(proposal):
                yield tracked

    def has_tracked_input_for(self, write: Write) -> bool:
        """Return whether one of the tracked inputs that are known so far causes this write."""
        return any(write in each.writes for each in self._found)

    async def allow_for_dead_letters(self, trial: Trial, finding: Finding) -> Finding:
        """Accept changed rows if a run without the dead-lettered inputs leaves the same rows.

        A row that both runs lack gives no verdict, as the inputs that should have updated it have no dead letters.
        """
        if finding.is_whole or not any(each.topic == CHECK for each in finding.records):
            return finding
        if self._stage.plan.drive or not (absent := self.reference.tracer.account(trial.outputs).dead_lettered):
            return finding
        control, outputs = await self._run_without(self._stage.records, absent)
        if finding.verdict is Verdict.LOST:
            if control.verdict is not Verdict.LOST or not set(finding.records) <= set(control.records):
                return finding
            if any(each.topic == CHECK for each in outputs if each not in trial.outputs):
                return finding
            reason = f"{finding.reason}, as in a run without the dead-lettered inputs"
            return Finding(Verdict.UNDECIDED, f"{reason} -> give each input a key of its own")
        if self.reference.tracer.with_shared_ids(absent):
            # The control run may also lack an input that has no dead letter.
            return finding
        reference = replace(self.reference, superseded=[each for each in outputs if each.topic == CHECK])
        again = compare(reference, trial.outputs, trial.traffic.read_topics)
        return conclude(again, unfired=trial.unfired) if again.is_whole else finding

    def _proposals(self) -> list[TrackedInput]:
        plan = self._stage.plan
        return [] if plan.drive else [*proposals(self._stage.records, self.reference, can_overwrite=plan.can_overwrite)]

    async def _search(self) -> TrackedInput:
        """Find by bisection how many of the first inputs can be absent unnoticed, and propose the next one."""
        records = self._stage.records
        unnoticed, noticed = 0, len(records)
        while noticed - unnoticed > 1:
            middle = (unnoticed + noticed) // 2
            finding, _ = await self._run_without(records, range(middle))
            unnoticed, noticed = (middle, noticed) if self._passes(finding) else (unnoticed, middle)
        return in_place(records, unnoticed)

    def _passes(self, finding: Finding) -> bool:
        return finding.passes(exactly_once=self._stage.plan.exactly_once)

    async def _measure(self, proposal: TrackedInput) -> TrackedInput | None:
        """Return the proposal with its writes, if it is new and the judge notices its loss."""
        if proposal in self._tried:
            return None
        self._tried.append(proposal)
        finding, outputs = await self._run_without(proposal.records, [proposal.lead_count])
        if self._passes(finding):
            return None
        writes: tuple[Write, ...] | None
        topics = [each.topic for each in finding.records]
        has_one_per_topic = finding.verdict is Verdict.LOST and len(set(topics)) == len(topics)
        if has_one_per_topic and not (self._stage.plan.can_overwrite or self.profile.sinks):
            # The reference is the run with this input, and the missing records are its writes.
            writes = tuple(Write("", each) for each in topics)
        elif (writes := await self._run_with(proposal, outputs)) is None:
            return None
        changes_outputs = self.reference.is_totals or finding.verdict is not Verdict.LOST
        self._found.append(proposal._replace(writes=writes, changes_outputs=changes_outputs))
        return self._found[-1]

    async def _run_without(
        self, records: Sequence[ConsumerRecord], absent: Collection[int]
    ) -> tuple[Finding, list[Output]]:
        """Repeat a run in which a pause of the program may have caused the difference, and not the absent inputs."""
        finding, outputs, is_finished = await self._run_once_without(records, absent)
        if is_finished or self.has_unfinished_runs or self._passes(finding):
            return finding, outputs
        sources = [self.reference.tracer.sources(each) for each in finding.records]
        is_explained = [*records] == self._stage.records and all(each and each <= {*absent} for each in sources)
        if not (finding.verdict is Verdict.LOST and sources and is_explained):
            finding, outputs, is_finished = await self._run_once_without(records, absent)
            self.has_unfinished_runs = not is_finished
        return finding, outputs

    async def _run_once_without(
        self, records: Sequence[ConsumerRecord], absent: Collection[int]
    ) -> tuple[Finding, list[Output], bool]:
        """Return the finding, the outputs, and whether the program has committed all of its input."""
        is_finished = False
        async with new_trial(self._stage, self.profile) as trial:
            outcome = Outcome(trial)
            trial.unfed = [each for position, each in enumerate(records) if position not in absent]
            await trial.start()
            await trial.feed()
            try:
                is_finished = await outcome.run_to_the_end()
                # A check command may read the input topic, which still has a record that a program has lost.
                trial.unfed = [records[position] for position in sorted(absent)]
                await trial.feed()
                await outcome.collect()
            except Undecided as error:
                # The program or the check command fails without this input, so its loss would be no pass either.
                return Finding(Verdict.UNDECIDED, str(error)), [], is_finished
            return outcome.finding(self.reference), outcome.outputs, is_finished

    async def _run_with(self, proposal: TrackedInput, without: Sequence[Output]) -> tuple[Write, ...] | None:
        """Return the writes of the input, or None if its absence is not what the judge has noticed in `without`."""
        reference = self.reference
        async with new_trial(self._stage, self.profile) as trial:
            before = Outcome(trial)
            try:
                await trial.advance_to(proposal)
                await trial.start()
                if proposal.lead_count:
                    await before.check()
                writes = await _writes_of_next_input(trial)
                finding = await finish(trial, reference)
            except Undecided:
                # The program may depend on the user's order of the inputs.
                return None
        is_in_place = proposal == in_place(self._stage.records, proposal.lead_count)
        if finding.verdict is Verdict.UNDECIDED and finding.records and is_in_place:
            reference = without_changing_fields(reference, trial.outputs)
            if self._passes(compare(reference, without)):
                return None
            finding = compare(reference, trial.outputs)
        if not (finding.is_whole if is_in_place else finding.verdict is Verdict.RIGHT):
            return None
        changed = [each for each in difference(reference, without).unknown if each.topic == CHECK]
        # Where many rows change, the cause may be a serial number, which a harmless fault changes too.
        superseded = (*reference.superseded, *before.outputs, *(changed if len(changed) == 1 else ()))
        self.reference = replace(reference, superseded=superseded)
        return writes


async def _writes_of_next_input(trial: Trial) -> tuple[Write, ...]:
    trial.writes.clear()
    await trial.feed(0)
    await trial.await_work()
    await trial.until(lambda: trial.writes, QUIET_S if trial.profile.writes_somewhere else 0)
    return numbered([write for write, _ in trial.writes])
