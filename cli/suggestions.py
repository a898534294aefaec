"""Suggests our commands and options for those of other tools, such as rpk's `topic consume` or kcat's `-o`."""

from difflib import get_close_matches

import click

#: By command and option of kcat, our way to do the same.
_KCAT_OPTIONS = {
    ("consume", "-o"): "use --from, as in: --from beginning",
    ("consume", "-K"): r"use -f, as in: -f '%k:%s\n'",
    ("produce", "-K"): "use -k, as in: -k : for lines of the form KEY:VALUE",
}


def with_kcat_hint(error: click.NoSuchOption) -> click.UsageError:
    hint = error.ctx and _KCAT_OPTIONS.get((error.ctx.command.name or "", error.option_name))
    if not hint:
        return error
    return click.UsageError(
        f"No such option: {error.option_name} -> {hint}. `blumfeld cat` takes kcat's options.", error.ctx
    )


def check_command_exists(root: click.Group, context: click.Context, arguments: list[str]) -> None:
    """Raise UsageError if the arguments name no command, and similar commands exist."""
    command: click.Command | None = root
    for word in arguments:
        if not isinstance(command, click.Group) or word.startswith("-"):
            return
        group, command = command, command.get_command(context, word)
        if command is None and (similar := _similar(root, group, context, word)):
            raise click.UsageError(f"No such command {word!r}. Did you mean: {', '.join(similar)}", context)


def _similar(root: click.Group, group: click.Group, context: click.Context, word: str) -> list[str]:
    names = root.list_commands(context)
    if group is not root:
        return [f"blumfeld {word}"] if word in names else []
    paths = [f"{name} {word}" for name in names if word in _subcommands(root, context, name)]
    return [f"blumfeld {path}" for path in paths or get_close_matches(word, names)]


def _subcommands(root: click.Group, context: click.Context, name: str) -> list[str]:
    try:
        command = root.get_command(context, name)
    except click.ClickException:
        # This platform lacks the command.
        return []
    return command.list_commands(context) if isinstance(command, click.Group) else []
