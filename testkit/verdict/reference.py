"""Makes the reference from two runs without faults: the expected records, and the fields that count. No I/O."""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

from testkit.verdict.fields import HEADER_PREFIX, KEY, VALUE, Output, fields_of, overlaps, time_words
from testkit.verdict.findings import Undecided, Verdict
from testkit.verdict.ids import IdIndex, unique_fields
from testkit.verdict.totals import changed_fields, check_totals_agree, compare_totals, field_names, number_fields
from testkit.verdict.tracing import Tracer

_Fields = Mapping[str, tuple[str, ...]]
_Rows = list[Mapping[str, Any]]


@dataclass(frozen=True)
class Reference:
    """The output of the program without faults, with which the output of each scenario is compared."""

    records: Sequence[Output]
    #: For each topic, the fields by which its records are compared. Empty for totals.
    fields: _Fields
    input_count: int
    is_totals: bool = False
    #: The two runs differed, and these are their common records. They can show a failure, but not a pass.
    is_partial: bool = False
    #: The fields that the user has named.
    id_fields: Collection[str] = ()
    #: For each topic, the other fields in which the runs agree. A change in these gives no pass, and no failure.
    unnamed_fields: _Fields = field(default_factory=dict)
    tracer: Tracer = field(default_factory=Tracer)
    #: The same for totals.
    unnamed_totals: tuple[str, ...] = ()
    #: The fields beside totals that are not compared: the user ignores them, or they differ without faults.
    left_out: tuple[str, ...] = ()
    #: Rows that a control run has shown while some input was absent.
    superseded: Sequence[Output] = ()
    #: The names of all fields, for each topic in which the runs agree in those, and the paths that the user ignores.
    known_fields: Mapping[str, set[str]] = field(default_factory=dict)
    ignored_fields: Collection[str] = ()

    @cached_property
    def is_distinct(self) -> bool:
        """Whether all records can be told apart. If not, a doubled record can stand in for a lost one."""
        return not self.is_totals and len({identity(each, self.fields) for each in self.records}) == len(self.records)

    @cached_property
    def index(self) -> IdIndex:
        """The records by their own ids. A record that repeats the id of its input needs only its whole value here."""
        compared = (each for each in unique_fields(self.records) if each.name in self.fields.get(each.topic, ()))
        return IdIndex(
            self.records, [each for each in compared if each.name == VALUE or not self.is_traced(each.topic)]
        )

    def is_traced(self, topic: str) -> bool:
        """Return whether the records of a topic repeat the ids of their inputs."""
        return bool(self.tracer.links.get(topic))

    def new_fields(self, record: Output) -> set[str]:
        """Return the fields of a record's key and value that its topic does not have without faults."""
        if (known := self.known_fields.get(record.topic)) is None:
            return set()
        added = fields_of(record).keys() - known
        return {name for name in added if not (name.startswith(HEADER_PREFIX) or overlaps(name, self.ignored_fields))}

    def uncompared_fields(self, topic: str) -> list[str]:
        """Return the fields of a topic in which a wrong output would pass."""
        compared = self.fields.get(topic, ()) + self.unnamed_fields.get(topic, ())
        rows = [fields_of(each) for each in self.records if each.topic == topic]
        present = {name for row in rows for name, value in row.items() if value is not None}
        return sorted(
            name
            for name in present - {VALUE, *compared}
            if VALUE not in compared or name.startswith((KEY, HEADER_PREFIX))
        )


def identity(record: Output, fields: _Fields) -> tuple[Any, ...]:
    return record.topic, *map(fields_of(record).get, fields.get(record.topic, ()))


