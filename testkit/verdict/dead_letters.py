"""Decides which records that the reference lacks are dead letters for the missing ones. No I/O."""

from collections import defaultdict
from collections.abc import Collection, Sequence
from typing import NamedTuple

from testkit.verdict.fields import CHECK, Output, fields_of
from testkit.verdict.ids import Mentions, text_of
from testkit.verdict.reference import Reference


class _Candidate(NamedTuple):
    """A record that may be a dead letter, with the inputs and the expected outputs whose ids it holds."""

    record: Output
    inputs: Mentions
    outputs: Mentions


class DeadLetters:
    """The dead letters among the `unknown` records of a scenario.

    A topic that the program reads, such as one for retries, is no final place for a record. Its records are only
    possible dead letters, unless the user has named the topic.
    """

    def __init__(self, reference: Reference, unknown: Sequence[Output], read_topics: Collection[str]) -> None:
        self._reference = reference
        self._positions = {record: position for position, record in enumerate(reference.records)}
        self._candidates: list[_Candidate] = []
        tracer = reference.tracer
        #: The records whose id belongs to inputs of several topics.
        self.ambiguous: set[Output] = set()
        #: For each input, the positions of its expected outputs, with their topics.
        self._outputs_of: dict[int, dict[int, str]] = defaultdict(dict)
        for position, record in enumerate(reference.records):
            for source in tracer.sources(record):
                self._outputs_of[source][position] = record.topic
        for record in unknown:
            inputs = tracer.mentions(record)
            outputs = reference.index.mentions(record, tracer.dead_letters.get(record.topic, ""))
            if record.topic in reference.fields and record.topic not in tracer.dead_letters:
                # In a usual topic, only a record for an input that had none there can be a dead letter.
                topics = {reference.records[each].topic for each in outputs.certain}
                topics = topics.union(*(self._outputs_of[each].values() for each in inputs.certain))
                if not topics or record.topic in topics:
                    continue
            if record.topic in read_topics and record.topic not in tracer.dead_letters:
                inputs, outputs = (_in_doubt(each, each.certain) for each in (inputs, outputs))
            self._candidates.append(self._doubt_shared_ids(_Candidate(record, inputs, outputs)))
        self._by_input: dict[int, list[_Candidate]] = defaultdict(list)
        self._by_output: dict[int, list[_Candidate]] = defaultdict(list)
        for each in self._candidates:
            for table, mentions in ((self._by_input, each.inputs), (self._by_output, each.outputs)):
                for position in mentions.certain | mentions.possible.keys():
                    table[position].append(each)

    def _doubt_shared_ids(self, candidate: _Candidate) -> _Candidate:
        """Where input topics share an id, only a whole input or a single output shows which input has failed."""
        record, inputs, outputs = candidate
        tracer = self._reference.tracer
        sources = (tracer.sources(self._reference.records[each]) for each in outputs.certain)
        shared = tracer.with_shared_ids(inputs.certain.union(*sources))
        expected = {position: topic for each in shared for position, topic in self._outputs_of[each].items()}
        # A join has one record for all inputs of an id. A row, however, may get a write from each.
        if not shared or (len(expected) == 1 and CHECK not in expected.values()):
            return candidate
        self.ambiguous.add(record)
        texts = set(map(text_of, fields_of(record).values())) - {""}
        whole = {each for each in shared if text_of(tracer.inputs[each].value) in texts}
        inputs = _in_doubt(inputs, (shared - whole) | tracer.with_shared_ids(whole))
        return _Candidate(record, inputs, _in_doubt(outputs, outputs.certain) if len(outputs.certain) > 1 else outputs)

    def certain_for(self, missing: Output) -> list[Output]:
        """Return the dead letters that replace an expected record: one with its id, or one for each of its inputs."""
        position = self._positions[missing]
        if own := [each.record for each in self._by_output[position] if position in each.outputs.certain]:
            return own
        letters = [
            [each.record for each in self._by_input[source] if source in each.inputs.certain]
            for source in self._reference.tracer.sources(missing)
        ]
        return [record for records in letters for record in records] if all(letters) else []

    def possible_for(self, missing: Output) -> list[tuple[Output, str]]:
        """Return the records that may replace an expected one, each with the field that would then be its id."""
        position = self._positions[missing]
        return [
            *((each.record, each.outputs.possible.get(position, "")) for each in self._by_output[position]),
            *(
                (each.record, each.inputs.possible.get(source, ""))
                for source in self._reference.tracer.sources(missing)
                for each in self._by_input[source]
            ),
        ]

    def unreadable_count(self, topic: str, explained: Collection[Output]) -> int:
        """Return how many inputs may have dead letters whose ids cannot be matched with the records of `topic`."""
        reference = self._reference
        is_traced = reference.is_traced(topic)
        return sum(
            max(1, len(each.inputs.certain))
            for each in self._candidates
            if each.record not in explained
            and not (each.outputs.certain or (is_traced and each.inputs.certain))
            and not (is_traced and reference.tracer.dead_letters.get(each.record.topic))
        )


def _in_doubt(mentions: Mentions, positions: set[int]) -> Mentions:
    return Mentions(mentions.certain - positions, mentions.possible | dict.fromkeys(positions, ""))
