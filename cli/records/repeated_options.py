"""Warns of an option that takes one value and is given twice. Click silently takes the last value."""

from collections import Counter

import click

from cli.terminal import echo


class WarningCommand(click.Command):
    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        given = list(args)
        rest = super().parse_args(ctx, args)
        if not ctx.resilient_parsing:
            for option, number in Counter(self.make_parser(ctx).parse_args(given)[2]).items():
                if number > 1 and isinstance(option, click.Option) and not (option.multiple or option.is_flag):
                    echo(f"warning: {option.opts[-1]} is given {number} times, and only the last counts", err=True)
        return rest