def make_reference(
    first: Sequence[Output],
    second: Sequence[Output],
    input_count: int,
    id_fields: Collection[str] = (),
    *,
    totals: bool = False,
    tracer: Tracer | None = None,
    ignored_fields: Collection[str] = (),
) -> Reference:
    """Find the fields in which two runs agree, which leaves out clocks and random ids. Raises Undecided."""
    tracer = tracer or Tracer()
    present = {name for each in first for name in fields_of(each)}
    if absent := [path for path in ignored_fields if not any(f"{name}.".startswith(f"{path}.") for name in present)]:
        raise Undecided(f"no output has the field {absent[0]} -> check --ignore-field")
    if totals:
        return _reference_of_totals(first, second, input_count, id_fields, ignored_fields)
    try:
        fields, unnamed = _fields_by_topic(first, second, id_fields, ignored_fields)
    except Undecided:
        if (partial := _common_records(first, second, input_count)) is None:
            raise
        return replace(partial, tracer=tracer)
    reference = Reference(first, fields, input_count, id_fields=id_fields, unnamed_fields=unnamed, tracer=tracer)
    if VALUE in ignored_fields:
        return reference
    known = {topic: {name for each in first if each.topic == topic for name in fields_of(each)} for topic in fields}
    return _allow_new_fields(replace(reference, known_fields=known, ignored_fields=ignored_fields), second)


def _allow_new_fields(reference: Reference, later: Sequence[Output]) -> Reference:
    """Accept new fields in the topics in which a later run without faults has some, as with random names."""
    changing = {each.topic for each in later if reference.new_fields(each)}
    known = {topic: names for topic, names in reference.known_fields.items() if topic not in changing}
    return replace(reference, known_fields=known)


def _reference_of_totals(
    first: Sequence[Output],
    second: Sequence[Output],
    input_count: int,
    id_fields: Collection[str],
    ignored_fields: Collection[str],
) -> Reference:
    ignored = {name for name in field_names(first) if overlaps(name, ignored_fields)}
    numbers = sorted(number_fields(first) - ignored)
    if ignored_fields and not id_fields:
        if not numbers:
            raise Undecided("no total is left to compare -> check --ignore-field")
        id_fields = numbers
    check_totals_agree(first, second, id_fields)
    unnamed = tuple(
        name
        for name in numbers
        if id_fields and name not in id_fields and compare_totals(first, second, [name]).verdict is Verdict.RIGHT
    )
    left_out = tuple(sorted(ignored.union(changed_fields(first, second)).difference(id_fields or numbers, unnamed)))
    return Reference(
        first, {}, input_count, is_totals=True, id_fields=id_fields, unnamed_totals=unnamed, left_out=left_out
    )


def without_changing_fields(reference: Reference, later: Sequence[Output]) -> Reference:
    """Leave out the fields that have changed in a later run without faults, such as a clock with whole minutes.

    The fields of a topic stay if the rest would identify its records less well, and so do those that the user named.
    """
    fields, unnamed = dict(reference.fields), dict(reference.unnamed_fields)
    for topic, names in reference.fields.items():
        ours, theirs = ([fields_of(each) for each in run if each.topic == topic] for run in (reference.records, later))
        agreeing = _agreeing_fields(ours, theirs)
        kept = tuple(name for name in names if name in agreeing or name in reference.id_fields)
        found = _counted(ours, *kept)
        is_identified = kept == names or len(found) == len(ours)
        if is_identified and found == _counted(theirs, *kept):
            fields[topic] = kept
            unnamed[topic] = _fields_beside(
                kept, [name for name in unnamed.get(topic, ()) if name in agreeing], ours, theirs
            )
    return _allow_new_fields(replace(reference, fields=fields, unnamed_fields=unnamed), later)


def _common_records(first: Sequence[Output], second: Sequence[Output], input_count: int) -> Reference | None:
    """Return a reference for a program that drops some records even without faults, such as its last buffer."""
    if len({each.topic for each in (*first, *second)}) != 1 or not first:
        return None
    runs = [[fields_of(each) for each in run] for run in (first, second)]

    def is_id(name: str) -> bool:
        ours, theirs = ({row.get(name) for row in rows} for rows in runs)
        is_unique = (len(ours), len(theirs)) == (len(first), len(second))
        return is_unique and ours != theirs and 2 * len(ours & theirs) > input_count >= len(ours | theirs)

    names = tuple(filter(is_id, runs[0][0]))
    fields = {first[0].topic: names}
    known = {identity(each, fields) for each in second}
    common = [each for each in first if identity(each, fields) in known]
    return Reference(common, fields, input_count, is_partial=True) if names and 2 * len(common) > input_count else None


