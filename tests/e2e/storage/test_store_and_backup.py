"""A cluster with an object store is restored beside a backup, checked, and mirrored."""

import re
import shutil
from pathlib import Path

import pytest

from tests.e2e.harness import blumfeld, running_cluster, wait_for
from tests.e2e.releases.format5_topics import IN_STORE, ON_DISK
from tests.e2e.releases.stored import append, read, run_command, stored_cluster

pytestmark = pytest.mark.release


STORE = Path(__file__).parents[1] / "releases/format5/lab/store"


def refusal(cluster, *words):
    done = blumfeld(*words, "-b", cluster.bootstrap, check=False)
    assert done.returncode == 1, done.stdout
    return done.stderr


def new_cluster(directory, store):
    return running_cluster(directory, nodes=1, settings={"blumfeld.remote.storage.url": store.as_uri()})


def test_a_backup_of_chosen_topics_is_added_to_a_restored_store(tmp_path):
    saved = str(tmp_path / "saved")
    with stored_cluster("format5", tmp_path) as old:
        run_command(old, "consume", "users", "--group", "billing", "--from", "beginning", "-n", "1")
        assert "no topic matches --topic user " in refusal(old, "backup", saved, "--topic=user")
        run_command(old, "backup", saved, "--topic=ord*")
        said = run_command(old, "backup", saved, "--skip-tiered", "--exclude-topic=e*")
        assert "left out: events, orders, tiered\nan earlier run has copied orders;" in said
    store = old.local.directory / "store"
    with new_cluster(tmp_path / "new", store) as new:
        assert "without --add" in refusal(new, "restore", saved, "--add")
        run_command(new, "restore", store.as_uri())
        assert "--add" in refusal(new, "restore", saved)
        assert "because the cluster has them: _schemas" in run_command(new, "restore", saved, "--add")
        assert (read(new, "tiered", "--uncommitted"), read(new, "users", "--uncommitted")) == (
            IN_STORE["tiered"],
            ON_DISK["users"],
        )
        for topic, offset in (("tiered", "7"), ("users", "4")):
            assert run_command(new, "consume", topic, "--group", "billing", "-n", "1", "-f", "%o") == offset
        assert append(new, "trimmed", "9") == 9
        assert "already has every topic" in refusal(new, "restore", saved, "--add")


def test_an_upgraded_cluster_copies_a_compacted_topic_and_is_restored_to_its_point(tmp_path):
    with stored_cluster("format5", tmp_path) as old:
        store = old.local.directory / "store"
        run_command(old, "consume", "users", "--group", "billing", "--from", "beginning", "-n", "1")
        settings = ("--set=blumfeld.remote.copied.topics=use*,other", "--set=blumfeld.remote.upload.max.lag.ms=1000")
        run_command(old, "cluster", "config", *settings)
        wait_for(
            lambda: "snapshots of 1 partition" in blumfeld("store", store.as_uri(), check=False).stdout or None,
            "a copy",
            90,
        )
    with new_cluster(tmp_path / "new", store) as new:
        assert "has no restore point" in refusal(new, "restore", STORE.as_uri(), "--consistent")
        said = run_command(new, "restore", store.as_uri(), "--consistent")
        assert re.search(r"as at the restore point of .* UTC, which is \d+ \w+ old", said)
        assert (read(new, "tiered", "--uncommitted"), read(new, "users", "--uncommitted")) == (
            IN_STORE["tiered"],
            ON_DISK["users"],
        )
        assert run_command(new, "consume", "users", "--group", "billing", "-n", "1", "-f", "%o") == "4"


@pytest.mark.smoke
def test_a_restore_names_missing_records(tmp_path):
    store = shutil.copytree(STORE, tmp_path / "store")
    next(store.glob("*/topics/40*/0/segments/*03-*/0.log")).write_bytes(b"")
    shutil.rmtree(next(store.glob("*/topics/d8*/0/manifests")))
    with new_cluster(tmp_path / "new", store) as new:
        for said in (
            blumfeld("store", store.as_uri(), check=False).stderr,
            refusal(new, "restore", store.as_uri(), "--dry-run"),
            run_command(new, "restore", store.as_uri(), "--allow-missing"),
        ):
            assert "tiered/0 lacks 3 offsets from 3 to 5" in said
            assert "its manifest is lost" in said
            assert "has all" not in said


def test_a_second_restore_needs_only_the_listed_objects_of_the_first_cluster(tmp_path):
    store = shutil.copytree(STORE, tmp_path / "store")
    (first,) = store.iterdir()
    with new_cluster(tmp_path / "second", store) as cluster:
        run_command(cluster, "restore", store.as_uri())
        (second,) = set(store.iterdir()) - {first}
        run_command(cluster, "topic", "delete", "orders", "--yes")

        def needed():
            lines = blumfeld(
                "store", store.as_uri(), f"--cluster={second.name}", "--needed", check=False
            ).stdout.split()
            return lines if len(lines) == 4 else None

        directories = wait_for(needed, "the saved metadata", 60)
    (second / "topics" / ("1" * 32)).mkdir()
    assert needed() is None, "a topic that the metadata lacks may need more"
    shutil.rmtree(first)
    for directory in directories:
        shutil.copytree(STORE / directory, store / directory)
    with new_cluster(tmp_path / "third", store) as cluster:
        said = run_command(cluster, "restore", store.as_uri(), f"--cluster={second.name}")
        assert f"stay in the directory {first.name} " in said
        assert read(cluster, "tiered", "--uncommitted") == IN_STORE["tiered"]


def test_a_mirror_counts_the_evicted_records_and_keeps_the_topic_tiered(tmp_path):
    (store := tmp_path / "store").mkdir()
    with stored_cluster("format5", tmp_path) as old, new_cluster(tmp_path / "new", store) as new:
        words = ("mirror", "--from", old.bootstrap, "--topic=tiered", "--skip-schemas")
        assert re.search(r"tiered +1 +12 +[1-9]", run_command(new, *words, "--dry-run"))
        run_command(new, *words, "--switch")
        wait_for(lambda: next(store.glob("*/topics/*/0/segments/*/index"), None), "an upload", 60)
        assert read(new, "tiered", "--uncommitted") == IN_STORE["tiered"]
