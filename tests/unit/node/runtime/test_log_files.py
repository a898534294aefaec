"""A log file is bounded while its writers keep it open."""

import os

import pytest

from node.runtime.log_files import SIZE_BYTES_MAX, rotate_if_full


@pytest.mark.long
def test_a_full_log_replaces_the_previous_one_and_its_writer_goes_on_at_the_start(tmp_path):
    file, previous = tmp_path / "node.log", tmp_path / "node.previous.log"
    with file.open("ab", buffering=0) as writer:
        file.chmod(0o600)
        for letter in (b"a", b"b"):
            writer.write(letter * (SIZE_BYTES_MAX - 1))
            rotate_if_full(file)
            writer.write(b"\n")
            rotate_if_full(file)
            assert previous.read_bytes().split(letter * (SIZE_BYTES_MAX - 1)) == [b"", b"\n"]
        writer.write(b"next")
    assert file.read_bytes() == b"next"
    assert previous.stat().st_mode == file.stat().st_mode


def test_a_log_that_is_missing_or_cannot_be_copied_raises_nothing_and_stays_bounded(tmp_path):
    file = tmp_path / "node.log"
    rotate_if_full(file)
    file.touch()
    os.truncate(file, SIZE_BYTES_MAX)
    (tmp_path / "node.previous.log").mkdir()
    rotate_if_full(file)
    assert file.stat().st_size == 0
