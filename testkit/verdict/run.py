"""Runs the reference and the scenarios on one cluster, and prints their progress and results."""

import asyncio
import logging
import signal
import time
from collections.abc import Callable, Mapping
from contextlib import aclosing
from dataclasses import replace
from typing import IO, Final

import click

from client.network.problem_log import log as client_log
from client.wording import count
from cluster.errors import KafkaError
from testkit.local.cluster import HOST, ClusterError
from testkit.proxy.relay import Proxy
from testkit.temporary.cluster_handle import ClusterHandle, helper_cluster
from testkit.verdict.judge import VALUE, Finding, Reference, Undecided, Verdict
from testkit.verdict.members import GroupAdmin
from testkit.verdict.outcome import finish, take_reference
from testkit.verdict.plan import Plan
from testkit.verdict.report import REFERENCE, Result, details, summary, verdict_text
from testkit.verdict.scenarios import LATEST, SCENARIOS, used_features
from testkit.verdict.stage import Stage
from testkit.verdict.trial import Profile, new_trial
from tools.target import Target

_SETTINGS: Final = {
    "num.partitions": "3",
    # The cluster must not remove any output.
    "log.cleaner.enable": "false",
    "log.retention.ms": "-1",
    # The rest saves time.
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "group.initial.rebalance.delay.ms": "0",
    "group.streams.initial.rebalance.delay.ms": "0",
    **{
        f"group.{kind}.{bound}heartbeat.interval.ms": "500"
        for kind in ("consumer", "streams")
        for bound in ("", "min.")
    },
}
_ATTEMPTS_MAX: Final = 3
_NO_VERDICT: Final = (Undecided, KafkaError, ClusterError, OSError)


def run_scenarios(plan: Plan, nodes: int, settings: Mapping[str, str], repeat: Callable[[str], str]) -> list[Result]:
    """`repeat` returns the command line for one scenario. Raises ClusterError, BadInput and KeyboardInterrupt."""
    # Warnings about a node that a scenario has killed would break the table.
    client_log.setLevel(logging.ERROR)
    with (
        helper_cluster(nodes, _SETTINGS | dict(settings)) as cluster,
        (cluster.local.directory / "program.log").open("a+b") as log,
    ):
        try:
            return asyncio.run(_run(plan, cluster, log, repeat))
        except asyncio.CancelledError:
            raise KeyboardInterrupt from None


async def _run(plan: Plan, cluster: ClusterHandle, log: IO[bytes], repeat: Callable[[str], str]) -> list[Result]:
    task = asyncio.current_task()
    assert task is not None
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is not signal.SIG_IGN:
            asyncio.get_running_loop().add_signal_handler(number, task.cancel)
    target = Target(bootstrap_servers=cluster.local.bootstrap_servers, timeout_ms=plan.timeout_ms, settings={})
    async with aclosing(Proxy()) as proxy, GroupAdmin(target.config()) as admin:
        servers = ",".join([f"{HOST}:{await proxy.port_for(node.port)}" for node in cluster.local.nodes])
        series = _Series(Stage(plan, cluster, target, admin, proxy, servers, log))
        results = []
        for name in (REFERENCE, *plan.scenarios):
            result = await series.run(name)
            results.append(result if name == REFERENCE else replace(result, repeat=repeat(name)))
            # With a partial reference, most further scenarios would be undecided, and slowly so.
            if series.reference is None or (series.reference.is_partial and result.is_failure):
                break
    for result in results:
        if result.needs_attention and (text := details(result)):
            click.echo(f"\n{result.name}: {result.finding.verdict}\n{text}")
    click.echo("".join(f"\nwarning: {note}" for note in sorted(series.notes)) + f"\n{summary(results)}")
    return results


class _Series:
    """The runs of one command: first the reference, then each scenario."""

    def __init__(self, stage: Stage) -> None:
        self.reference: Reference | None = None
        self.notes: set[str] = set()
        self._stage = stage
        self._profile = Profile()

    async def run(self, name: str) -> Result:
        started = time.monotonic()
        click.echo(f"{name:<22}", nl=False)
        try:
            result = await (self._take_reference() if self.reference is None else self._try(name, self.reference))
        except _NO_VERDICT as error:
            result = Result(name, Finding(Verdict.UNDECIDED, str(error)))
        result = replace(result, seconds=time.monotonic() - started, log=self._stage.log_tail())
        click.echo(f"{result.seconds:3.0f} s  {verdict_text(result)}")
        return result

    async def _take_reference(self) -> Result:
        await self._stage.load_input()
        reference, self._profile = await take_reference(self._stage)
        self.reference = reference
        if not reference.is_distinct and not reference.is_totals:
            self.notes.add("some outputs are equal, so a doubled one can hide a lost one -> give each record an id")
        if self._stage.plan.check:
            self.notes.add(
                "writes to a database cannot be held, so an automatic or asynchronous commit just before a fast write "
                "can go unnoticed -> commit only after the write"
            )
        if reference.is_partial:
            reason = f"two runs without faults have only {len(reference.records)} records in common"
            advice = "empty all buffers at SIGTERM; if the output depends on the order of partitions, use --check"
            return Result(REFERENCE, Finding(Verdict.UNDECIDED, f"{reason} -> {advice}"))
        compared = [
            f"; {topic} compared by {', '.join(names)}"
            for topic, names in reference.fields.items()
            if VALUE not in names
        ]
        reason = f"{count(reference.input_count, 'record')} in, {len(reference.records)} out{''.join(compared)}"
        return Result(REFERENCE, Finding(Verdict.RIGHT, reason))

    async def _try(self, name: str, reference: Reference) -> Result:
        scenario = SCENARIOS[name]
        stage = self._stage
        if not used_features(self._profile, len(stage.cluster.local.nodes))[scenario.needs]:
            return Result(name, Finding(Verdict.SKIPPED, f"needs {scenario.needs}"))
        for _ in range(_ATTEMPTS_MAX):
            async with new_trial(stage, self._profile) as trial:
                await scenario.inject(trial)
                requests = trial.traffic.story()
                trial.clear_faults()
                finding = await finish(trial, reference)
            is_accepted = finding.verdict is Verdict.RIGHT or (finding.is_whole and not stage.plan.exactly_once)
            if not (trial.retry_reason and is_accepted):
                break
        else:
            self.notes.add(f"{name}: {trial.retry_reason}")
        self.notes |= trial.traffic.warnings()
        habit = ""
        if finding.verdict is Verdict.LOST:
            self._profile.has_lost = True
            habit = LATEST if trial.traffic.skipped & trial.ends.keys() else scenario.if_lost
        elif finding.verdict is Verdict.DOUBLED and stage.plan.exactly_once:
            habit = scenario.if_doubled
        return Result(name, finding, is_failure=bool(habit), fault=scenario.what, habit=habit, requests=requests)
