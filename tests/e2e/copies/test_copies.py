"""A copy answers like its source: after a restore of a backup, a mirror's switch and a restore from the object store.

A seed builds a cluster with every kind of state. Each command of the CLI is either asked on both sides, or is listed
with the reason why it is not.
"""

import asyncio
import json
import os
import random
import re
import time
from contextlib import contextmanager
from dataclasses import replace

import pytest

from tests.e2e.copies.answers import (
    ABOUT_NODES,
    QUESTIONS,
    SETTINGS,
    TOPICS,
    Lab,
    commands,
    create_topics_and_rights,
    point_ms,
    reject_a_job,
    sent,
    write_dead_letters,
    write_records,
)
from tests.e2e.copies.mirror_sides import Side, with_mirror
from tests.e2e.harness import running_cluster, wait_for
from tests.levels import ALL, LEVEL_VARIABLE
from tools.backup.folder import Folder
from tools.backup.restore import ClusterRestore
from tools.mirror import switch as switching
from tools.mirror.follower import Mirror

pytestmark = pytest.mark.release


SEEDS = range(4 if os.environ.get(LEVEL_VARIABLE) == ALL else 1)

NOT_ASKED = {
    "changes the cluster": """produce, verify, topic add-partitions, topic alter, topic clear, topic compact,
        topic create, topic delete, topic delete-records, topic reassign, group delete, group evict, transaction abort,
        schema delete, schema register, cluster remove, cluster reset, cluster unregister, quorum add, quorum remove,
        user create, user delete, acl add, cluster give-up-history, apply""",
    "is about processes or their files": """demo, up, down, logs, node, run, fault, chaos, console, serve, config,
        registry, rest-proxy, salvage, completion""",
    "makes the copies": "backup, restore, store, mirror, export",
    "shows transactional ids, which no copy has": "transaction describe, transaction list",
}
#: What a mirror names as not copied, and the commands that show it.
NOT_MIRRORED = {"passwords": "user list", "configs of brokers": "cluster config"}


@pytest.mark.smoke
def test_every_command_is_compared_or_has_a_reason():
    reasons = {name.strip(): reason for reason, names in NOT_ASKED.items() for name in names.split(",")}
    asked = {*QUESTIONS, *(line.partition(" -")[0] for line in ABOUT_NODES)}
    for name, command in commands():
        reason = reasons.get(name) or reasons.get(name.split()[0])
        assert (name in asked) == (reason is None), f"{name} belongs in either QUESTIONS or NOT_ASKED"
        if any("--dry-run" in each.opts for each in command.params):
            assert reason != "changes the cluster", f"the dry run of {name} belongs in QUESTIONS"


@contextmanager
def running_lab(directory, store=None, **settings):
    if store is None:
        (store := directory / "store").mkdir(parents=True)
    settings |= SETTINGS | {"blumfeld.remote.storage.url": store.as_uri()}
    with running_cluster(directory / "lab", nodes=1, settings=settings) as cluster:
        yield Lab(cluster, store)


@pytest.fixture(scope="module", params=SEEDS)
def source(request, tmp_path_factory):
    rng = random.Random(request.param)
    settings = {"blumfeld.remote.upload.max.lag.ms": "2000"}
    settings["log.retention.hours"] = str(rng.randrange(200, 900))
    with running_lab(tmp_path_factory.mktemp("source"), **settings) as lab:
        create_topics_and_rights(lab, rng)
        reject_a_job(lab)
        for is_last in False, True:
            write_records(lab, rng)
            write_dead_letters(lab, rng.randint(4, 9))
            lab.run("replay dlq.jobs --error odd --send")
            lab.run(f"replay orders --to large --field cents={rng.randrange(4)} --send")
            if not is_last:
                lab.run("topic compact users")
                # A snapshot from before the compaction would keep the old values of keys.
                with (lab.cluster.local.directory / "node-1" / "server.properties").open("a") as file:
                    file.write(f"blumfeld.remote.copied.topics={','.join(TOPICS)}\n")
                lab.restart()
        lab.run("topic clear emptied")
        lab.run(f"topic delete-records orders -p 0 --before {rng.randint(1, 3)}")
        lab.run(f"group seek billing --topic orders:0,1 --to {rng.randint(4, 9)}")
        lab.run("group seek finished --topic users --to end")
        lab.expected, built_ms = lab.answers(), time.time() * 1000
        wait_for(lambda: time.sleep(0.3) or asyncio.run(point_ms(lab.store)) > built_ms or None, "a restore point", 120)
        yield lab


