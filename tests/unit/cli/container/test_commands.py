"""A container's command that was written for another image fails with a cure."""

import signal

import pytest

from cli.container.__main__ import main
from deploy.kafka_tools.__main__ import main as tool
from deploy.kafka_tools.options import Parser

REMOVE = "To run a node, remove this service's command"


@pytest.mark.parametrize(
    ("program", "cure"),
    [
        ("./bin/zkCli.sh", "`zkServer.sh status`"),
        ("zkCli.sh", "`zkServer.sh status`"),
        ("bin/kafka-topics.sh", "as `kafka-topics.sh`, without a directory"),
        ("/opt/other/scripts/run.sh", REMOVE),
        ("start.sh", REMOVE),
    ],
)
def test_a_missing_script_has_a_cure(tmp_path, monkeypatch, capsys, program, cure):
    (tmp_path / "kafka-topics.sh").touch(0o755)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(signal, "signal", lambda *_: None)
    assert main([program]) == 127
    assert cure in capsys.readouterr().err


def test_the_start_of_zookeeper_has_a_cure(capsys):
    assert tool("zkServer", ["start-foreground"]) == 1
    assert "remove this service's command" in capsys.readouterr().err


def test_a_tool_takes_one_dash_and_blank_arguments_but_no_second_value(capsys):
    parser = Parser("kafka-topics", "topic")
    parser.add_connection()
    options = parser.parse_args(["-bootstrap-server=a:1", " ", "-command", "-1", ""])
    assert vars(options) == {"bootstrap_server": "a:1", "command_config": "-1"}
    assert tool("kafka-topics", ["-delete", "--topic", "a", "-topic", "b"]) == 1
    assert "--topic is given more than once" in capsys.readouterr().err
