"""`blumfeld run`: its options, with those of --chaos."""

import os
import shlex
import shutil
import sys
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
from click.core import ParameterSource

from cli.failures import usage_errors
from cli.nodes.commands import FAULTS_HELP, SET_HELP
from cli.nodes.errors import reporting_errors
from cli.options import parse_duration

if TYPE_CHECKING:
    from cli.run.with_cluster import Security
    from testkit.temporary.declared_state import DeclaredState


class _ClusterStartFailed(click.ClickException):
    """A cluster startup failure. As in `docker run`, exit code 125 distinguishes it from a failure of the command."""

    exit_code = 125


@click.command(context_settings={"ignore_unknown_options": True, "allow_interspersed_args": False})
@click.option("-n", "--nodes", type=click.IntRange(1, 99), default=3, show_default=True, help="Number of nodes.")
@click.option("--set", "assignments", multiple=True, metavar="KEY=VALUE", help=SET_HELP)
@click.option(
    "--port", type=click.IntRange(1, 65000), help="For a COMMAND with a fixed address: the port of the first node."
)
@click.option("--registry-port", type=click.IntRange(1, 65535), help="The same for the schema registry.")
@click.option(
    "--file",
    type=click.Path(dir_okay=False, path_type=Path),
    help="Apply this file first. A --user is then one of its services.",
)
@click.option("--faults", is_flag=True, help=FAULTS_HELP)
@click.option("--secure", is_flag=True, help="Require TLS, authentication and ACLs. COMMAND gets an administrator.")
@click.option("--user", metavar="NAME", help="With --secure: give COMMAND a new user instead, with these permissions:")
@click.option("--write", multiple=True, metavar="TOPIC", help="Write and create this topic; may be repeated.")
@click.option("--read", multiple=True, metavar="TOPIC", help="Read this topic; may be repeated.")
@click.option("--group", "groups", multiple=True, metavar="NAME", help="Read as this group; may be repeated.")
@click.option(
    "--transactional-id", "transactional_ids", multiple=True, metavar="ID", help="Use this id; may be repeated."
)
@click.option("--mutual-tls", is_flag=True, help="The --user authenticates with a certificate instead of SCRAM.")
@click.option("--chaos", is_flag=True, help="Find out whether COMMAND loses records. The options below belong to this.")
@click.option(
    "--input", "inputs", multiple=True, metavar="TOPIC=FILE", help="Records for COMMAND to read; may be repeated."
)
@click.option("--input-options", default="", metavar="TEXT", help="Options of `blumfeld produce` for the files.")
@click.option(
    "--output",
    "outputs",
    multiple=True,
    metavar="TOPIC",
    help="Create and compare this topic; may be repeated.  [default: compare all that COMMAND writes]",
)
@click.option(
    "--dead-letter",
    "dead_letters",
    multiple=True,
    metavar="TOPIC[=PATH]",
    help="Create this topic for dead letters, which have the input's id at PATH; may be repeated.",
)
@click.option(
    "--drive",
    metavar="SHELL",
    help="Instead of --input: calls COMMAND for each id on its standard input, and prints the accepted ids.",
)
@click.option(
    "--every-input", is_flag=True, help="Count every input without an output as lost, even in the reference run."
)
@click.option("--exactly-once", is_flag=True, help="Duplicated records also fail the test.")
@click.option(
    "--id-field",
    "id_fields",
    multiple=True,
    metavar="PATH",
    help="Identify outputs by this JSON field, @key, @header.NAME, or a word such as @1; may be repeated.",
)
@click.option(
    "--ignore-field",
    "ignored_fields",
    multiple=True,
    metavar="PATH",
    help="An output field that may differ after an injected failure; may be repeated.",
)
@click.option("--totals", is_flag=True, help="Outputs are growing counts or sums: compare the last one of each key.")
@click.option("--check", metavar="SHELL", help="Prints a line for each record that COMMAND has stored outside Kafka.")
@click.option("--reset", metavar="SHELL", help="Runs before each scenario, and deletes what COMMAND has stored.")
@click.option(
    "--sink",
    "sinks",
    multiple=True,
    metavar="VARIABLE[=URL]",
    help="Also inject failures into the database or API whose address is in VARIABLE; may be repeated.",
)
@click.option("--two-instances", is_flag=True, help="COMMAND can run twice at once, as the scenario frozen needs.")
@click.option("--scenario", "scenarios", multiple=True, metavar="NAME", help="Run only this scenario; may be repeated.")
@click.option("--skip", multiple=True, metavar="NAME", help="Skip this scenario; may be repeated.")
@click.option(
    "--hold",
    "hold_ms",
    callback=parse_duration,
    metavar="DURATION",
    default="12s",
    show_default=True,
    help="How long writes are held, or get a sink's errors.",
)
@click.option(
    "--settle",
    "settle_ms",
    callback=lambda context, option, value: None if value is None else parse_duration(context, option, value),
    metavar="DURATION",
    help="How long COMMAND may take to write a missing record; by default 35s if it stores state, and otherwise 7s.",
)
@click.option(
    "--timeout",
    "timeout_ms",
    callback=parse_duration,
    metavar="DURATION",
    default="60s",
    show_default=True,
    help="Maximum time for a start or another step.",
)
@click.option("--junit", type=click.Path(dir_okay=False, path_type=Path), help="Write the results as JUnit XML.")
@click.argument("command", nargs=-1, required=True, type=click.UNPROCESSED)
def run(
    nodes: int,
    assignments: tuple[str, ...],
    port: int | None,
    registry_port: int | None,
    file: Path | None,
    faults: bool,
    secure: bool,
    user: str | None,
    mutual_tls: bool,
    chaos: bool,
    command: tuple[str, ...],
    **options: Any,
) -> None:
    """Run COMMAND with its own temporary cluster.

    The cluster's address is in KAFKA_BOOTSTRAP_SERVERS and BOOTSTRAP_SERVERS, that of its schema registry in
    SCHEMA_REGISTRY_URL, and that of its REST proxy in KAFKA_REST_URL.
    Signals are forwarded to COMMAND, and its exit code is returned; 127 means that there is no
    such command, 125 that the cluster cannot start.

    With --secure, further variables have the CA file and the credentials; docs/testing.md lists them. If COMMAND
    fails, the cluster's denials are printed.

    With --chaos, COMMAND first runs without failures as a reference, and then with held writes, crashes and rebalances.
    The exit code is 11 if it lost records, 12 if it duplicated some despite --exactly-once, and 13 if undecided.

    \b
      blumfeld run -- npm test
      blumfeld run -n 1 --set num.partitions=6 -- go test ./...
      blumfeld run --secure --user shop --write orders --read 'prices-*' --group shop -- mvn test
      blumfeld run --chaos --input orders=orders.jsonl -- python billing.py
    """
    from cli.run.with_cluster import run_with_cluster
    from cluster.config.properties import parse_assignments

    permissions = {name: options.pop(name) for name in ("write", "read", "groups", "transactional_ids")}
    if user is None and (stray := [each for each in _given_options() if each.name in (*permissions, "mutual_tls")]):
        raise click.UsageError(f"{stray[0].opts[0]} needs --secure and --user")
    if user is not None and not secure:
        raise click.UsageError("--user needs --secure")
    if secure and (faults or chaos):
        raise click.UsageError(f"the proxy of {'--faults' if faults else '--chaos'} cannot read TLS -> omit --secure")
    if not chaos and (stray := [each for each in _given_options() if each.name in options]):
        raise click.UsageError(f"{stray[0].opts[0]} needs --chaos")
    if chaos and faults:
        raise click.UsageError("--chaos chooses its own faults -> omit --faults")
    if port and faults:
        raise click.UsageError("the proxy of --faults chooses its own ports -> omit --port")
    if file is not None and chaos:
        raise click.UsageError("--chaos creates the topics of each scenario itself -> omit --file")
    if file is not None and (stray := [each for each in _given_options() if each.name in permissions]):
        raise click.UsageError(
            f"with --file, the user has the permissions that the file declares -> omit {stray[0].opts[0]}"
        )
    security = _security(user, permissions, mutual_tls=mutual_tls) if secure else None
    if shutil.which(command[0]) is None:
        click.echo(f"blumfeld run: there is no command {command[0]}", err=True)
        sys.exit(127)
    try:
        with reporting_errors("the cluster cannot start"):
            settings = parse_assignments(assignments)
            declared = None if file is None else _declared_state(file, user)
            if chaos:
                sys.exit(
                    _run_chaos(nodes, settings, command=command, port=port, registry_port=registry_port, **options)
                )
            sys.exit(
                run_with_cluster(
                    command,
                    nodes,
                    settings,
                    faults=faults,
                    security=security,
                    port=port,
                    registry_port=registry_port,
                    declared=declared,
                )
            )
    except click.UsageError:
        raise
    except click.ClickException as error:
        raise _ClusterStartFailed(error.message) from None


