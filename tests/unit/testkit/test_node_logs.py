"""The logs of several nodes are merged by time, and followed across a rotation."""

from node.runtime import log_files
from testkit.local.node_logs import read_logs


def line(second, text):
    return f"2027-01-01T00:00:0{second}.000 INFO {text}\n"


def test_lines_are_merged_by_time_and_a_traceback_stays_with_its_line(tmp_path):
    (tmp_path / "a.previous.log").write_text(line(0, "old"))
    (tmp_path / "a.log").write_text(line(1, "a1") + "Traceback\n" + line(3, "a3") + "unfinished")
    (tmp_path / "b.log").write_bytes(line(2, "b2").encode() + b"\xff\n")
    lines = read_logs(lambda: [tmp_path / name for name in ("b.log", "a.log", "missing.log")], follow=False)
    assert [each.split()[-1] for each in lines] == ["old", "a1", "Traceback", "b2", "\ufffd", "a3"]


def test_the_tail_has_the_last_lines_of_all_logs_and_following_adds_every_later_line(tmp_path):
    paths = [tmp_path / "a.log", tmp_path / "b.log"]
    paths[0].write_text(line(1, "a1") + line(4, "a4"))
    paths[1].write_text(line(2, "b2") + line(3, "b3"))
    assert list(read_logs(lambda: paths, follow=False, tail=0)) == []
    lines = read_logs(lambda: paths, follow=True, tail=2)
    assert [next(lines).split()[-1] for _ in range(2)] == ["b3", "a4"]
    with paths[0].open("a") as file:
        file.write(line(5, "a5") + line(6, "a6") + line(7, "a7"))
    assert [next(lines).split()[-1] for _ in range(3)] == ["a5", "a6", "a7"]


def test_following_misses_no_line_of_a_rotated_log(tmp_path, monkeypatch):
    monkeypatch.setattr(log_files, "SIZE_BYTES_MAX", 1)
    monkeypatch.setattr("testkit.local.node_logs._POLL_S", 0)
    (path := tmp_path / "a.log").write_text(line(1, "the first and longest"))

    def rotate():
        path.write_text(path.read_text() + line(2, "second"))
        log_files.rotate_if_full(path)
        path.write_text(line(3, "third"))

    rounds = iter([lambda: None, rotate])

    def paths():
        next(rounds)()
        return [path]

    lines = read_logs(paths, follow=True)
    assert [next(lines).split()[-1] for _ in range(3)] == ["longest", "second", "third"]
