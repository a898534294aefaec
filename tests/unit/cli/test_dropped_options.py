"""Every option that takes one value warns when it is repeated, and nothing else does."""

import click
import pytest
from click.testing import CliRunner

from cli.main import COMMANDS, load_command, main
from cli.records.consume import consume
from cli.run.command import run


def commands_below(path, command):
    yield path, command
    for name, each in getattr(command, "commands", {}).items():
        yield from commands_below([*path, name], each)


def warnings_of(*arguments):
    """Choose the subcommand as `blumfeld` does, but do not run it."""
    resolve = click.Command("resolve", callback=lambda: main.resolve_command(click.Context(main), list(arguments)))
    return CliRunner().invoke(resolve, catch_exceptions=False).output


@pytest.mark.long
@pytest.mark.parametrize("name", COMMANDS)
def test_each_option_with_one_value_warns(name):
    for path, command in commands_below([name], load_command(name)):
        for option in (each for each in command.params if isinstance(each, click.Option)):
            values = [] if option.is_flag else ["1"] * option.nargs
            warning = f"warning: {max(option.opts, key=len)} is given 2 times, and only the last counts\n"
            once = [*path, option.opts[0], *values]
            assert warnings_of(*once) == ""
            assert warnings_of(*once, option.opts[-1], *values) == (warning if values and not option.multiple else "")


def test_the_warning_goes_to_standard_error_and_the_last_value_counts(monkeypatch):
    monkeypatch.setattr(consume, "callback", lambda **options: click.echo(options["template"]))
    result = CliRunner().invoke(main, ["consume", "-f%k", "orders", "--format=%o"])
    assert (result.stdout, result.stderr) == ("%o\n", "warning: --format is given 2 times, and only the last counts\n")


@pytest.mark.parametrize("separator", [["--"], []])
def test_the_arguments_of_another_program_are_left_alone(separator, monkeypatch):
    program = ["make", "-n", "1", "-n", "2", "--", "--port", "1", "--port", "2"]
    monkeypatch.setattr(run, "callback", lambda command, **_: click.echo(" ".join(command)))
    result = CliRunner().invoke(main, ["run", "-n", "1", *separator, *program])
    assert (result.stdout, result.stderr) == (" ".join(program) + "\n", "")


def test_a_value_that_looks_like_an_option_is_no_repetition():
    assert warnings_of("produce", "orders", "--key", "--key") == ""
