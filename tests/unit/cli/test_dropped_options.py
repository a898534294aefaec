"""No command drops an option: each parameter of each command gets a repeated value and an empty one."""

import click
import pytest
from click.testing import CliRunner

from cli.dropped_options import MAY_BE_EMPTY
from cli.main import COMMANDS, load_command, main
from cli.run.command import run as run_command


def commands_below(path, command):
    yield path, command
    for name, each in getattr(command, "commands", {}).items():
        yield from commands_below([*path, name], each)


def refusal_of(*arguments):
    """Choose the subcommand as `blumfeld` does, but do not run it."""
    try:
        main.resolve_command(click.Context(main), list(arguments))
    except click.UsageError as error:
        return error.message
    return ""


@pytest.mark.long
@pytest.mark.parametrize("name", COMMANDS)
def test_each_option_with_one_value_refuses_a_second_one(name):
    for path, command in commands_below([name], load_command(name)):
        for option in (each for each in command.params if isinstance(each, click.Option)):
            values = [] if option.is_flag else ["1"] * option.nargs
            once = [*path, option.opts[0], *values]
            assert refusal_of(*once) == ""
            is_dropped = bool(option.secondary_opts or (values and not option.multiple))
            refusal = refusal_of(*once, (option.secondary_opts or option.opts)[-1], *values)
            assert (max(option.opts, key=len) in refusal) == is_dropped, once


@pytest.mark.long
@pytest.mark.parametrize("name", COMMANDS)
def test_each_parameter_refuses_an_empty_value_unless_that_is_a_value(name):
    for path, command in commands_below([name], load_command(name)):
        earlier = []
        for parameter in (each for each in command.params if not getattr(each, "is_flag", False)):
            is_option = isinstance(parameter, click.Option)
            line = [*path, parameter.opts[0], ""] if is_option else [*path, *earlier, ""]
            may_be_empty = max(parameter.opts, key=len).lstrip("-") in MAY_BE_EMPTY.get(name, ())
            assert ("is empty" in refusal_of(*line)) != may_be_empty, line
            earlier += [] if is_option else ["1"]


@pytest.mark.parametrize("separator", [["--"], []])
def test_the_arguments_of_another_program_are_left_alone(separator, monkeypatch):
    program = ["make", "-n", "1", "-n", "2", "", "--", "--port", "1", "--port", "2"]
    monkeypatch.setattr(run_command, "callback", lambda command, **_: click.echo(" ".join(command)))
    result = CliRunner().invoke(main, ["run", "-n", "1", *separator, *program])
    assert (result.stdout, result.stderr) == (" ".join(program) + "\n", "")


def test_a_value_that_looks_like_an_option_is_no_repetition():
    assert refusal_of("produce", "orders", "--key", "--key") == ""


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("topic alter t --set retention.ms=1 --set retention.ms=2", "two different values"),
        ("cluster config --set num.partitions=1 --set num.partitions=2", "two different values"),
        ("topic delete t -X bootstrap.servers=127.0.0.1:1 -X bootstrap.servers=127.0.0.1:2", "two different values"),
        ("topic alter t --set retention.ms=1 --unset retention.ms", "both set and unset"),
        ("topic alter t --unset retension.ms", "has no setting retension.ms"),
        ("quota set producer_byte_rate=1 producer_byte_rate=2 --user a", "given twice"),
        ("cat -P -t t -t u", "-t takes one topic"),
        ("cat -C -t t u", "either with -t or as an argument"),
        ("acl remove --topic t --allow-host 10.0.0.7", "needs an --allow-principal"),
        ("acl remove --principal a --deny-principal b --deny-host 10.0.0.7", "cannot be combined with --principal"),
    ],
)
def test_a_value_that_would_be_ignored_is_refused(fake, run, line, message):
    fake.add_topic("t").configs["retention.ms"] = "5"
    result = run(*line.split())
    assert (result.exit_code, message in result.stderr) == (2, True), result.output


def test_acl_remove_keeps_the_prefixed_entries_of_a_named_topic(fake, run):
    entry = ("--allow-principal", "alice", "--producer", "--topic", "orders")
    run("acl", "add", *entry, "--resource-pattern-type", "prefixed")
    prefixed = set(fake.rights.acls)
    run("acl", "add", *entry)
    assert (run("acl", "remove", *entry).exit_code, fake.rights.acls, len(prefixed)) == (0, prefixed, 3)


@pytest.mark.parametrize(
    "arguments",
    [
        ("acl", "add", "--operation", "all", "--deny-principal", "bob ", "--topic", "orders"),
        ("acl", "add", "--operation", "all", "--deny-principal", "User:", "--topic", "orders"),
        ("acl", "add", "--operation", "all", "--deny-principal", "bob", "--topic", "orders, payments"),
        ("acl", "add", "--operation", "all", "--deny-principal", "bob", "--group", " billing"),
        ("quota", "set", "producer_byte_rate=1M", "--user", "User:bob"),
        ("user", "create", "bob ", "--password", "secret"),
        ("user", "create", " ", "--password", "secret"),
    ],
    ids=" ".join,
)
def test_a_name_that_can_never_match_is_refused(run, arguments):
    assert run(*arguments).exit_code == 2
