"""Implements `blumfeld apply` and `blumfeld export`. The functions raise click.ClickException."""

import sys
import time
from collections.abc import Collection, Coroutine
from pathlib import Path
from typing import Any, Final, TypeVar

import click

from cli import failures
from cli.failures import EXIT_DRIFT, EXIT_USAGE, CommandFailed
from cli.output import as_json, count
from cli.schema.options import check_cluster_of
from cli.schema.run import registry_errors
from cli.terminal import echo, shell_word
from client.admin.admin import Admin
from client.schemas.registry import SchemaRegistryError
from cluster.config.values import ConfigError
from cluster.diagnostics.printable import one_line
from cluster.errors import KafkaError
from tools.declared.applier import Applier
from tools.declared.export import Export, read_export, schema_directory
from tools.declared.file import read_declaration
from tools.declared.model import SECTIONS, Declaration
from tools.declared.passwords import passwords_for
from tools.declared.plan import Plan
from tools.registry_target import RegistryTarget

T = TypeVar("T")

_OMITTED_SHOWN_MAX: Final = 20
_PROGRESS_S: Final = 2.0


def read_file(path: Path, skipped: Collection[str] = ()) -> Declaration:
    try:
        return read_declaration(path, skipped)
    except ConfigError as error:
        raise CommandFailed(f"Error: {error}", EXIT_USAGE) from None


def apply(
    path: Path,
    registry: RegistryTarget,
    *,
    skipped: Collection[str],
    confirmed: Collection[str],
    is_check: bool,
    style: str,
) -> None:
    if (declared := read_file(path, skipped)).subjects:
        check_cluster_of(registry)
    attempt = _Attempt(declared, registry, style, is_check=is_check)
    plan = _run(attempt.run(confirmed))
    if not (is_check or plan.refusals or attempt.is_applied) and style == "text" and sys.stdin and sys.stdin.isatty():
        for step, risk in plan.unconfirmed(confirmed):
            click.confirm(f"{one_line(str(step))}: {risk.consequence}. Continue?", abort=True, err=True)
            confirmed = [*confirmed, risk.name]
        # The cluster may have changed during the questions.
        plan = _run(attempt.run(confirmed))
    if not is_check and plan.refusals:
        raise CommandFailed(f"nothing was changed, because of {count(len(plan.refusals), 'refusal')}")
    if not is_check and not attempt.is_applied:
        names = dict.fromkeys(risk.name for _, risk in plan.unconfirmed(confirmed))
        options = " ".join(f"--confirm {shell_word(each)}" for each in names)
        raise CommandFailed(f"nothing was changed, because steps need a confirmation -> add {options}")
    if is_check and plan.has_drift:
        sys.exit(EXIT_DRIFT)


class _Attempt:
    """Makes and shows a plan, and carries it out if that is wanted and all its risks are confirmed."""

    def __init__(self, declared: Declaration, registry: RegistryTarget, style: str, *, is_check: bool) -> None:
        self._declared = declared
        self._registry = registry
        self._style = style
        self._is_check = is_check
        self._shown: Plan | None = None
        self._progress_s = time.monotonic()
        self.is_applied = False

    async def run(self, confirmed: Collection[str]) -> Plan:
        target = self._registry.target
        async with Admin(target.config()) as admin:
            await admin.open(target.timeout_ms)
            applier = Applier(admin, target.creation_timeout_ms)
            plan = await applier.make_plan(self._declared, self._registry.open)
            if self._style == "text" and plan != self._shown:
                _show(plan)
                self._shown = plan
            _warn_of_unused(confirmed, plan)
            try:
                if not (self._is_check or plan.refusals or any(plan.unconfirmed(confirmed))):
                    await self._carry_out(applier, plan)
            finally:
                if self._style == "json":
                    click.echo(as_json(plan.as_json() | {"applied": self.is_applied}))
        return plan

    async def _carry_out(self, applier: Applier, plan: Plan) -> None:
        passwords = passwords_for(plan, self._declared)
        try:
            await applier.carry_out(plan, passwords, self._show_progress)
        except (KafkaError, SchemaRegistryError, TimeoutError):
            echo("the plan may be carried out in part -> fix the error below, and run the command again", err=True)
            raise
        self.is_applied = True
        if self._style == "text" and plan.steps:
            echo(f"applied {count(len(plan.steps), 'step')}")

    def _show_progress(self, text: str) -> None:
        if time.monotonic() - self._progress_s >= _PROGRESS_S:
            self._progress_s = time.monotonic()
            echo(f"{text} ...", err=True)


def _show(plan: Plan) -> None:
    lines = []
    for step in plan.steps:
        lines.append(str(step))
        if step.risk:
            lines.append(f"  needs --confirm {shell_word(step.risk.name)}: {step.risk.consequence}")
    lines += [f"refused: {each}" for each in plan.refusals]
    lines += [f"not in the file, and kept: {each}" for each in plan.omitted[:_OMITTED_SHOWN_MAX]]
    if (more := len(plan.omitted) - _OMITTED_SHOWN_MAX) > 0:
        lines.append(f"not in the file, and kept: {more} more, which --format json lists")
    lines += [f"not compared: {each}" for each in plan.unknown]
    if not plan.has_drift and plan.unknown:
        lines.append("the cluster does not differ from the file in what could be compared")
    elif not plan.has_drift:
        lines.append("the cluster has everything that the file declares")
    echo("\n".join(map(one_line, lines)))


def _warn_of_unused(confirmed: Collection[str], plan: Plan) -> None:
    """This is no error, because the same command must complete an interrupted run."""
    for name in sorted(set(confirmed) - {step.risk.name for step in plan.steps if step.risk}):
        echo(f"warning: no step needs --confirm {shell_word(name)}", err=True)


def export(path: Path, registry: RegistryTarget, *, skipped: Collection[str], style: str) -> None:
    if taken := [each for each in (path, schema_directory(path)) if each.exists()]:
        raise CommandFailed(f"{taken[0]} exists already -> choose another name, or remove it", failures.EXIT_NOT_FOUND)
    has_registry = "subjects" not in skipped and registry.address() is not None

    async def write() -> Export:
        async with Admin(registry.target.config()) as admin:
            await admin.open(registry.target.timeout_ms)
            sections = set(SECTIONS).difference(skipped)
            found = await read_export(admin, registry.open() if has_registry else None, sections, path)
        found.write(path)
        return found

    found = _run(write())
    if not has_registry and "subjects" not in skipped:
        found.left_out.append("all subjects, because no schema registry is known -> pass --registry URL")
    counts = {section: len(found.sections.get(section, ())) for section in SECTIONS}
    if style == "json":
        click.echo(as_json({"file": str(path), **counts, "left_out": found.left_out}))
        return
    for each in found.left_out:
        echo(f"warning: the file leaves out {one_line(each)}", err=True)
    echo(f"wrote {', '.join(count(number, section[:-1]) for section, number in counts.items())} to {path}")


def _run(work: Coroutine[Any, Any, T]) -> T:
    with registry_errors():
        return failures.run(work)
