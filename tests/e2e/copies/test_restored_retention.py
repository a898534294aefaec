"""A restored topic has the retention that it had, also if that was a default of its cluster."""

import json

import pytest

from tests.e2e.harness import blumfeld, running_cluster

WEEK = {"log.retention.hours": "168"}


@pytest.mark.parametrize(("former", "present", "text"), [({}, WEEK, "unlimited"), (WEEK, {}, "7 days")])
def test_a_restored_topic_keeps_the_retention_that_it_has_inherited(tmp_path, former, present, text):
    with running_cluster(tmp_path / "old", nodes=1, settings=former) as old:
        created = blumfeld("topic", "create", "orders", "-b", old.bootstrap).stdout
        assert f"retention  {text}{' (from the brokers)' if former else ''}\n" in created
        blumfeld("backup", str(tmp_path / "backup"), "-b", old.bootstrap)
    file = old.node(1).properties_file
    assert ("set log.retention.hours=168" in blumfeld("config", "check", str(file)).stdout) == (not former)
    with running_cluster(tmp_path / "new", nodes=1, settings=present) as new:
        blumfeld("restore", str(tmp_path / "backup"), "-b", new.bootstrap)
        (topic,) = json.loads(blumfeld("topic", "describe", "orders", "--format", "json", "-b", new.bootstrap).stdout)
    assert topic["retention_ms"] == (7 * 86_400_000 if former else -1)
