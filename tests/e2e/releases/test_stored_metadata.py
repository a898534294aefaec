"""The controller's rules of every release give the metadata that they have always given.

A journal stores commands, which are decided again at each start, so no old rule may change or go.
"""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from cluster.metadata.releases import OLDEST_PEER, RELEASES
from tests.e2e.releases import replay
from tests.e2e.releases.journals import journal_of_configs, random_journal
from tests.e2e.releases.metadata_dump import dump
from tests.releases import FORMATS, LAST_RELEASE, extract

HERE = Path(__file__).parent


@pytest.mark.parametrize("number", FORMATS)
def test_a_stored_format_gives_the_same_metadata_in_every_detail(number):
    """`metadata.txt` is the output of `metadata_dump.py` with a released commit. Never regenerate it."""
    stored = HERE / f"format{number}"
    assert dump(stored / "lab/node-1/data/__cluster_metadata") == (stored / "metadata.txt").read_text()


@pytest.fixture(scope="module")
def last_release(tmp_path_factory):
    return extract(LAST_RELEASE, tmp_path_factory.mktemp("release"))


@pytest.mark.parametrize("rules", sorted({each.rules for each in RELEASES if each.rules <= OLDEST_PEER.rules}))
def test_the_last_release_and_this_one_make_the_same_records_of_one_journal(last_release, tmp_path, rules):
    """The stored directories are too small to need every old rule, so these journals are generated."""
    journals = [journal_of_configs(rules), *(random_journal(seed, rules) for seed in range(20))]
    file = tmp_path / "journals"
    file.write_text("".join(" ".join(command.hex() for command in journal) + "\n" for journal in journals))
    earlier = subprocess.run(
        [sys.executable, "-P", replay.__file__, file],
        env=os.environ | {"PYTHONPATH": str(last_release)},
        capture_output=True,
        text=True,
        check=True,
    )
    source, *decisions = earlier.stdout.splitlines()
    assert source.startswith(str(last_release))
    assert sum(map(bool, decisions)) > 1000
    for theirs, ours in zip(decisions, replay.replay(file), strict=True):
        assert ours == theirs
