"""What salvage writes into a partition stays there, and what it cannot write is named."""

import asyncio

from cli.salvage.sending import send_committed
from node.salvage.deleted_log import deleted_logs
from tests.unit.broker.log.deletions import VALUES
from tests.unit.node.salvage.replicas import files, plain_batches, replica
from tests.unit.tools.backup.rig import KEY, Rig


class NewTopic(Rig):
    async def describe_configs(self, resources):
        self.config |= {"retention.ms": "-1", "retention.bytes": "-1"}
        return await super().describe_configs(resources, None)

    def send(self, log):
        list(log.plan())
        return asyncio.run(send_committed(self, log, KEY, self.topic_id))

    def values(self):
        return [value for _, _, value in self.visible()[2]]


def test_a_copy_that_begins_later_adds_its_records_and_deletes_none(tmp_path):
    earlier = replica(tmp_path / "1", plain_batches(range(20)), 400)
    later = replica(tmp_path / "2", plain_batches(range(30)), 400)
    files(later)[0].unlink()
    topic = NewTopic(tmp_path)
    assert [topic.send(*deleted_logs([root])).losses for root in (earlier, later)] == [
        [],
        ["the offsets 0 to 4, which are corrupt or missing"],
    ]
    assert topic.values() == VALUES


def test_a_segment_that_its_broker_removes_after_the_survey_is_named(tmp_path):
    root = replica(tmp_path / "1", plain_batches(range(30)), 400)
    (log,), topic = deleted_logs([root]), NewTopic(tmp_path)

    def end_of_survey(producer_ids):
        files(root)[0].unlink()
        return {}

    log.later_outcomes = end_of_survey
    losses = topic.send(log).losses
    assert (topic.values(), losses) == (VALUES[5:], ["the offsets 0 to 4, which are corrupt or missing"])
