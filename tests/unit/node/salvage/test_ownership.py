"""What root salvages belongs to the node's account afterwards."""

import os

import pytest
from click.testing import CliRunner

from cli.main import main
from node.salvage import recovery

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")
ACCOUNT = 4321


def owners(directory):
    return {str(each.relative_to(directory)): each.lstat().st_uid for each in (directory, *directory.rglob("*"))}


@pytest.mark.parametrize("target_exists", [True, False])
def test_the_node_owns_the_copied_metadata_and_root_keeps_its_own_files(tmp_path, monkeypatch, target_exists):
    source, target = tmp_path / "source", tmp_path / "target"
    for directory in (source, target) if target_exists else (source,):
        directory.mkdir()
        os.chown(directory, ACCOUNT, ACCOUNT)
    (source / "key.pem").touch()
    monkeypatch.setattr(recovery, "read_voter_identity", lambda _: "a voter")
    monkeypatch.setattr(recovery, "copy_voter", lambda _source, disk, _id: disk.open("journal", create=True).close())
    done = CliRunner().invoke(main, ["salvage", "metadata", str(source), str(target), "--node", "2"])
    assert done.exit_code == 0, done.output
    assert owners(target)["__cluster_metadata/journal"] == ACCOUNT
    assert set(owners(target).values()) == {ACCOUNT}
    assert [name for name, owner in owners(source).items() if owner != ACCOUNT] == ["key.pem"]
