"""What the three schema formats have in common: the interface, the limits, and the lookup by type name.

A format is a pure function from text to a `Schema`. A format never opens a file or a URL that a schema names: whatever
a schema imports is passed in as text.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from importlib import import_module
from types import ModuleType
from typing import NamedTuple, Protocol, Self, TypeVar

#: The values of `schemaType` in the registry's API.
SCHEMA_TYPES = ("JSON", "PROTOBUF", "AVRO")
#: The compatibility levels.
LEVELS = ("NONE", "BACKWARD", "FORWARD", "FULL", "BACKWARD_TRANSITIVE", "FORWARD_TRANSITIVE", "FULL_TRANSITIVE")
#: The format of a schema's file.
TYPE_BY_SUFFIX = {".avsc": "AVRO", ".avro": "AVRO", ".proto": "PROTOBUF", ".json": "JSON"}
_PACKAGES = {"AVRO": "avro", "PROTOBUF": "protobuf", "JSON": "json_schema"}

#: The size of one schema's text in UTF-8.
TEXT_BYTES_MAX = 1_000_000
#: Levels of nesting in one text: JSON's objects and arrays, or Protobuf's messages and option values.
DEPTH_MAX = 200
#: The schemas that one schema imports, directly or through others, and the size of their texts together.
IMPORTS_MAX = 1_000
IMPORTED_BYTES_MAX = 8_000_000
#: A compatibility check reports no more than this.
INCOMPATIBILITIES_MAX = 100

T = TypeVar("T")


class InvalidSchema(ValueError):
    """The text is not a schema of its format, or exceeds a limit. The message names the place and the cause."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Incompatibility:
    """One reason why a reader's schema cannot read what was written with a writer's schema."""

    #: Confluent's name for the kind of difference, such as `FIELD_SCALAR_KIND_CHANGED`. Programs match on it.
    error_type: str
    #: A sentence that names the field. `{reader}` and `{writer}` stand for "new" and "old", in either order.
    description: str
    #: What to change, with the same placeholders.
    cure: str

    def message(self, *, reader: str, writer: str) -> str:
        """Return the text for the registry's API. `reader` and `writer` are "new" and "old", or the reverse."""
        text = f"{{errorType:'{self.error_type}', description:'{self.description}', additionalInfo:'{self.cure}'}}"
        return text.replace("{reader}", reader).replace("{writer}", writer)


class Links(NamedTuple):
    """The names by which a text and other schemas refer to each other."""

    #: Avro's named types, the outermost first, or a JSON Schema's ids.
    defined: list[str]
    #: The names of the references that the text needs.
    imported: list[str]


class Schema(Protocol):
    """A parsed schema, with everything that it imports. A schema never changes."""

    @property
    def text(self) -> str:
        """The canonical text, which a registry stores. Parsing the canonical text yields the same text again."""

    def normalized(self, *, sorts_values: bool = True) -> str:
        """Return the canonical text with everything sorted whose order has no meaning.

        Without `sorts_values`, the values of Avro's properties and defaults stay as they are written. Releases up to
        0.11 stored that form.
        """

    def fingerprint(
        self, *, normalize: bool = False, ignore_indexes: bool = False, ignore_dropped: bool = False
    ) -> str:
        """Return a value that is equal for two spellings of one schema, even where their canonical texts differ.

        Avro: a type that is imported or written inline. Protobuf: `.proto` text or a descriptor. `normalize` also
        ignores what `normalized` sorts, and `ignore_indexes` where the entries of Protobuf's maps are among messages.
        `ignore_dropped` ignores what Confluent's registry may drop: Protobuf's custom options, and an Avro default that
        does not fit the first branch of its union.
        """

    def formatted(self, name: str) -> str:
        """Return the text for the API's parameter `format`, such as `serialized`. An unknown name gives `text`."""

    def incompatibilities(self, writer: Self, *, lenient: bool = False) -> list[Incompatibility]:
        """Return why this schema cannot read data of `writer`; nothing if it can. `lenient` is the policy LENIENT.

        Raises InvalidSchema if the comparison exceeds a limit.
        """


def parse(schema_type: str, text: str, imports: Mapping[str, str] | None = None, *, strict: bool = True) -> Schema:
    """Parse `text`, or raise InvalidSchema.

    `imports` maps the name of each reference to its text, including the references of references; a schema comes after
    those that it imports. Without `strict`, faults that do not hide the schema's meaning are accepted, such as a
    default of the wrong type: that is for schemas that a registry has already stored.

    Each format has a function `parse(text, imports, *, strict)` in its module `schema`, which is imported on first use.
    """
    if len(text) > TEXT_BYTES_MAX or len(text.encode(errors="replace")) > TEXT_BYTES_MAX:
        raise InvalidSchema(f"the schema is larger than {TEXT_BYTES_MAX:,} bytes: move types into referenced schemas")
    schema: Schema = _module(schema_type).parse(text, imports or {}, strict=strict)
    return schema


def compared_versions(level: str, earlier: Sequence[T]) -> Sequence[T]:
    """Return those of a subject's versions with which a new one must be compatible, newest first."""
    if level == "NONE":
        return []
    return earlier[::-1] if level.endswith("_TRANSITIVE") else earlier[-1:]


def conflicts(level: str, new: Schema, old: Schema, *, lenient: bool = False) -> list[str]:
    """Return why two schemas of one format are not compatible at this level. Raises InvalidSchema."""
    found = []
    if not level.startswith("FORWARD"):
        found += [each.message(reader="new", writer="old") for each in new.incompatibilities(old, lenient=lenient)]
    if not level.startswith("BACKWARD"):
        found += [each.message(reader="old", writer="new") for each in old.incompatibilities(new, lenient=lenient)]
    return found


def outline(schema_type: str, text: str) -> str:
    """Return a value that all texts with one fingerprint and the same imports share. It is quick.

    Each name that the value has between spaces occurs in all these texts. Writing an import inline only adds words.
    """
    return str(_module(schema_type).outline(text))


def links(schema_type: str, text: str) -> Links:
    """Raises InvalidSchema."""
    return Links(*_module(schema_type).links(text))


def _module(schema_type: str) -> ModuleType:
    if schema_type not in SCHEMA_TYPES:
        raise InvalidSchema(f"the schema type {schema_type[:40]!r} is unknown: use AVRO, PROTOBUF or JSON")
    return import_module(f"{__package__}.{_PACKAGES[schema_type]}.schema")
