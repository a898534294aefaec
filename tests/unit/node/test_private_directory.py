"""Other accounts cannot read a node's files, and keep their own."""

import stat

import pytest

from cluster.host.disk import HostDisk
from cluster.storage import replace_file
from node.runtime.private_directory import close_to_others


def mode(path):
    return stat.S_IMODE(path.stat().st_mode)


def test_a_new_file_is_private(tmp_path):
    replace_file(HostDisk(str(tmp_path)), "file", b"secret")
    assert mode(tmp_path / "file") == 0o600


@pytest.mark.parametrize(("before", "after"), [(0o755, 0o700), (0o2775, 0o2770)])
def test_the_directory_of_an_earlier_release_is_closed_except_to_the_group_of_a_pod(tmp_path, before, after):
    tmp_path.chmod(before)
    close_to_others(tmp_path)
    assert mode(tmp_path) == after


def test_in_a_shared_directory_only_the_logs_are_closed(tmp_path):
    tmp_path.chmod(0o1777)
    for name in ("orders-0", "other"):
        (tmp_path / name).mkdir()
        (tmp_path / name).chmod(0o755)
    (tmp_path / "orders-0" / f"{0:020d}.log").touch()
    close_to_others(tmp_path)
    assert [mode(tmp_path / each) for each in ("", "orders-0", "other")] == [0o1777, 0o700, 0o755]