@pytest.fixture
def copy(source, tmp_path, monkeypatch):
    monkeypatch.setattr(switching, "_QUIET_S", 0)
    with running_lab(tmp_path, source.store) as lab:
        yield lab


def by_backup(source, copy, options=""):
    folder = copy.cluster.local.directory.parent / "saved"
    source.run(f"backup {folder} {options}")
    return copy.run(f"restore {folder}")


def by_mirror(source, copy, options=""):
    return copy.run(f"mirror --from {source.cluster.bootstrap} --switch {options}")


def by_mirror_in_steps(source, copy):
    by_mirror(source, copy, "--topic dlq.jobs --topic orders")
    return by_mirror(source, copy)


def from_the_store(source, copy):
    cluster_id = json.loads(source.ask("cluster status --format json")[1])["cluster_id"]
    return copy.run(f"restore {source.store.as_uri()} --cluster={cluster_id}")


def by_two_backups(source, copy):
    by_backup(source, copy, "--topic orders --topic jobs")
    source.run(f"backup {(folder := copy.cluster.local.directory.parent / 'rest')} --exclude-topic orders")
    return copy.run(f"restore {folder} --add")


def by_backup_of_a_mirror(source, copy):
    with running_lab(copy.cluster.local.directory.parent / "between") as between:
        return by_mirror(source, between) + by_backup(between, copy)


@pytest.mark.parametrize(
    "make",
    [
        pytest.param(by_backup, marks=pytest.mark.smoke),
        by_mirror,
        from_the_store,
        by_mirror_in_steps,
        by_two_backups,
        by_backup_of_a_mirror,
    ],
)
def test_a_copy_answers_like_its_source(source, copy, make):
    omitted = "".join(re.findall("not copied: .*", make(source, copy)))
    copy.restart()
    excused = tuple(name for what, name in NOT_MIRRORED.items() if what in omitted)
    answers = {line: answer for line, answer in copy.answers().items() if not line.startswith(excused)}
    differences = [
        f"{line}\n{source.expected[line]}\n{it}" for line, it in answers.items() if it != source.expected[line]
    ]
    assert not differences, "\n".join(differences)
    assert sent(copy.run("group redrive workers")) == sent(source.run("group redrive workers --dry-run")) > 0
    assert sent(copy.run("group redrive workers")) == 0


@pytest.mark.parametrize("loss", ["left out", "not translated", "deleted", "cleared"])
def test_records_whose_entries_are_lost_wait_for_a_decision_and_hold_no_others_back(source, copy, monkeypatch, loss):
    letters = len(source.run("consume dlq.jobs --until end --json").splitlines())
    known = sent(source.run("group redrive workers --dry-run")) if loss == "not translated" else 0
    if loss == "not translated":
        # This is the restore of release 0.9.0.
        monkeypatch.setattr(ClusterRestore, "_restore_replays", lambda _: asyncio.sleep(0))
    by_backup(source, copy, "--exclude-topic _blumfeld_replays" * (loss == "left out"))
    if loss in ("deleted", "cleared"):
        copy.run("group redrive workers")
        copy.run("topic delete --yes _blumfeld_replays" if loss == "deleted" else "topic clear _blumfeld_replays")
    write_dead_letters(copy, 2)
    for expected in known + 2, 0:
        code, output, errors = copy.ask("group redrive workers")
        assert (code, sent(output), "--in-doubt" in errors) == (1, expected, True)
    assert sent(copy.run("replay dlq.jobs --in-doubt send")) == letters - known
    assert sent(copy.run("replay dlq.jobs --from 2 --until 3 --in-doubt send --send")) == 1
    assert sent(copy.run("group redrive workers --in-doubt skip")) == sent(copy.run("group redrive workers")) == 0


