"""The options that select records, for `consume` and `replay`."""

import os
from collections.abc import Callable
from functools import wraps
from typing import Any, Final, TypeVar

import click

from cli.failures import usage_errors
from cli.terminal import echo

F = TypeVar("F", bound=Callable[..., Any])

_OPTIONS: Final = (
    click.option(
        "--where",
        multiple=True,
        metavar="CONDITION",
        help='Only records for which this JSONPath filter is true, such as "@.value.cents > 5000".',
    ),
    click.option("--exact-key", metavar="TEXT", help="Only records whose whole key is TEXT."),
    click.option("--grep", multiple=True, metavar="TEXT", help="Only records whose key or value contains TEXT."),
    click.option("--key", multiple=True, metavar="TEXT", help="Only records whose key contains TEXT."),
    click.option(
        "--header", multiple=True, metavar="NAME[=TEXT]", help="Only records with this header, containing TEXT."
    ),
    click.option(
        "--field", multiple=True, metavar="PATH[=VALUE]", help="Only JSON values with this field, equal to VALUE."
    ),
    click.option("-i", "--ignore-case", is_flag=True, help="The last four filters ignore case."),
)


def filter_options(command: F) -> F:
    """Decorate a command with the filters, which it receives as the `Selection` named `wanted`.

    An empty text mostly comes from an unset variable. It gets a warning, and is refused together with `--send`.
    """

    @wraps(command)
    def with_filters(
        *,
        where: tuple[str, ...],
        exact_key: str | None,
        grep: tuple[str, ...],
        key: tuple[str, ...],
        header: tuple[str, ...],
        field: tuple[str, ...],
        ignore_case: bool,
        **others: Any,
    ) -> Any:
        from tools.search.content import FilterError
        from tools.search.selection import Selection

        texts = {"--where": where, "--grep": grep, "--key": key, "--field": field, "--error": others.get("errors", ())}
        texts["--header"] = [each.partition("=")[0] for each in header]
        for name in (name for name, given in texts.items() if "" in given):
            problem = f"{name} is empty, and so selects every record -> give it a text, or omit it"
            if others.get("send"):
                raise click.UsageError(problem)
            echo(f"warning: {problem}", err=True)
        with usage_errors(FilterError):
            wanted = Selection(
                exact_key=None if exact_key is None else os.fsencode(exact_key),
                keys=map(os.fsencode, key),
                texts=map(os.fsencode, grep),
                headers=header,
                fields=field,
                conditions=where,
                conditions_name="--where",
                ignores_case=ignore_case,
            )
        return command(wanted=wanted, **others)

    for option in reversed(_OPTIONS):
        option(with_filters)
    return with_filters  # type: ignore[return-value]