def _fields_by_topic(
    first: Sequence[Output], second: Sequence[Output], id_fields: Collection[str], ignored_fields: Collection[str]
) -> tuple[_Fields, _Fields]:
    """Return the fields that identify the records, and the others in which the runs agree."""
    chosen = {}
    unnamed = {}
    for topic in sorted({each.topic for each in (*first, *second)}):
        ours, theirs = ([fields_of(each) for each in run if each.topic == topic] for run in (first, second))
        if len(ours) != len(theirs):
            raise Undecided(
                f"two runs without faults gave {len(ours)} and {len(theirs)} records in {topic}, so the program may "
                "lose records without any fault -> if each input must have an output, pass --every-input; else clear "
                "the program's state with --reset, compare aggregates with --totals, or name the topics that count "
                "with --output"
            )
        # A field that only another topic has must not take this topic's whole value out of the comparison.
        present = {name for row in ours for name in row} - {VALUE}
        ignored = [path for path in ignored_fields if path == VALUE or any(overlaps(name, [path]) for name in present)]
        agreeing = [name for name in _agreeing_fields(ours, theirs) if not overlaps(name, ignored)]
        chosen[topic] = _identifying_fields(topic, ours, theirs, id_fields, agreeing)
        unnamed[topic] = _fields_beside(chosen[topic], agreeing, ours, theirs)
    if absent := set(id_fields).difference(*chosen.values()):
        raise Undecided(f"no output has the field {min(absent)} -> check --id-field")
    return chosen, unnamed


def _counted(rows: _Rows, *names: str) -> Counter[Any]:
    return Counter(tuple(map(each.get, names)) for each in rows)


def _clock_words(rows: _Rows, agreeing: Collection[str]) -> set[str]:
    """Return the words of the times that all rows have in the same place, and in which the two runs differ."""
    times = set.intersection(*(set(time_words(row)) for row in rows))
    return {name for words in times if not words.issubset(agreeing) for name in words}


def _agreeing_fields(ours: _Rows, theirs: _Rows) -> list[str]:
    present = sorted({name for each in ours for name in each})
    agreeing = [name for name in present if _counted(ours, name) == _counted(theirs, name)]
    # Two runs within a minute agree in the hour and the minute of a clock, but a later run does not.
    clocks = _clock_words([*ours, *theirs], agreeing)
    return [name for name in agreeing if name not in clocks]


def _fields_beside(names: Sequence[str], agreeing: Sequence[str], ours: _Rows, theirs: _Rows) -> tuple[str, ...]:
    """Return the other fields in which the records with the same `names` agree."""
    return tuple(
        name
        for name in agreeing
        if name not in names
        and not name.startswith(HEADER_PREFIX)
        and _counted(ours, name, *names) == _counted(theirs, name, *names)
    )


def _identifying_fields(
    topic: str, ours: _Rows, theirs: _Rows, id_fields: Collection[str], agreeing: list[str]
) -> tuple[str, ...]:
    present = sorted({name for each in ours for name in each})
    given = [name for name in present if name in id_fields]
    # Headers often count attempts or name offsets, so they are compared only if nothing else identifies a record.
    for names in [given] if given else [[name for name in agreeing if not name.startswith(HEADER_PREFIX)], agreeing]:
        found = _counted(ours, *names)
        if found == _counted(theirs, *names) and (given or VALUE in names or len(found) == len(ours)):
            return tuple(names)
    raise Undecided(
        f"two runs without faults gave different records in {topic} -> name a field that identifies a record with "
        f"--id-field ({', '.join(present[:12])}), or use --totals or --check; if the program may lose records without "
        "any fault, pass --every-input"
    )
