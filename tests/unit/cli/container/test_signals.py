"""A command that is interrupted in the image does not report success."""

import signal
import socket
import subprocess
import sys

import pytest


@pytest.mark.long
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
@pytest.mark.parametrize("words", [("backup", "copy"), ("topic", "list"), ("consume", "orders")])
def test_an_interrupted_command_exits_with_128_plus_the_signal(tmp_path, words, number):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(60)
        command = [sys.executable, "-m", "cli.container", *words, "-b", f"127.0.0.1:{silent.getsockname()[1]}"]
        with subprocess.Popen(command, cwd=tmp_path) as process, silent.accept()[0]:
            process.send_signal(number)
            assert process.wait(60) == 128 + number
