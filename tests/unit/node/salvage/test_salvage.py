"""Tests for inspecting the data directory of a stopped node."""

import subprocess
import sys


def test_a_directory_may_have_more_segments_than_the_open_file_limit(tmp_path):
    log = tmp_path / "orders-0"
    log.mkdir()
    for base_offset in range(100):
        (log / f"{base_offset:020}.log").write_bytes(b"12345")
    # Use a subprocess, because the number of files open in this process depends on earlier tests.
    limited = ["sh", "-c", 'ulimit -n 50 && exec "$@"', "limited"]
    show = [sys.executable, "-P", "-m", "blumfeld", "salvage", "show", str(tmp_path)]
    output = subprocess.run([*limited, *show], capture_output=True, text=True, check=True).stdout
    assert "orders-0  500 bytes" in output
