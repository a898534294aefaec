"""Checks that the schema ids in copied records name the same schemas in the destination's registry."""

import json
import re
from collections.abc import Callable, Collection
from contextlib import suppress
from functools import cached_property
from typing import Final, NamedTuple

from client.schemas.records.codec import Codec
from client.schemas.records.codec_factory import codec_of
from client.schemas.registry import SchemaText
from client.wording import some_of
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition, Uuid, format_uuid
from cluster.metadata.image import MetadataImage
from cluster.metadata.mirroring import is_read_only, source_of
from tools.copying.calls import BackupAdmin
from tools.copying.records import RecordReader
from tools.mirror.errors import at_source
from tools.mirror.used_ids import UsedIds

SCHEMAS_TOPIC: Final = "_schemas"
_SUBJECT: Final = re.compile(r"(?::\.:|(:\.[^:]+:))?(.*)", re.DOTALL)


class _Version(NamedTuple):
    #: The id, after the name of its context if that is not the default one.
    id: str
    subject: str
    #: The type, the text and the references.
    content: tuple[object, ...]
    #: The subject with its context and the number of this version, and of those that it imports.
    place: tuple[str, int]
    imports: tuple[tuple[str, int], ...]
    schema: SchemaText


class DifferingId:
    """A schema of the source whose id means something else at the destination."""

    def __init__(self, description: str, schema: SchemaText) -> None:
        self.description = description
        self._schema = schema

    def fits(self, payload: bytes) -> bool | None:
        """Return whether `payload` is a value of the schema, or None if the schema cannot be used here."""
        if self._codec is None:
            return None
        try:
            self._codec.decode_json(payload)
        except ValueError:
            return False
        return True

    @cached_property
    def _codec(self) -> Codec | None:
        try:
            return codec_of(self._schema, {})
        except (ValueError, ImportError):
            # The schema has references, or the library for its format is not installed.
            return None


class _Registry:
    """Follows the topic of one cluster's registry."""

    def __init__(self, admin: BackupAdmin) -> None:
        self._admin = admin
        self._reader: RecordReader | None = None
        self._versions: dict[bytes | None, _Version] = {}

    async def read(self, topic_id: Uuid) -> Collection[_Version]:
        if self._reader is None or self._reader.topic_id != topic_id:
            self._reader, self._versions = RecordReader(self._admin, TopicPartition(SCHEMAS_TOPIC, 0), topic_id), {}
        async for record in self._reader.read():
            self._versions.pop(record.key, None)
            # Tombstones, configs and modes have no schema.
            with suppress(ValueError, TypeError, KeyError, RecursionError):
                self._versions[record.key] = _parse(record.value or b"")
        return self._versions.values()


def _parse(value: bytes) -> _Version:
    fields = json.loads(value)
    (context, subject), text = _split(fields["subject"]), fields["schema"]
    with suppress(ValueError):
        text = json.loads(text)
    references = fields.get("references") or []
    imports = tuple(("".join(_split(each["subject"], context)), int(each["version"])) for each in references)
    content = (fields.get("schemaType") or "AVRO", text, references)
    place, schema = (context + subject, int(fields["version"])), SchemaText(str(content[0]), str(fields["schema"]))
    return _Version(f"{context}{fields['id']}", subject, content, place, imports, schema)


def _split(subject: str, usual_context: str = "") -> tuple[str, str]:
    """Return the context, which is empty for the default one, and the rest of the subject."""
    context, rest = _SUBJECT.findall(subject)[0]
    return usual_context if rest == subject else context, rest


def _with_other_imports(theirs: Collection[_Version], ours: Collection[_Version]) -> set[tuple[str, int]]:
    """Return the places of `theirs` that import, directly or not, a version that is another schema in `ours`."""
    contents = {each.place: each.content for each in ours}
    importers: dict[tuple[str, int], list[tuple[str, int]]] = {}
    for each in theirs:
        for place in each.imports:
            importers.setdefault(place, []).append(each.place)
    found, due = set[tuple[str, int]](), [each.place for each in theirs if contents.get(each.place) != each.content]
    while due:
        due += (places := importers.pop(due.pop(), []))
        found.update(places)
    return found


def describe_clashes(names: set[str]) -> str:
    return (
        f"the destination's registry would misread copied records: {some_of(names)} there -> import unknown "
        "schemas with their ids, or keep the source's registry for these topics and add --skip-schemas"
    )


class SchemaIds:
    def __init__(self, source: BackupAdmin, destination: BackupAdmin, note: Callable[[str], None]) -> None:
        self._theirs, self._ours = _Registry(source), _Registry(destination)
        self._note = note
        self._used_ids = UsedIds(source)
        #: The ids that differed in the last call of `find_problems`.
        self.differing: dict[str, DifferingId] = {}

    async def find_problems(
        self, source: MetadataImage, destination: MetadataImage, topics: Collection[str]
    ) -> dict[str, str]:
        """Return a sentence for each of `topics` whose records may be misread. Raises BackupError and KafkaError."""
        self.differing = {}
        original, own = source.topic(SCHEMAS_TOPIC), destination.topic(SCHEMAS_TOPIC)
        if not topics or original is None:
            return {}
        state = destination.mirror_state(SCHEMAS_TOPIC)
        origin = source_of(state) if is_read_only(state) else None
        if own is None or (origin is not None and origin.topic_id == format_uuid(original.topic_id)):
            self._note(f"all applications must use the source's registry until {SCHEMAS_TOPIC} is switched")
            return {}
        try:
            with at_source():
                versions = await self._theirs.read(original.topic_id)
        except KafkaError as error:
            if error.code is not ErrorCode.TOPIC_AUTHORIZATION_FAILED:
                raise
            reason = f"schema ids cannot be compared -> grant Read on the source's {SCHEMAS_TOPIC}, or --skip-schemas"
            return dict.fromkeys(topics, reason)
        ours = await self._ours.read(own.topic_id)
        known, misled = {each.id: each.content for each in ours}, _with_other_imports(versions, ours)
        names, affected = set[str](), set[str]()
        misread = [each for each in versions if known.get(each.id) != each.content or each.place in misled]
        used = await self._sample(source, topics) if misread else {}
        for each in misread:
            # A subject is named after its topic, or after a record type, which any topic may have.
            topic = each.subject.rpartition("-")[0]
            users = {name for name, ids in used.items() if each.id in ids}
            if topic in topics or not topic:
                users.add(topic)
            meaning = "another schema" if each.id in known else "unknown"
            name = f"id {each.id} of {each.subject} is {meaning}"
            self.differing[each.id] = DifferingId(name, each.schema)
            if users:
                names.add(name)
                affected |= users
        if misread and "" not in affected and set(topics) - affected:
            self._note(
                f"the two registries differ in {some_of({f'id {each.id}' for each in misread})}, so the mirror "
                "searches all copied records for these ids, and --switch searches the rest -> if the topics have no "
                "schemas or keep the source's registry, --skip-schemas skips the search"
            )
        return dict.fromkeys(topics if "" in affected else affected, describe_clashes(names))

    async def _sample(self, source: MetadataImage, topics: Collection[str]) -> dict[str, set[str]]:
        with at_source():
            return {
                each.name: await self._used_ids.sample(each) for each in map(source.topic, topics) if each is not None
            }
