"""The reference of all commands, made of their own help: `python -P -m node.reference > docs/cli.md`."""

from collections.abc import Iterator, Sequence
from copy import copy

import click

from client.cli.options import target_options
from node.main import main

_WIDTH = 100


def reference() -> str:
    """All commands with their options, as Markdown. The options that choose a cluster are listed once."""
    context = _context(main, "blumfeld", None)
    formatter = context.make_formatter()
    formatter.write_dl(_records(_shared_options(), context))
    begin = (
        "# Commands\n\nMade by `make docs` of what `blumfeld COMMAND --help` prints.\n\n"
        "## Shared options\n\nEvery command takes `-h` and `--help`. Those marked with [SHARED OPTIONS] also take:\n\n"
        f"```\n{formatter.getvalue()}```\n"
    )
    return "\n".join([begin, *_sections(main, context)])


def _shared_options() -> list[click.Parameter]:
    return click.command()(target_options(lambda: None)).params


def _records(options: Sequence[click.Parameter], context: click.Context) -> list[tuple[str, str]]:
    return [record for option in options if (record := option.get_help_record(context)) is not None]


def _help(command: click.Command, context: click.Context) -> str:
    """The command's help without the shared options."""
    shared = _records(_shared_options(), context)
    brief = copy(command)
    brief.add_help_option = False
    if set(shared) <= set(_records(command.params, context)):
        brief.params = [option for option in command.params if option.get_help_record(context) not in shared]
        brief.options_metavar = "[OPTIONS] [SHARED OPTIONS]"
    return brief.get_help(context)


def _context(command: click.Command, name: str, parent: click.Context | None) -> click.Context:
    return click.Context(
        command,
        parent,
        name,
        terminal_width=_WIDTH,
        max_content_width=_WIDTH,
        help_option_names=["-h", "--help"],
    )


def _sections(command: click.Command, context: click.Context) -> Iterator[str]:
    depth = context.command_path.count(" ") + 2
    yield f"{'#' * depth} {context.command_path}\n\n```\n{_help(command, context)}\n```\n"
    if isinstance(command, click.Group):
        for name in command.list_commands(context):
            found = command.get_command(context, name)
            assert found is not None, f"{name} is listed"
            yield from _sections(found, _context(found, name, context))


if __name__ == "__main__":
    print(reference(), end="")
