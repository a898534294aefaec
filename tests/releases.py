"""The files of earlier releases, from the repository's history."""

import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
#: The release that wrote each directory `tests/e2e/releases/formatN`.
FORMATS = dict(
    enumerate(
        (
            *("66422b8", "a4c0d31", "e3d6442", "9b8756b", "8479bed", "7c1be59"),
            *("7130bec7", "f6b735bd", "73d47057", "f2b0ca7b", "a23feafb", "9f5c78b3", "464a09a1"),
        ),
        start=1,
    )
)
LAST_RELEASE = FORMATS[max(FORMATS)]
OLD_CODE_MARK = "an earlier release runs"


def unpack(release, directory, *pathspecs):
    archive = subprocess.run(["git", "archive", release, "--", *pathspecs], cwd=ROOT, capture_output=True)
    if archive.returncode:
        pytest.skip(f"this checkout does not have commit {release}")
    directory.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-xf", "-"], cwd=directory, input=archive.stdout, check=True)


def extract(release, directory):
    """Write the source code of `release` into `directory`. Its brokers log OLD_CODE_MARK."""
    unpack(release, directory, ".", ":!tests")
    with (directory / "broker" / "server.py").open("a") as source:
        source.write(f"print({OLD_CODE_MARK!r}, flush=True)\n")
    return directory
