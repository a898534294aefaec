"""All filters of one search, with notes on what could make its result misleading. No I/O."""

import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Final

from client.consumer.record_reader import ConsumerRecord
from client.wording import count
from tools.reports.record_filter import RecordFilter, unescaped
from tools.search.content import FilterError

if TYPE_CHECKING:
    from tools.search.where import Conditions

#: A comparison or a JSONPath in place of `path=value`. It would look for a field such as `status!`, and find nothing.
_NOT_A_FIELD: Final = re.compile(r"[$@][.\[]|[^=]*(?:[<>]|[!\s]=|==)")
_QUOTE: Final = ord('"')
_BRACE: Final = ord("{")


class Selection:
    """A record must match every filter. An empty text is no filter. Raises FilterError.

    `keys`, `texts`, `headers` and `fields` are those of `RecordFilter`, and `conditions` those of `Conditions`.
    """

    def __init__(
        self,
        *,
        exact_key: bytes | None = None,
        keys: Iterable[bytes] = (),
        texts: Iterable[bytes] = (),
        headers: Iterable[str] = (),
        fields: Iterable[str] = (),
        conditions: Sequence[str] = (),
        conditions_name: str = "the filter where",
        ignores_case: bool = False,
    ) -> None:
        #: What the notes report. A search that is continued by another instance passes these on.
        self.counts: Counter[str] = Counter()
        self.decoding_problem = ""
        self._conditions_name = conditions_name
        keys, texts, self._fields = list(filter(None, keys)), list(filter(None, texts)), list(filter(None, fields))
        # The cheap filters come first.
        tests: list[Callable[[ConsumerRecord], bool]] = []
        if exact_key is not None:
            tests.append(self._key_test(exact_key))
        tests += [RecordFilter(key=each, ignores_case=ignores_case).matches for each in keys]
        tests += [RecordFilter(header=each, ignores_case=ignores_case).matches for each in headers if each]
        tests += [RecordFilter(text=each, ignores_case=ignores_case).matches for each in texts]
        tests += [self._field_test(each, ignores_case) for each in self._fields]
        self._conditions: Conditions | None = None
        if conditions := [each for each in conditions if each]:
            # Only a search with conditions waits for the import of their parser.
            from tools.search import where

            self._conditions = where.Conditions(conditions, self.counts)
            tests.append(self._conditions.matches)
        self.is_empty = not tests
        self._tests = tests
        parts = self._conditions.parts if self._conditions else set()
        self._reads = {
            "key": bool(exact_key is not None or keys or "key" in parts),
            "value": bool(texts or self._fields or "value" in parts),
        }
        self._reads_key, self._reads_value = self._reads.values()
        #: Which of `key` and `value` the filters read.
        self.fields = [field for field, is_read in self._reads.items() if is_read]

    def matches(self, record: ConsumerRecord) -> bool:
        """The caller has decoded the key and the value."""
        for test in self._tests:
            if not test(record):
                # Decoded text never begins with a zero byte.
                if (self._reads_value and (data := record.value) and not data[0]) or (
                    self._reads_key and (data := record.key) and not data[0]
                ):
                    self.counts["binary"] += 1
                return False
        return True

    def count_undecoded(self, problems: Mapping[str, str]) -> None:
        """Count a record if the filters read its `key` or `value`, and `problems` says why that is not decoded."""
        for part, problem in problems.items():
            if self._reads[part]:
                self.counts["undecoded"] += 1
                self.decoding_problem = problem
                return

    def missing_paths(self) -> list[str]:
        """Return the paths that no record had, of those records that the cheaper filters left."""
        paths = dict.fromkeys(each.partition("=")[0] for each in self._fields)
        missing = [each for each in paths if self.counts[f"no field {each}"] and not self.counts[f"field {each}"]]
        return missing + (self._conditions.missing_paths() if self._conditions else [])

    def notes(self) -> list[str]:
        """Return sentences for the user, about the records so far."""
        among = " that the other filters left" if len(self._tests) > 1 else ""
        notes = [f"no record{among} had {path} -> check the spelling" for path in self.missing_paths()]
        for field in self._fields:
            path, _, value = field.partition("=")
            if value.startswith(("'", '"')) and self.counts[f"field {path}"] and not self.counts[f"equal {field}"]:
                notes.append(f"the quotation marks in {field} count as part of the value -> omit them")
        if self.counts["key in object"] and not self.counts["equal key"]:
            keys = count(self.counts["key in object"], "record")
            notes.append(
                f"no key is exactly that text, but the JSON key of {keys} contains it -> filter by a part of the key"
            )
        return notes + (self._conditions.notes() if self._conditions else [])

    def undecoded_notes(self) -> list[str]:
        number, problem = self.counts["undecoded"], self.decoding_problem
        if not number:
            number = self.counts["binary"]
            problem = "a zero byte begins a schema id or a long -> name the schema registry, or choose a decoding"
        return [f"the filters saw only the stored bytes of {count(number, 'record')}: {problem}"] if number else []

    def _key_test(self, key: bytes) -> Callable[[ConsumerRecord], bool]:
        """A string with a schema is decoded as JSON, which has quotation marks."""
        quoted, counts = b'"%s"' % key, self.counts

        def test(record: ConsumerRecord) -> bool:
            if (found := record.key) == key or (found and found[0] == _QUOTE and unescaped(found) == quoted):
                counts["equal key"] = 1
                return True
            if found and found[0] == _BRACE and key in found:
                counts["key in object"] += 1
            return False

        return test

    def _field_test(self, field: str, ignores_case: bool) -> Callable[[ConsumerRecord], bool]:
        if _NOT_A_FIELD.match(field):
            advice = f"for a comparison use {self._conditions_name}, such as @.value.status != 'paid'"
            raise FilterError(f"{field[:80]!r} is not PATH or PATH=VALUE -> {advice}")
        path, counts = field.partition("=")[0], self.counts
        is_equal, has_path = (
            RecordFilter(field=field, ignores_case=ignores_case).matches,
            RecordFilter(field=path).matches,
        )
        found, missing, equal = f"field {path}", f"no field {path}", f"equal {field}"

        def test(record: ConsumerRecord) -> bool:
            if is_equal(record):
                counts[equal] = counts[found] = 1
                return True
            if found not in counts:
                counts[found if has_path(record) else missing] = 1
            return False

        return test
