"""Whatever a caller offers, only the objects that meet the condition of its reason are deleted."""

import asyncio
import logging

import pytest

from broker.log.deletion import objects
from cluster.bucket import names
from cluster.bucket.bucket import Bucket
from cluster.bucket.manifest import RemoteSegment
from cluster.metadata.image import MetadataImage
from cluster.metadata.remote_log import RemoteLog
from tests.sim.simulator.store import SimStore

ONE, TWO, THREE = map(names.number_name, (1, 2, 3))
GONE, UNKNOWN = bytes(16), b"1" * 16
IMAGE = MetadataImage(removed_topic_ids=(GONE,))
TOPICS = names.cluster_directory(IMAGE) + names.TOPICS
REMOTE = RemoteLog(sequence=2, start_offset=5)
SEGMENTS = {name: RemoteSegment(0, end, 1, 1, 0, 0, name) for name, end in (("p/a/", 5), ("p/b/", 6), ("old/a/", 5))}


@pytest.mark.parametrize(
    ("reason", "deleted", "kept"),
    [
        (objects.BelowStart("p/", REMOTE, SEGMENTS), ["p/a/0.log"], ["p/b/0.log", "p/c/0.log", "old/a/0.log"]),
        (objects.Unlisted("p/", 2, {f"p/{ONE}/"}), [f"p/{TWO}/0.log"], [f"p/{ONE}/0.log", f"p/{THREE}/0.log", "p/x"]),
        (objects.SwitchedOff("p/", REMOTE), [], ["p/restored"]),
        (objects.SwitchedOff("p/", RemoteLog(sequence=2, is_enabled=False)), ["p/restored"], ["p/a/0.log"]),
        (objects.TopicDeleted(IMAGE, GONE), [f"{TOPICS}{GONE.hex()}/0"], [f"{TOPICS}{UNKNOWN.hex()}/0"]),
        (objects.TopicDeleted(IMAGE, UNKNOWN), [], [f"{TOPICS}{UNKNOWN.hex()}/0"]),
        (objects.Superseded("c/state/x/", 2), [f"c/state/x/{ONE}"], [f"c/state/x/{TWO}"]),
        (objects.Superseded("p/", 2), [], [f"p/{ONE}/0.log"]),
        (objects.InNoPoint("copies/", 3, {f"copies/{ONE}"}), [f"copies/{TWO}"], [f"copies/{ONE}", f"copies/{THREE}"]),
        (objects.EarlierEpoch("brokers/", "1-7"), ["brokers/1-6"], ["brokers/1-7", "brokers/1-10", "brokers/2-1"]),
    ],
)
def test_a_reason_deletes_only_its_objects_and_is_logged(reason, deleted, kept, caplog):
    store = SimStore()
    store.objects = dict.fromkeys(deleted + kept, b"")
    with caplog.at_level(logging.DEBUG):
        asyncio.run(objects.delete_objects(Bucket(store, "", 60_000), deleted + kept, reason))
    assert (list(store.objects), reason.text in caplog.text) == (kept, bool(deleted))