@pytest.mark.parametrize(("make", "has_run"), [(by_backup, False), (by_mirror, True)])
def test_records_in_doubt_are_in_doubt_in_the_next_copy_too(source, copy, tmp_path, monkeypatch, make, has_run):
    with running_lab(tmp_path / "between") as between:
        with monkeypatch.context() as patch:
            patch.setattr(ClusterRestore, "_restore_replays", lambda _: asyncio.sleep(0))
            by_backup(source, between)
        if has_run:
            between.ask("group redrive workers")
        write_dead_letters(between, 2)
        make(between, copy)
        expected = between.ask("group redrive workers")
    assert "--in-doubt" in expected[2]
    assert copy.ask("group redrive workers") == expected


def test_a_topic_that_was_created_again_has_nothing_in_doubt_in_a_mirror(source, copy, tmp_path):
    with running_lab(tmp_path / "between") as between:
        by_backup(source, between)
        between.run("topic delete --yes dlq.jobs")
        between.run("topic create dlq.jobs -p 1 --config errors.deadletterqueue.group.enable=true")
        write_dead_letters(between, 9)
        by_mirror(between, copy)
    assert sent(copy.run("group redrive workers")) == 9


def test_a_restore_names_the_replays_that_a_backup_of_an_earlier_release_may_lack(source, copy, tmp_path):
    for options, is_named in ("", False), ("--exclude-topic _blumfeld_replays", True):
        source.run(f"backup {tmp_path / 'old'} {options}")
        with (folder := Folder(tmp_path / "old")).for_writing() as manifest:
            folder.commit(replace(manifest, lacks_replays=None))
        assert ("_blumfeld_replays" in copy.run(f"restore {folder.path} --dry-run")) == is_named


def test_a_copy_names_the_share_groups_whose_acknowledgements_it_may_lack(source, copy, tmp_path):
    source.run(f"backup {tmp_path / 'all'}")
    assert "acknowledged: workers" in copy.run(f"restore {tmp_path / 'all'} --dry-run")
    for options, is_named in ("--topic orders", False), ("--group workers", True):
        code, _, errors = copy.ask(f"mirror --from {source.cluster.bootstrap} --switch {options}")
        assert (code, "acknowledged: workers" in errors) == (0, is_named)


def by_force(source, copy):
    with_mirror(Side(source.cluster, None), Side(copy.cluster, None), "*", Mirror.copy_replays)
    return by_mirror(source, copy, "--force")


@pytest.mark.parametrize("make", [by_two_backups, by_force])
def test_a_copy_of_different_times_names_the_topics_whose_replays_may_be_lost(source, copy, make):
    assert "replays of dlq.jobs, orders may" in make(source, copy)


def test_a_topic_that_is_created_again_in_a_copy_has_nothing_sent(source, copy):
    by_backup(source, copy)
    copy.run("topic delete --yes dlq.jobs")
    copy.run("topic create dlq.jobs -p 1")
    write_dead_letters(copy, 9)
    assert sent(copy.run("group redrive workers")) == 9


@pytest.mark.parametrize("option", ["--where", "--grep", "--key", "--header", "--field", "--error"])
def test_an_empty_filter_sends_nothing(source, option):
    # A filter of records may be empty in a listing. Every other empty option is refused.
    for more, expected in ("--send", 2), ("", 2 if option == "--error" else 0):
        code, _, errors = source.ask(f"replay dlq.jobs {option} '' {more}")
        assert (code, f"{option} is empty" in errors) == (expected, True)
