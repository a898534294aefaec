"""The `blumfeld` command. It imports only the subcommand that is being run."""

import atexit
import gc
import os
from importlib import import_module
from typing import Any

import click

from cli.dropped_options import refuse_dropped_options
from cli.standard_output import complete_each_write
from cli.suggestions import check_command_exists, with_kcat_hint
from cluster import PACKAGE_PREFIX

#: The sections of --help, each with its subcommands and their summaries.
_SECTIONS = {
    "A cluster on this machine": {
        "demo": "Show a leader failover on three nodes in ten seconds.",
        "up": "Start a cluster on this machine.",
        "down": "Stop a local cluster.",
        "logs": "Print or follow the logs of a local cluster.",
        "node": "Add, remove, kill, stop, pause, cut off nodes of a local cluster.",
    },
    "Records and topics": {
        "produce": "Send lines of standard input as records.",
        "consume": "Print, search, count, export records.",
        "replay": "Send dead letters back; copy a selection of records.",
        "cat": "Produce, consume and list with the flags of kcat.",
        "topic": "Create, list, describe, move, delete topics.",
        "group": "List, describe, seek, delete consumer groups.",
        "transaction": "List, describe, abort transactions; find hanging ones.",
        "schema": "List, show, register, check, compare, delete schemas.",
    },
    "Testing": {
        "run": "Test your program: a temporary cluster, and --chaos for a verdict.",
        "fault": "Delay, hold or refuse chosen requests, for your own tests.",
        "verify": "Test any cluster: write, read back, and count lost records.",
        "chaos": "Inject random node failures while verify or a program runs.",
    },
    "Watching a cluster": {
        "console": "Serve a live web page for any cluster.",
        "watch": "Show nodes, leaders and decisions live in the terminal.",
        "explain": "Show what changed in a cluster, when and why.",
        "doctor": "Find out why a client cannot use a cluster.",
    },
    "Running servers": {
        "serve": "Run one node from a server.properties.",
        "config": "Check a server.properties; look up its keys.",
        "registry": "Serve a schema registry for any cluster.",
        "rest-proxy": "Serve records over HTTP for any cluster.",
    },
    "Administration": {
        "apply": "Give a cluster the topics, permissions and schemas of a file.",
        "export": "Write such a file from a cluster.",
        "cluster": "Check a cluster's health; configure, balance its brokers.",
        "quorum": "Show the controllers; add and remove voters while the cluster runs.",
        "feature": "List features of a cluster; raise and lower their levels.",
        "user": "Create, list, delete users and their passwords.",
        "acl": "Manage access control lists.",
        "quota": "Set and list client quotas.",
    },
    "Copies and recovery": {
        "backup": "Copy a running cluster into a directory.",
        "restore": "Restore a backup into a new cluster.",
        "store": "Check an object store; list the objects that are needed.",
        "mirror": "Copy and follow any Kafka with every offset kept.",
        "salvage": "Recover metadata or records after disks were lost.",
    },
    "The shell": {
        "completion": "Print a shell completion script.",
    },
}
COMMANDS = {name: summary for section in _SECTIONS.values() for name, summary in section.items()}

#: Subcommand -> its module, for those that are not in `cli.NAME.command`.
_MODULES = {
    **dict.fromkeys(("demo", "up", "down", "logs", "node", "serve", "config", "completion"), "cli.nodes.commands"),
    **{name: f"cli.records.{name}" for name in ("produce", "consume", "replay", "cat")},
    **dict.fromkeys(("restore", "store"), "cli.backup.command"),
    "export": "cli.apply.command",
    "fault-proxy": "cli.fault.command",
    "rest-proxy": "cli.rest_proxy.command",
}
#: The subcommands that start or signal processes, or lock files.
_NEEDS_UNIX = {
    *("demo", "up", "down", "logs", "run", "node", "chaos", "fault", "fault-proxy", "console", "registry", "verify"),
    *("backup", "restore", "store", "mirror", "salvage", "serve", "config", "completion", "rest-proxy"),
}
#: Command -> what of it has the grade "preview" in the README.
_PREVIEW = {"run": "--chaos"}


def load_command(name: str) -> click.Command:
    """Import and return one subcommand of `COMMANDS`."""
    module = import_module(PACKAGE_PREFIX + _MODULES.get(name, f"cli.{name}.command"))
    command = getattr(module, name.replace("-", "_"))
    assert isinstance(command, click.Command), f"{name} is a command"
    if name in _PREVIEW:
        command.epilog = f"Preview: {_PREVIEW[name]} is less proven than the replicated log."
    return command


def _is_encoding_error(error: ValueError) -> bool:
    """Return whether the error comes from an argument that is not valid UTF-8, the only text that fails to encode."""
    causes = (error, error.__context__)
    return any(isinstance(cause, UnicodeEncodeError) and cause.encoding == "utf-8" for cause in causes)


class LazyGroup(click.Group):
    """A command group that imports a subcommand when it is called, so that each starts fast."""

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        """Run as a program. A garbage collection at the exit would slow every short command."""
        atexit.register(gc.freeze)
        complete_each_write()
        return super().__call__(*args, **kwargs)

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        if cmd_name in _NEEDS_UNIX and not hasattr(os, "fork"):
            raise click.ClickException(f"blumfeld {cmd_name} needs Linux or macOS -> run it in WSL, or in a container")
        return load_command(cmd_name) if cmd_name in COMMANDS or cmd_name in _MODULES else None

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        if not ctx.resilient_parsing:
            check_command_exists(self, ctx, args)
        name, command, rest = super().resolve_command(ctx, args)
        if command is not None and not ctx.resilient_parsing:
            refuse_dropped_options(command, ctx, rest)
        return name, command, rest

    def invoke(self, ctx: click.Context) -> Any:
        try:
            return super().invoke(ctx)
        except click.NoSuchOption as error:
            raise with_kcat_hint(error) from None
        except ValueError as error:
            if _is_encoding_error(error):
                raise click.UsageError("a name or value is not UTF-8: set your terminal's encoding to UTF-8") from None
            raise

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        width = max(map(len, COMMANDS))
        for title, commands in _SECTIONS.items():
            with formatter.section(title):
                formatter.write_dl([(name.ljust(width), summary) for name, summary in commands.items()])


def _show_version(context: click.Context, _: click.Parameter, is_set: bool) -> None:
    if is_set and not context.resilient_parsing:
        # Imported late because only --version needs these.
        from importlib.metadata import version

        from node.runtime.build import describe_build

        click.echo(f"blumfeld, version {version('blumfeld')}\n{describe_build()}")
        context.exit()


@click.group(cls=LazyGroup, context_settings={"help_option_names": ["-h", "--help"]})
@click.option(
    "--version",
    is_flag=True,
    is_eager=True,
    expose_value=False,
    callback=_show_version,
    help="Show the version and the build, and exit.",
)
def main() -> None:
    """A replicated event log that speaks the Kafka protocol.

    \b
      blumfeld up                                    three nodes on this machine
      blumfeld topic create orders -p 3 -r 3         a topic with 3 partitions and 3 replicas
      echo hello | blumfeld produce orders
      blumfeld consume orders --from beginning -e
    """


if __name__ == "__main__":
    main(prog_name="blumfeld")
