"""The measurements of docs/limits.md that need no nodes go on working."""

from pathlib import Path

import pytest
import scale


@pytest.mark.long
def test_a_log_of_many_segments_is_loaded(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    scale.measure_segments(str(tmp_path), 3, 17)
    assert "in 3 segments" in capsys.readouterr().out


def test_a_large_cluster_is_led_by_a_controller(capsys: pytest.CaptureFixture[str]) -> None:
    scale.measure_metadata(4, 3, 10)
    assert "metadata answer about 3 topics" in capsys.readouterr().out
