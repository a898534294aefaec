"""Refuses the arguments that a command would drop.

Click silently takes the last of repeated values. An empty value, as of an unset shell variable, would count as an
omitted option, which often means "all".
"""

from collections import Counter
from typing import Final

import click

_FILTERS: Final = ("where", "exact-key", "grep", "key", "header", "field")
#: The parameters for which an empty text is a value, or gets the command's own message.
MAY_BE_EMPTY: Final = {
    "cat": ("f", "k", "K"),
    "consume": ("format", *_FILTERS),
    "produce": ("key",),
    "replay": _FILTERS,
    "run": ("command", "input-options"),
}


def refuse_dropped_options(command: click.Command, parent: click.Context, arguments: list[str]) -> None:
    """Examine the arguments of `command` and of its subcommand. Raises click.UsageError.

    The command's own parser tells options from values and from another program's arguments. It converts no value and
    calls no callback.
    """
    context = click.Context(command, parent, command.name, resilient_parsing=True, **command.context_settings)
    values, rest, given = command.make_parser(context).parse_args(list(arguments))
    for parameter, number in Counter(given).items():
        name, value = max(parameter.opts, key=len), values.get(parameter.name or "")
        if isinstance(parameter, click.Option) and number > 1 and not parameter.multiple:
            if parameter.secondary_opts:
                raise click.UsageError(f"give only one of {name} and {parameter.secondary_opts[0]}", context)
            if not parameter.is_flag:
                raise click.UsageError(f"{name} takes one value, but is given {number} times", context)
        is_empty = "" in (value if isinstance(value, list | tuple) else [value])
        if is_empty and name.lstrip("-") not in MAY_BE_EMPTY.get(command.name or "", ()):
            shown = name if isinstance(parameter, click.Option) else parameter.human_readable_name
            raise click.UsageError(f"{shown} is empty -> give it a value; a shell variable may be unset", context)
    if isinstance(command, click.Group) and rest and (subcommand := command.get_command(context, rest[0])):
        refuse_dropped_options(subcommand, context, rest[1:])
