"""Runs a command as a user would."""

import os
import subprocess
import sys
from pathlib import Path


def run(directory, *command, timeout_s=120, **variables):
    found = {**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}", **variables}
    # Do not inherit this test run's settings.
    found = {name: value for name, value in found.items() if not name.startswith(("PYTEST", "PYTHON"))}
    done = subprocess.run(
        command,
        cwd=directory,
        env=found,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=timeout_s,
    )
    assert done.returncode == 0, done.stdout
    return done.stdout
