"""Compares the declared subjects with a schema registry, and registers what it lacks. All methods block."""

import hashlib
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Final, TypeVar, cast
from urllib.parse import quote

from client.schemas import format as formats
from client.schemas.format import InvalidSchema, Schema
from client.schemas.registry import SchemaReference, SchemaRegistry, SchemaRegistryError, SchemaText, SchemaVersion
from tools.declared.model import Reference, SchemaFile, Subject
from tools.declared.plan import KeepVersion, Plan, RegisterSchema, Risk, SetCompatibility, Step

if TYPE_CHECKING:
    from client.schemas.protobuf.schema import ProtobufSchema

T = TypeVar("T")
R = TypeVar("R")

_THREADS: Final = 8
_NO_CHECKS: Final = "NONE"
#: The steps that a registry refuses in each mode.
_FORBIDDEN: Final[dict[str, tuple[type, ...]]] = {
    "READONLY": (RegisterSchema, SetCompatibility),
    "READONLY_OVERRIDE": (RegisterSchema, SetCompatibility),
    "IMPORT": (RegisterSchema,),
}
#: A schema with its format.
TypedSchema = tuple[str, Schema]


class Subjects:
    """The methods raise SchemaRegistryError."""

    def __init__(self, registry: SchemaRegistry, declared: Mapping[str, Subject]) -> None:
        self.registry = registry
        self._declared = declared
        #: The version of each declared schema that the registry is known to have.
        self._versions: dict[Reference, int] = {}
        schemas = (each for subject in declared.values() for each in subject.schemas)
        self._imported = {each for schema in schemas for each in schema.references.values()}

    def plan(self, only: Collection[str] | None = None) -> Plan:
        """With `only`, compare these subjects again, and rely on what is known of the others."""
        wanted = self._declared.keys() if only is None else only
        self._versions = {each: number for each, number in self._versions.items() if each.subject not in wanted}
        existing = set(self.registry.subjects())
        plan = Plan(omitted=[f"subject {name}" for name in sorted(existing - self._declared.keys())])
        with self.registry.reusing_connections():
            for layer in self._layers():
                names = [name for name in layer if name in wanted]
                for each in in_threads(lambda name: self._plan_subject(name, exists=name in existing), names):
                    plan.extend(each)
        return plan

    def take(self, action: SetCompatibility | RegisterSchema) -> None:
        """Carry out a step of the last plan, in that plan's order."""
        if isinstance(action, SetCompatibility):
            self.registry.set_compatibility(*action)
            return
        name, text = action.schema.subject, self._text_of(action.schema)
        assert text is not None, "a plan registers the imported schemas first"
        self.registry.register(name, text)
        if action.schema in self._imported:
            self._versions[action.schema] = self.registry.look_up(name, text).version

    def _layers(self) -> list[list[str]]:
        """Group the subjects so that each imports only from earlier groups."""
        depths: dict[str, int] = {}
        layers: dict[int, list[str]] = {}
        for name, subject in self._declared.items():
            imported = (depths[each.subject] for schema in subject.schemas for each in schema.references.values())
            depths[name] = 1 + max(imported, default=0)
            layers.setdefault(depths[name], []).append(name)
        return [layers[depth] for depth in sorted(layers)]

    def _plan_subject(self, name: str, *, exists: bool) -> Plan:
        subject, plan = self._declared[name], Plan()
        schemas = [Reference(name, position) for position in range(len(subject.schemas))]
        versions = self.registry.versions(name) if exists else []
        if exists and schemas:
            self._versions |= self._find(schemas, versions)
        found = [self._versions[each] for each in schemas if each in self._versions]
        missing = [each for each in schemas if each not in self._versions]
        if refusal := self._wrong_order(schemas, found, missing) or self._outdated(schemas, versions):
            return Plan(refusals=[f"subject {name} {refusal}"])
        if found and not missing and versions[-1] > found[-1] and not self._is_renumbered(schemas[-1], versions[-1]):
            last = self._file(schemas[-1]).name
            text = f"keep the newer version {versions[-1]} as the latest, although {last} is version {found[-1]}"
            consequence = f"serializers that use the latest version do not use {last}, until you delete the newer ones"
            risk = Risk(f"{name}/latest={versions[-1]}", consequence)
            plan.steps.append(Step("subject", name, text, KeepVersion(name), risk))
        if missing or subject.compatibility:
            self._plan_versions(plan, name, missing, versions)
        mode = mode_of(self.registry, name) if plan.steps else ""
        if any(isinstance(each.action, _FORBIDDEN.get(mode, ())) for each in plan.steps):
            plan.refusals.append(
                f"subject {name} has the mode {mode}, which forbids these steps -> set the mode READWRITE in the "
                "registry, or pass --skip subjects"
            )
        return plan

    def _wrong_order(self, schemas: list[Reference], found: list[int], missing: list[Reference]) -> str | None:
        """Return why the last schema cannot follow the others. A registry adds no version for a schema that it has."""
        if missing != schemas[len(found) :]:
            return (
                f"lacks {self._file(missing[0]).name}, but has a later schema of the file, so it would become the "
                "latest version -> restore the earlier text of that schema, or remove it from the file"
            )
        advice = "list the schemas oldest first; to return to an earlier one, delete the newer versions"
        if found and not missing and found[-1] < max(found):
            last = self._file(schemas[-1]).name
            return f"has {last} as version {found[-1]}, but an earlier schema of the file as {max(found)} -> {advice}"
        contents = [(each.text, each.references) for each in map(self._file, missing)]
        if contents and any(each != contents[-1] for each in contents[contents.index(contents[-1]) :]):
            return f"lists the schema of {self._file(missing[-1]).name} again, which adds no version -> {advice}"
        return None

    def _outdated(self, schemas: Sequence[Reference], versions: Sequence[int]) -> str | None:
        """Return why the last schema would replace a newer one. A registry takes it for new if its references are."""
        if not (schemas and versions) or (last := schemas[-1]) in self._versions or not self._file(last).references:
            return None
        if self._declares_latest(schemas, versions):
            return None
        stored = (self.registry.version(last.subject, each) for each in versions[:-1])
        copies, text = [each for each in stored if self._is_copy(each, [last])], self._text_of(last)
        if not copies or (text and any(list(each.schema.references) == text.references for each in copies)):
            return None
        return (
            f"has {self._file(last).name} as version {copies[-1].version} with other references, and the newer version "
            f"{versions[-1]}, which it would replace as the latest -> declare the newer schema instead; to return to "
            "the earlier one, delete the newer versions"
        )

    def _plan_versions(self, plan: Plan, name: str, missing: Sequence[Reference], versions: Sequence[int]) -> None:
        level = present = self.registry.compatibility(name)

        def set_level(new: str) -> None:
            nonlocal level
            if new != level:
                plan.steps.append(Step("subject", name, f"compatibility {level} -> {new}", SetCompatibility(name, new)))
            level = new

        wanted = self._declared[name].compatibility or present
        for count, each in enumerate(missing):
            file = self._file(each)
            set_level(_NO_CHECKS if file.is_breaking else wanted)
            # The registry can judge only against the versions and the level that it has now.
            is_for_registry = not count and (level == present or not versions)
            text = self._text_of(each) if is_for_registry else None
            try:
                conflicts = self._ask(name, text) if text else self._compare(each, level, versions, missing[:count])
            except InvalidSchema as error:
                plan.refusals.append(f"subject {name}: {file.name} is not a valid schema: {error}{_type_advice(file)}")
                return
            if conflicts:
                advice = f"correct the schema, or declare it as {{{file.key}: {file.name}, breaking: true}}"
                plan.refusals.append(
                    f"subject {name}: {file.name} is not {level} compatible: {conflicts[0]} -> {advice}"
                )
            risk = self._breaking_risk(each, wanted, versions, missing[:count])
            plan.steps.append(Step("subject", name, f"register {file.name}", RegisterSchema(each), risk))
        set_level(wanted)

    def _breaking_risk(
        self, new: Reference, level: str, versions: Sequence[int], planned: Sequence[Reference]
    ) -> Risk | None:
        """The confirmation has a checksum of the schema, because the mark in the file outlasts later edits."""
        file = self._file(new)
        if not (file.is_breaking and versions):
            return None
        try:
            conflicts = self._compare(new, level, versions, planned)
        except InvalidSchema as error:
            conflicts = [f"it cannot be compared: {error}"]
        if not conflicts:
            return None
        checksum = hashlib.sha256("\0".join((file.text, *self._imports_of(file).values())).encode()).hexdigest()[:12]
        return Risk(f"{new.subject}/breaking={checksum}", f"the schema is not {level} compatible: {conflicts[0]}")

    def _find(self, schemas: Sequence[Reference], versions: Sequence[int]) -> dict[Reference, int]:
        """Return the version of each schema of a subject that needs no registration."""
        found = {each: it for each in schemas if (it := self._look_up(each))}
        last = schemas[-1]
        # Registering an earlier version again with other indexes would put it after the newer ones.
        if (
            last in found
            and self._has_other_indexes(last, found[last])
            and (found[last].version == versions[-1] or self._declares_latest(schemas, versions))
        ):
            del found[last]
        return {each: it.version for each, it in found.items()}

    def _look_up(self, schema: Reference) -> SchemaVersion | None:
        text = self._text_of(schema)
        try:
            return text and self.registry.look_up(schema.subject, text)
        except SchemaRegistryError as error:
            # The validation reports an invalid schema.
            if error.status not in (404, 422):
                raise
            return None

    def _declares_latest(self, schemas: Sequence[Reference], versions: Sequence[int]) -> bool:
        return self._is_copy(self.registry.version(schemas[0].subject, versions[-1]), reversed(schemas))

    def _is_renumbered(self, schema: Reference, version: int) -> bool:
        """A registry lists a Protobuf file with a map once for each numbering of its nested messages."""
        text, stored = self._text_of(schema), self.registry.version(schema.subject, version)
        if text is None or text.schema_type != "PROTOBUF" or list(stored.schema.references) != text.references:
            return False
        return self._is_copy(stored, [schema])

    def _is_copy(self, stored: SchemaVersion, schemas: Iterable[Reference]) -> bool:
        """Return whether a version has the text of one of the schemas, whatever the version imports.

        An Avro version can also have the declared imports inline.
        """
        imports = self.registry.imports(stored.schema, stored.subject)
        wanted = _fingerprint(stored.schema.schema_type, stored.schema.text, imports)
        return wanted is not None and any(
            _fingerprint(file.schema_type, file.text, each) == wanted
            for file in map(self._file, schemas)
            for each in (imports, self._imports_of(file))
        )

    def _has_other_indexes(self, schema: Reference, found: SchemaVersion) -> bool:
        """A lookup can return a version that numbers the nested messages differently, where a registration adds one."""
        if found.schema.schema_type != "PROTOBUF" or "map" not in found.schema.text:
            return False
        try:
            own, stored = (
                cast("ProtobufSchema", each) for _, each in (self._parse(schema), parse_stored(self.registry, found))
            )
        except InvalidSchema:
            return False
        # For the other files, the lookup fails instead.
        return not own.may_have_nested_records and own.indexes() != stored.indexes()

    def _ask(self, name: str, text: SchemaText) -> list[str]:
        conflicts = None
        try:
            conflicts = self.registry.check(name, text)
        except SchemaRegistryError as error:
            if error.status == 422:
                raise InvalidSchema(str(error)) from None
            if error.status != 404:
                raise
        # Some registries validate nothing for a new subject, and others call an invalid schema incompatible.
        if conflicts != []:
            formats.parse(text.schema_type, text.text, self.registry.imports(text, name))
        return conflicts or []

    def _compare(self, new: Reference, level: str, versions: Sequence[int], planned: Sequence[Reference]) -> list[str]:
        registry = self.registry
        earlier: list[int | Reference] = [*versions, *planned]
        compared = (
            self._parse(each)
            if isinstance(each, Reference)
            else parse_stored(registry, registry.version(new.subject, each))
            for each in formats.compared_versions(level, earlier)
        )
        return conflicts_of(level, self._parse(new), compared)

    def _parse(self, schema: Reference) -> TypedSchema:
        file = self._file(schema)
        return file.schema_type, formats.parse(file.schema_type, file.text, self._imports_of(file))

    def _imports_of(self, importing: SchemaFile) -> dict[str, str]:
        imports: dict[str, str] = {}

        def add_imports(file: SchemaFile) -> None:
            for name, reference in file.references.items():
                if name not in imports:
                    add_imports(self._file(reference))
                    imports[name] = self._file(reference).text

        add_imports(importing)
        return imports

    def _text_of(self, schema: Reference) -> SchemaText | None:
        """Return None while the registry lacks a schema that this one imports."""
        file = self._file(schema)
        if not all(each in self._versions for each in file.references.values()):
            return None
        references = [
            SchemaReference(name, each.subject, self._versions[each]) for name, each in file.references.items()
        ]
        return SchemaText(file.schema_type, file.text, references)

    def _file(self, schema: Reference) -> SchemaFile:
        return self._declared[schema.subject].schemas[schema.position]


