"""Runs pytest on a user's project."""

import os
import subprocess
import sys


def pytest_on(directory, source, *options):
    """Run pytest on a project with these tests and return its output."""
    (directory / "test_project.py").write_text(source)
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST")}
    command = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-rs", *options]
    return subprocess.run(
        command, cwd=directory, env=environment, capture_output=True, text=True, timeout=240, check=False
    ).stdout
