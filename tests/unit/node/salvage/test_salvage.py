"""What can be seen of a data directory while its node is stopped."""

import subprocess
import sys


def test_a_directory_may_have_more_segments_than_files_can_be_open(tmp_path):
    log = tmp_path / "orders-0"
    log.mkdir()
    for base_offset in range(100):
        (log / f"{base_offset:020}.log").write_bytes(b"12345")
    # In a process of its own: how many files this one has open depends on the tests before.
    limited = ["sh", "-c", 'ulimit -n 50 && exec "$@"', "limited"]
    show = [sys.executable, "-P", "-m", "node.main", "salvage", "show", str(tmp_path)]
    told = subprocess.run([*limited, *show], capture_output=True, text=True, check=True).stdout
    assert "orders-0  500 bytes" in told
