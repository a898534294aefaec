"""`salvage records` refuses directories that it would have to guess about, before it connects to a cluster."""

import shutil

from click.testing import CliRunner

from cli.main import main
from cli.salvage.records import find_strays
from cluster.host.disk import HostDisk
from cluster.ids import Uuid
from tests.unit.node.salvage.strays import write_stray


def refusal(*directories):
    arguments = ["salvage", "records", *map(str, directories), "-b", "127.0.0.1:1", "--timeout", "100ms"]
    done = CliRunner().invoke(main, arguments)
    assert done.exit_code == 1, done.output
    return done.output


def test_the_logs_of_two_topics_with_one_name_are_not_mixed(tmp_path):
    old, _ = write_stray(tmp_path / "1", rounds=1, topic_id=Uuid(b"o" * 16))
    new, _ = write_stray(tmp_path / "2", rounds=1)
    output = refusal(tmp_path / "1", tmp_path / "2")
    assert "2 topics had the name orders" in output
    assert str(old) in output
    assert str(new) in output


def test_a_directory_that_is_no_log_directory_is_not_skipped(tmp_path):
    write_stray(tmp_path / "1" / "data", rounds=1)
    write_stray(tmp_path / "2" / "data", rounds=1)
    assert f"{tmp_path / '2'} is not a log directory" in refusal(tmp_path / "1" / "data", tmp_path / "2")


def test_a_second_stray_log_of_a_partition_has_the_id_of_its_topic(tmp_path):
    first, _ = write_stray(tmp_path, rounds=1)
    shutil.copytree(first, first.with_name(first.name.replace("74-stray", "75-stray")))
    assert [each.former_key.topic_id for each in find_strays([HostDisk(str(tmp_path))], ())] == [Uuid(b"t" * 16)] * 2


def test_copies_with_the_same_name_are_reported_by_their_paths(tmp_path):
    paths = [write_stray(tmp_path / node, rounds=1)[0] for node in "12"]
    (tmp_path / "3").mkdir()
    (tmp_path / "3" / "meta.properties").touch()
    disks = [HostDisk(str(tmp_path / node)) for node in "123"]
    assert [each.label for each in find_strays(disks, ())] == list(map(str, paths))
    assert [each.label for each in find_strays(disks[:1], ())] == [paths[0].name]
