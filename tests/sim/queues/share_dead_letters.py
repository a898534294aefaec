"""The invariant of a share group's dead-letter topic (Q5), checked against the committed logs at the end of a run.

The topic has exactly the records that were given up, with their origin, cause and content.
"""

from cluster.ids import TopicIdPartition, TopicPartition
from cluster.records.batch import parse_header
from cluster.records.record import decode_records
from tests.sim.scenario import SHARE_DELIVERY_LIMIT, TopicPlan
from tests.sim.simulator.loop import Violation

#: No fault loses an acknowledged record of this topic.
DEAD_LETTER_TOPIC = TopicPlan(
    name="dlq.workers", partitions=2, replication_factor=3, min_insync_replicas=2, group_commit=True, segment_bytes=4096
)
_REJECTED = "Offset rejected by client."
_AT_LIMIT = "Offset delivery count exceeded the threshold."


class DeadLetters:
    """Reads the dead letters of the group of `plan`, and checks each of them. Raises Violation."""

    def __init__(self, observer, plan, model):
        self._observer = observer
        self._plan = plan
        self._model = model
        self._originals = self._committed(plan.topic)
        #: The records that have a dead letter, as pairs of partition and offset.
        self._records = set()
        for letter in self._committed(DEAD_LETTER_TOPIC.name).values():
            record = self._check(letter)
            observer.count("share dead letters repeated" if record in self._records else "share dead letters")
            self._records.add(record)

    def check_complete(self, partition, offsets, given_up):
        """The group is past all of `offsets`, so exactly the `given_up` records among them have a dead letter."""
        written = {offset for source, offset in self._records if source == partition}
        if missing := sorted(set(self._model.never_accepted(partition, offsets)) - written):
            raise Violation(f"Q5: {missing[:20]} of {partition} were given up without a dead letter")
        if len(written) != given_up:
            raise Violation(f"Q5: {len(written)} records of {partition} have a dead letter, {given_up} were given up")

    def _check(self, letter):
        """Return the record that `letter` names."""
        headers = {name.removeprefix("__dlq.errors."): value.decode() for name, value in letter.headers}
        record = (TopicPartition(headers["topic"], int(headers["partition"])), int(headers["offset"]))
        original = self._originals.get(record)
        if original is None or headers["group"] != self._plan.group_id:
            raise Violation(f"Q5: the dead letter {headers} names no record of the group")
        content = (original.key, original.value) if self._plan.copies_dead_letters else (None, None)
        if (letter.key, letter.value) != content:
            raise Violation(f"Q5: the dead letter {headers} has the wrong key or value")
        counts_by_cause = {_REJECTED: self._model.rejected_counts(record), _AT_LIMIT: {SHARE_DELIVERY_LIMIT}}
        if int(headers["delivery.count"]) not in counts_by_cause.get(headers["message"], ()):
            raise Violation(f"Q5: the dead letter {headers} has a wrong cause or count; possible are {counts_by_cause}")
        return record

    def _committed(self, name):
        """Return the committed records of a topic, by partition and offset."""
        topic = self._observer.image.topic(name)
        return {
            (TopicPartition(name, number), record.offset): record
            for number in range(len(topic.partitions))
            for batch in self._observer.committed[TopicIdPartition(topic.topic_id, number)].batches
            for record in decode_records(batch, parse_header(batch))
        }
