"""Warns of an option that takes one value and is given twice. Click silently takes the last value."""

from collections import Counter

import click


def warn_of_repeated_options(command: click.Command, parent: click.Context, arguments: list[str]) -> None:
    """Examine the arguments of `command` and of its subcommand.

    The command's own parser tells options from values and from another program's arguments. It converts no value and
    calls no callback.
    """
    context = click.Context(command, parent, resilient_parsing=True, **command.context_settings)
    _, rest, given = command.make_parser(context).parse_args(list(arguments))
    for option, number in Counter(given).items():
        if number > 1 and isinstance(option, click.Option) and not (option.multiple or option.is_flag):
            name = max(option.opts, key=len)
            click.echo(f"warning: {name} is given {number} times, and only the last counts", err=True)
    if isinstance(command, click.Group) and rest and (subcommand := command.get_command(context, rest[0])):
        warn_of_repeated_options(subcommand, context, rest[1:])
