"""Implements `blumfeld verify`. Imported only when it runs."""

import asyncio
import signal
import time
from contextlib import nullcontext, suppress
from pathlib import Path
from typing import Final

from cli.failures import EXIT_INTERRUPTED, EXIT_LOST, EXIT_VIOLATION, CommandFailed, format_error
from cli.options import Target
from cli.output import as_json, count
from cli.terminal import echo
from client.admin.admin import Admin
from client.admin.health import use_current_broker
from client.config import CONSUMER_KEYS, PRODUCER_KEYS
from cluster.errors import KafkaError
from tools.verify.history import dump
from tools.verify.report import Report, history_of
from tools.verify.workload import NOTABLE_STALL_S, Stall, Workload, WorkloadSettings

_PROGRESS_INTERVAL_S: Final = 2.0
_START_CHECK_INTERVAL_S: Final = 0.01


async def verify(
    target: Target,
    settings: WorkloadSettings,
    duration_ms: int,
    *,
    is_temporary: bool,
    history: Path | None,
    style: str,
) -> None:
    began_s = time.monotonic()

    def log(text: str) -> None:
        echo(f"{time.monotonic() - began_s:6.1f} s  {text}", err=True)

    def on_stall(stall: Stall) -> None:
        if stall.duration_s >= NOTABLE_STALL_S:
            log(f"partition {stall.partition} acknowledged nothing for {stall.duration_s * 1000:,.0f} ms")

    config = target.config({**PRODUCER_KEYS, **CONSUMER_KEYS})
    # Open the file first, so that a wrong path is reported before the run and not after it.
    with history.open("w") if history else nullcontext() as history_file:
        async with Workload(config, settings, on_stall) as workload:
            log(f"writing {count(settings.records_per_second, 'record')} a second to {settings.topic}")
            interrupted = asyncio.Event()
            asyncio.get_running_loop().add_signal_handler(signal.SIGINT, interrupted.set)
            await _wait_for_first_write(workload, interrupted, target.timeout_ms)
            end_s = time.monotonic() + duration_ms / 1000
            while workload.is_writing and not interrupted.is_set() and (left_s := end_s - time.monotonic()) > 0:
                with suppress(TimeoutError):
                    await asyncio.wait_for(interrupted.wait(), min(left_s, _PROGRESS_INTERVAL_S))
                log(_progress(workload))
            asyncio.get_running_loop().remove_signal_handler(signal.SIGINT)
            log("reading everything back")
            report = await workload.finish()
        if history_file is not None:
            history_file.write(dump(history_of(workload.writes, workload.reads)))
    echo(as_json(report.to_json()) if style == "json" else _text(report))
    if report.lost:
        raise CommandFailed(f"{settings.topic} lost {count(report.lost, 'acknowledged record')}", EXIT_LOST)
    if report.violations:
        raise CommandFailed(f"{settings.topic} broke a guarantee: {report.violations[0]}", EXIT_VIOLATION)
    if is_temporary and workload.created_topic:
        await _delete_topic(target, settings.topic)
    if not report.acknowledged and not report.stored:
        reason = format_error(workload.last_error) if workload.last_error else "the cluster did not respond"
        raise CommandFailed(f"no verdict, because no record was written: {reason}")
    if interrupted.is_set():
        raise CommandFailed("interrupted: the verdict covers only the records written until then", EXIT_INTERRUPTED)


async def _wait_for_first_write(workload: Workload, interrupted: asyncio.Event, timeout_ms: int) -> None:
    """Connecting and warming up can take longer than a short run, so the duration counts from the first record."""
    give_up_s = time.monotonic() + timeout_ms / 1000
    while time.monotonic() < give_up_s:
        if workload.writes or not workload.is_writing or interrupted.is_set():
            return
        await asyncio.sleep(_START_CHECK_INTERVAL_S)


def _progress(workload: Workload) -> str:
    text = f"sent {len(workload.writes):,}   acknowledged {workload.acknowledged:,}"
    if workload.settings.readers:
        text += f"   read back {workload.read_back:,}   lost so far {workload.lost_so_far():,}"
    stall_s = max((stall.duration_s for stall in workload.current_stalls()), default=0.0)
    return text + (f"   waiting for {stall_s:.1f} s" if stall_s else "")


def _text(report: Report) -> str:
    unknown = report.sent - report.acknowledged - report.aborted
    aborted = f"   aborted {report.aborted:,}" if report.aborted else ""
    lines = [
        f"sent {report.sent:,}   acknowledged {report.acknowledged:,}{aborted}   "
        f"outcome unknown {unknown:,}   stored {report.stored:,}",
        report.summary(),
    ]
    if report.latency_ms:
        latencies = "   ".join(f"{name} {value:,.1f} ms" for name, value in report.latency_ms.items())
        lines.append(f"longest stall {report.longest_stall_ms:,.0f} ms   latency {latencies}")
    lines += [f"  {example}" for example in report.to_json()["examples"]]
    return "\n".join([*lines, report.explanation] if report.explanation else lines)


async def _delete_topic(target: Target, name: str) -> None:
    try:
        async with Admin(target.config()) as admin:
            await use_current_broker(admin, target.timeout_ms)
            error = (await admin.delete_topics([name]))[name]
    except KafkaError as failure:
        error = failure
    if error is not None:
        echo(f"the temporary topic was not deleted: {format_error(error)}", err=True)