def _type_advice(file: SchemaFile) -> str:
    """Avro schemas are often saved as `.json`, which stands for JSON Schema."""
    if file.schema_type != "JSON" or _fingerprint("AVRO", file.text, {}) is None:
        return ""
    return f" -> it is valid Avro, so declare it as {{file: {file.name}, type: avro}}"


def mode_of(registry: SchemaRegistry, subject: str = "") -> str:
    """Return the mode of a subject, or the default. Return nothing if the registry has no modes, or hides them."""
    path = f"/mode/{quote(subject, safe='')}" if subject else "/mode"
    try:
        found = registry._call("GET", path, dict, defaultToGlobal="true")
    except SchemaRegistryError as error:
        if error.is_outage:
            raise
        return ""
    return str(found.get("mode"))


def parse_stored(registry: SchemaRegistry, version: SchemaVersion) -> TypedSchema:
    """Raises InvalidSchema and SchemaRegistryError."""
    text, subject = version.schema, version.subject
    return text.schema_type, formats.parse(text.schema_type, text.text, registry.imports(text, subject), strict=False)


def _fingerprint(schema_type: str, text: str, imports: Mapping[str, str]) -> tuple[str, str] | None:
    """Ignore the spelling and the message indexes. Return None if the text is invalid with these imports."""
    try:
        parsed = formats.parse(schema_type, text, imports, strict=False)
        return schema_type, parsed.fingerprint(normalize=True, ignore_indexes=True)
    except InvalidSchema:
        return None


def conflicts_of(level: str, new: TypedSchema, compared: Iterable[TypedSchema]) -> list[str]:
    """Return why a registry would refuse `new` after these versions. Raises InvalidSchema."""
    for old_type, old in compared:
        if old_type != new[0]:
            return [f"an earlier version is {old_type}, not {new[0]}"]
        if found := formats.conflicts(level, new[1], old):
            return found
    return []


def in_threads(call: Callable[[T], R], items: Iterable[T]) -> list[R]:
    """A registry takes one subject in each request, so several requests run at a time."""
    pool = ThreadPoolExecutor(_THREADS)
    try:
        return list(pool.map(call, items))
    finally:
        pool.shutdown(cancel_futures=True)
