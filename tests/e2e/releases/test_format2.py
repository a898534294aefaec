"""Data stored by release a4c0d31 stays fully readable.

`format2` is a local cluster written by that release: committed, aborted and open transactions, a user, ACLs and a
quota. Never regenerate it: add another directory for another format.
"""

import pytest
from confluent_kafka import Producer

from tests.e2e.harness import wait_for
from tests.e2e.releases.stored import run_command, stored_cluster


@pytest.fixture(scope="module")
def stored(tmp_path_factory):
    with stored_cluster("format2", tmp_path_factory.mktemp("format2")) as cluster:
        yield cluster


def read(stored, isolation):
    return run_command(
        stored, "consume", "orders", "--from", "beginning", "-e", "-X", f"isolation.level={isolation}"
    ).split()


def test_transactions_end_as_they_did_and_the_open_one_is_aborted(stored):
    assert read(stored, "read_uncommitted") == ["1", "2", "3", "x", "y", "4", "z"]
    producer = Producer({"bootstrap.servers": stored.bootstrap, "transactional.id": "open"})
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce("orders", b"5")
    producer.commit_transaction(60)
    assert wait_for(
        lambda: ((found := read(stored, "read_committed"))[-1:] == ["5"] and found) or None, "the commit"
    ) == list("12345")


def test_users_acls_and_quotas_are_there(stored):
    assert "alice" in run_command(stored, "user", "list")
    assert all(word in run_command(stored, "acl", "list") for word in ("User:alice", "orders", "billing"))
    assert all(word in run_command(stored, "quota", "list") for word in ("alice", "producer_byte_rate"))
