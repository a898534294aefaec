"""Tests for arguments that are not valid UTF-8, which Python passes on as surrogate escapes."""

import pytest
from click.testing import CliRunner

from cli.main import main


@pytest.mark.parametrize(
    "arguments", [("topic", "create"), ("group", "describe"), ("produce", "orders", "-k"), ("consume",)]
)
def test_non_utf8_names_are_rejected_with_a_clear_error(fake, run, arguments) -> None:
    fake.add_topic("orders")
    reported = CliRunner().invoke(main, [*arguments, "gr\udcfcn"])
    assert reported.exit_code == 2
    assert "a name or value is not UTF-8" in reported.stderr


def test_keys_may_be_any_bytes(fake, run) -> None:
    fake.add_topic("orders")
    assert CliRunner().invoke(main, ["cat", "-P", "-t", "orders", "-k", "k\udcfc"], input=b"v\n").exit_code == 0
    assert fake.topics["orders"].logs[0].records() == [(b"k\xfc", b"v")]
