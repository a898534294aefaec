"""The console stands on the client library."""

import subprocess
import sys


def test_the_console_loads_no_module_of_the_command_line():
    program = "import sys, node.console.server; print([name for name in sys.modules if 'client.cli' in name])"
    assert subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout == "[]\n"