def _declared_state(file: Path, user: str | None) -> "DeclaredState":
    """Raises ClusterError, before any node starts."""
    from testkit.temporary.declared_state import DeclaredState

    declared = DeclaredState(file)
    if user is not None:
        declared.password_of(user)
    return declared


def _security(user: str | None, names: dict[str, tuple[str, ...]], *, mutual_tls: bool) -> "Security":
    from cli.run.with_cluster import Security
    from tools.security.acl_rules import RuleError
    from tools.test_support.users import Permissions

    permissions = Permissions(**names)
    with usage_errors(RuleError):
        if user is not None:
            permissions.entries(user)
    return Security(user, permissions, mutual_tls)


def _run_chaos(
    nodes: int,
    settings: dict[str, str],
    *,
    inputs: tuple[str, ...],
    input_options: str,
    scenarios: tuple[str, ...],
    skip: tuple[str, ...],
    junit: Path | None,
    dead_letters: tuple[str, ...],
    sinks: tuple[str, ...],
    **options: Any,
) -> int:
    from cli.failures import EXIT_INTERRUPTED
    from testkit.verdict import report
    from testkit.verdict.plan import Plan
    from testkit.verdict.run import run_scenarios
    from testkit.verdict.scenarios import SCENARIOS
    from testkit.verdict.sinks import parse_sink
    from testkit.verdict.stage import BadInput

    if unknown := {*scenarios, *skip} - SCENARIOS.keys():
        raise click.UsageError(f"there is no scenario {min(unknown)} -> use {', '.join(SCENARIOS)}")
    chosen = tuple(name for name in SCENARIOS if name in (scenarios or SCENARIOS) and name not in skip)
    try:
        words = tuple(shlex.split(input_options))
    except ValueError as error:
        raise click.UsageError(f"--input-options: {error}") from None
    try:
        parsed_sinks = tuple(parse_sink(each, os.environ) for each in sinks)
    except ValueError as error:
        raise click.UsageError(f"--sink: {error}") from None
    if options["drive"] and (inputs or options["totals"] or options["two_instances"]):
        raise click.UsageError(
            "--drive is for a service that reads no topic -> omit --input, --totals, --two-instances"
        )
    plan = Plan(
        inputs={} if options["drive"] else _input_files(inputs),
        input_options=words,
        scenarios=chosen,
        dead_letters={topic: path for topic, _, path in (each.partition("=") for each in dead_letters)},
        sinks=parsed_sinks,
        **options,
    )
    if plan.totals and (plan.check or plan.every_input):
        raise click.UsageError("--totals compares topics by key -> omit --check and --every-input")
    if both := plan.inputs.keys() & plan.outputs:
        raise click.UsageError(f"{min(both)} cannot be both --input and --output")
    if "" in plan.dead_letters or plan.inputs.keys() & plan.dead_letters:
        raise click.UsageError("--dead-letter must not name a topic of --input")
    try:
        if junit:
            junit.parent.mkdir(parents=True, exist_ok=True)
            junit.write_bytes(b"")
    except OSError as error:
        raise click.UsageError(f"--junit: {junit} cannot be written: {error.strerror}") from None
    try:
        results = run_scenarios(plan, nodes, settings, _command_line, partial(click.echo, nl=False))
    except BadInput as error:
        click.echo()
        raise click.UsageError(str(error)) from None
    except KeyboardInterrupt:
        click.echo("interrupted")
        return EXIT_INTERRUPTED
    if junit:
        junit.write_bytes(report.junit(results))
    if (code := report.exit_code(results)) == 0:
        click.echo(report.meaning_of_a_pass(results), err=True)
    return code


def _input_files(inputs: tuple[str, ...]) -> dict[str, Path]:
    files = {}
    for topic, _, name in (each.partition("=") for each in inputs or ("",)):
        if not topic or not name or topic in files:
            raise click.UsageError(
                "--chaos needs one --input TOPIC=FILE for each topic that the program reads, or --drive"
            )
        files[topic] = Path(name).expanduser()
        if not files[topic].is_file():
            raise click.UsageError(f"--input: there is no file {name}")
    return files


def _given_options() -> list[click.Parameter]:
    context = click.get_current_context()
    return [each for each in run.params if context.get_parameter_source(each.name or "") is ParameterSource.COMMANDLINE]


def _command_line(scenario: str) -> str:
    """Return the current command line, for this scenario alone and without passwords."""
    from testkit.verdict.passwords import shell_line

    values, words = click.get_current_context().params, ["blumfeld", "run"]
    for option in _given_options():
        if (name := option.name or "") not in ("scenarios", "skip", "junit", "command"):
            for value in values[name] if option.multiple else [values[name]]:
                text = f"{value}ms" if name.endswith("_ms") else str(value)
                words += option.opts[-1:] if value is True else [option.opts[-1], text]
    return shell_line([*words, "--scenario", scenario, "--", *values["command"]])
