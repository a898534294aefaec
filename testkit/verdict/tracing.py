"""Traces outputs back to their inputs, and accounts for each input. No I/O."""

import copy
from collections import Counter, defaultdict
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from testkit.verdict.fields import VALUE, Output, fields_of
from testkit.verdict.ids import IdField, IdIndex, Mentions, last_name, text_of, unique_fields, without_indexes


class Link(NamedTuple):
    """The field of an output that repeats the id of its input."""

    input_id: IdField
    path: str


class Account(NamedTuple):
    """What has become of each input in one run. The sets hold positions in the list of inputs."""

    written: set[int]
    dead_lettered: set[int]
    #: The inputs without any output.
    absent: set[int]
    #: The outputs that lead to no input.
    untraced: list[Output]


class Tracer:
    """The inputs with their ids, and the fields in which the outputs of each topic repeat those ids."""

    def __init__(
        self,
        inputs: Sequence[Output] = (),
        outputs: Sequence[Output] = (),
        id_fields: Collection[str] = (),
        dead_letters: Mapping[str, str] | None = None,
    ) -> None:
        """`outputs` are those of a run without faults. `dead_letters` maps topics to the paths of their ids, or ""."""
        self.inputs = inputs
        self.dead_letters = dead_letters or {}
        named = {IdField(topic, name) for topic in {each.topic for each in inputs} for name in id_fields}
        unique = unique_fields(inputs)
        # An option that names several fields may mean their combination, of which one field alone is no id.
        self._id_fields = unique | named if len(id_fields) == 1 else unique
        self._index = IdIndex(inputs, self._id_fields)
        self._usual_topics = {each.topic for each in outputs} - self.dead_letters.keys()
        self.links = {
            topic: self._find_links([each for each in outputs if each.topic == topic], id_fields)
            for topic in sorted(self._usual_topics)
        }
        self._name_links()

    def for_inputs(self, inputs: Sequence[Output]) -> "Tracer":
        """Return a tracer with the same links, for other inputs of the same shape."""
        tracer = copy.copy(self)
        tracer.inputs = inputs
        tracer._index = IdIndex(inputs, self._id_fields)
        tracer._name_links()
        return tracer

    def _name_links(self) -> None:
        for link in (link for links in self.links.values() for link in links):
            self._index.add_name(link.input_id, link.path)

    def _find_links(self, records: Sequence[Output], id_fields: Collection[str]) -> list[Link]:
        """Return, for each input topic, the link that reaches the most inputs."""
        reached: dict[Link, set[int]] = defaultdict(set)
        matches: Counter[Link] = Counter()
        for record in records:
            links = set()
            for path, value in fields_of(record).items():
                for input_id, positions in self._index.find(value).items():
                    links.add(link := Link(input_id, without_indexes(path)))
                    reached[link] |= positions
            matches.update(links)

        def is_named(link: Link) -> bool:
            has_same_name = last_name(link.path) == last_name(link.input_id.name) and not link.path.startswith("@")
            return link.path in id_fields or has_same_name

        def rank(link: Link) -> tuple[int, bool, bool, bool, Link]:
            return len(reached[link]), is_named(link), link.path != VALUE, link.input_id.name != VALUE, link

        sizes = Counter(each.topic for each in self.inputs)
        best = {}
        for link in sorted(reached, key=rank):
            # A quantity from 1 to 5 also equals some ids, but reaches few inputs.
            is_broad = 2 * len(reached[link]) > min(len(records), sizes[link.input_id.topic])
            if is_named(link) or (matches[link] == len(records) and is_broad):
                best[link.input_id.topic] = link
        return list(best.values())

    @property
    def untraced_topics(self) -> set[str]:
        """The input topics whose ids no output repeats."""
        linked = {link.input_id.topic for links in self.links.values() for link in links}
        return {each.topic for each in self.inputs} - linked

    def sources(self, record: Output) -> set[int]:
        """Return the inputs of an output, by the links of its topic."""
        return {
            position
            for link in self.links.get(record.topic, ())
            for path, value in fields_of(record).items()
            if without_indexes(path) == link.path
            for position in self._index.find(value).get(link.input_id, ())
        }

    def mentions(self, record: Output) -> Mentions:
        """Return the inputs whose ids a record of any shape holds."""
        found = self._index.mentions(record, self.dead_letters.get(record.topic, ""))
        found.certain.update(self.sources(record))
        return found

    def with_shared_ids(self, positions: Collection[int]) -> set[int]:
        """Return those of these inputs that have the same id as one of them in another topic."""
        by_id = defaultdict(set)
        for position in positions:
            record = self.inputs[position]
            for name, value in fields_of(record).items():
                if IdField(record.topic, name) in self._id_fields and (text := text_of(value)):
                    by_id[text].add(position)
        return set().union(*(same for same in by_id.values() if len({self.inputs[each].topic for each in same}) > 1))

    def account(self, outputs: Sequence[Output]) -> Account:
        written: set[int] = set()
        dead_lettered: set[int] = set()
        untraced = []
        for record in outputs:
            if not (positions := self.sources(record) or self.mentions(record).certain):
                untraced.append(record)
            (written if record.topic in self._usual_topics else dead_lettered).update(positions)
        absent = set(range(len(self.inputs))) - written - dead_lettered
        # An input with a dead letter has failed, even if a part of its output was written.
        return Account(written - dead_lettered, dead_lettered, absent, untraced)

    def id_of(self, position: int) -> str:
        """Return the id of an input, for a message."""
        record = self.inputs[position]
        fields = fields_of(record)
        ids = (link.input_id for links in self.links.values() for link in links)
        return text_of(fields[next((name for topic, name in ids if topic == record.topic and name in fields), VALUE)])
