"""Tests for the command line as a whole: the command list, shell completion and unusual arguments."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from cli.main import COMMANDS, load_command, main


@pytest.mark.parametrize("name", COMMANDS)
def test_every_listed_command_can_be_loaded(name: str) -> None:
    assert load_command(name).name == name


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_shells_complete_commands(shell: str) -> None:
    assert "_BLUMFELD_COMPLETE" in CliRunner().invoke(main, ["completion", shell]).stdout


def test_file_names_need_not_be_valid_utf8(tmp_path: Path) -> None:
    file = tmp_path / "gr\udcfcn.properties"
    file.write_text("node.id=1\n")
    assert "ok: node 1" in CliRunner().invoke(main, ["config", "check", str(file)]).stdout


def test_run_accepts_arguments_that_are_not_valid_utf8() -> None:
    reported = CliRunner().invoke(main, ["run", "--", "no-such-program", "gr\udcfcn"])
    assert reported.exit_code == 127


def test_salvage_names_a_file_that_it_cannot_read(tmp_path: Path) -> None:
    journal = tmp_path / "__cluster_metadata" / "raft" / "journal"
    journal.mkdir(parents=True)
    assert f"{journal}: Is a directory" in CliRunner().invoke(main, ["salvage", "show", str(tmp_path)]).stderr


@pytest.mark.parametrize("command", ["node kill 2", "down", "chaos"])
def test_a_command_for_local_clusters_says_what_to_do_with_containers(command: str) -> None:
    assert "docker compose kill" in CliRunner().invoke(main, command.split(), env={"BLUMFELD_DIR": None}).stderr


@pytest.mark.parametrize(
    ("line", "hint"), [("consume t -o beginning", "--from"), ("produce t -K :", "-k :"), ("consume t -K:", "-f '%k")]
)
def test_an_option_of_kcat_gets_a_hint(line, hint):
    result = CliRunner().invoke(main, line.split())
    assert (result.exit_code, hint in result.stderr) == (2, True)
