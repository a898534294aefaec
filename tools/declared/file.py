"""Reads a file and the schemas beside it as a `Declaration`. `static/blumfeld.schema.json` describes the same keys."""

from collections.abc import Callable, Collection, Mapping
from functools import cache
from graphlib import CycleError, TopologicalSorter
from pathlib import Path
from typing import Final

from client.schemas.format import LEVELS, TEXT_BYTES_MAX, TYPE_BY_SUFFIX
from client.schemas.subject_names import join, split, subject_error
from cluster.config.text import decode_text
from cluster.config.values import ConfigError
from cluster.errors import KafkaError
from cluster.metadata.topic_names import SYSTEM_TOPICS, check_topic_name
from cluster.security.acls import CLUSTER_NAME, WILDCARD, Acl, AclResourceType, PatternType
from cluster.security.scram import ScramMechanism
from tools.declared.grant_lines import looks_like_several
from tools.declared.model import SECTIONS, Declaration, Password, Reference, SchemaFile, Service, Subject, Topic
from tools.declared.model_imports import MODEL_NAME, schema_of_model
from tools.declared.state import STATE_KEYS
from tools.declared.yaml_nodes import Value, read_yaml
from tools.grants import GRANTS
from tools.names import check_name, check_user_name
from tools.security.acl_rules import RuleError, Rules, grant_entries, new_entries, parse_operation
from tools.security.quotas import QuotaError, parse_limit, quota_name

FILE_BYTES_MAX: Final = 16 * 2**20
#: The key that names each type of resource in an entry of `acls`.
RESOURCE_KEYS: Final = {each.name.lower(): each for each in AclResourceType if each is not AclResourceType.ANY}
_MECHANISMS: Final = {each.sasl_name: each for each in ScramMechanism}
_SCHEMA_TYPES: Final = ("avro", "protobuf", "json")
#: A key at the top with this prefix is ignored. It can hold YAML anchors, as in a compose file.
_EXTENSION: Final = "x-"


def read_declaration(path: Path, skipped: Collection[str] = ()) -> Declaration:
    """Raises ConfigError, which names the file and the line. No model of a skipped section is imported."""
    top = read_yaml(_read_text(path, FILE_BYTES_MAX), str(path))
    given = top.fields(*SECTIONS, ignored_prefix=_EXTENSION)
    topics, services, queues, subjects = (
        given[each].entries() if each in given and each not in skipped else [] for each in SECTIONS
    )
    return Declaration(
        topics={value.name: _topic(key, value) for key, value in topics},
        services={value.name: read_service(key, value, path.parent) for key, value in services},
        queues={value.name: _queue(key, value) for key, value in queues},
        subjects=_subjects(subjects, path.parent),
    )


def _read_text(path: Path, size_bytes_max: int) -> str:
    try:
        with path.open("rb") as file:
            data = file.read(size_bytes_max + 1)
    except (OSError, ValueError) as error:
        raise ConfigError(f"{path} cannot be read: {getattr(error, 'strerror', error)}") from None
    if len(data) > size_bytes_max:
        raise ConfigError(f"{path} is larger than {size_bytes_max:,} bytes -> split it into several files")
    return decode_text(data, str(path))


def _topic(key: Value, value: Value) -> Topic:
    try:
        check_topic_name(value.name)
    except KafkaError as error:
        raise key.error(error.message) from None
    if value.name in SYSTEM_TOPICS:
        raise key.error(f"{value.name} is an internal topic, which its owner creates -> remove it from the file")
    fields = value.fields("partitions", "replicas", "configs")
    partitions, replicas = (fields[each].count() if each in fields else None for each in ("partitions", "replicas"))
    return Topic(partitions=partitions, replicas=replicas, configs=_configs(fields))


def _queue(key: Value, value: Value) -> dict[str, str]:
    with key.locating(ConfigError):
        check_name("queue", value.name)
    return _configs(value.fields("configs"))


def _configs(fields: Mapping[str, Value]) -> dict[str, str]:
    """The cluster validates the keys and the values, because it knows which ones it has."""
    entries = fields["configs"].entries() if "configs" in fields else []
    for key, value in entries:
        if value.name.startswith(STATE_KEYS):
            raise key.error(f"{value.name} holds the state of a tool, which sets it -> remove it from the file")
        value.refuse_split_text()
    return {each.name: each.joined_text() for _, each in entries}


def read_service(key: Value, value: Value, directory: Path) -> Service:
    """Raises FileError."""
    name, fields = value.name, value.fields(*GRANTS, "acls", "quotas", "password")
    with key.locating(ConfigError):
        check_user_name(name)
    if name == WILDCARD and fields.keys() & {"quotas", "password"}:
        raise key.error(f"{WILDCARD} stands for all users, and cannot have a password or quotas")
    acls, quotas = set(), {}
    for grant in GRANTS.keys() & fields.keys():
        for item in fields[grant].items():
            with item.locating(RuleError):
                acls.update(grant_entries(name, grant, item.text()))
            if "," in item.text() and not (fields[grant].is_list and item.is_quoted):
                raise item.error(f"{grant} has a name with a comma -> write several names as [a, b], or one as ['a,b']")
    if "acls" in fields:
        for item in fields["acls"].items():
            with item.locating(RuleError):
                acls.update(_entries(name, item))
    if "quotas" in fields:
        for quota_key, item in fields["quotas"].entries():
            with quota_key.locating(QuotaError):
                if (quota := quota_name(item.name)) in quotas:
                    raise QuotaError(f"{name} has the quota {quota} twice")
                quotas[quota] = parse_limit(quota, item.text())
    password = _password(fields["password"], directory) if "password" in fields else None
    return Service(acls=frozenset(acls), password=password, quotas=quotas)


def _entries(user: str, value: Value) -> list[Acl]:
    fields = value.fields("allow", "deny", *RESOURCE_KEYS, "prefix", "host")
    permission, resource = _one_of(value, fields, ("allow", "deny")), _one_of(value, fields, RESOURCE_KEYS)
    operations = [parse_operation(each.text()) for each in permission.items()]
    if not operations:
        raise permission.error(f"{permission.name} has no operation -> name some, or all")
    if (resource_type := RESOURCE_KEYS[resource.name]) is AclResourceType.CLUSTER and not resource.flag():
        raise resource.error("cluster must be true")
    is_prefix = fields["prefix"].flag() if "prefix" in fields else None
    name = CLUSTER_NAME if resource_type is AclResourceType.CLUSTER else resource.text()
    if is_prefix is not False and looks_like_several(resource_type, name):
        raise resource.error(
            f"in acls, {WILDCARD} and a comma are part of the name -> give each name its own entry, and write a prefix "
            f"without {WILDCARD} and with prefix: true; for exactly this name, add prefix: false"
        )
    is_allowed, hosts = permission.name == "allow", [fields["host"].text()] if "host" in fields else []
    rules = Rules(
        resources={resource_type: [name]},
        pattern=PatternType.PREFIXED if is_prefix else None,
        allowed=[user] if is_allowed else [],
        denied=[] if is_allowed else [user],
        allowed_hosts=hosts if is_allowed else [],
        denied_hosts=[] if is_allowed else hosts,
        operations=operations,
    )
    return new_entries(rules)


def _password(value: Value, directory: Path) -> Password:
    if not value.is_mapping:
        raise value.error("the file must hold no password -> write password: {variable: NAME}, or {file: PATH}")
    fields = value.fields("variable", "file", "mechanisms", is_secret=True)
    given = _one_of(value, fields, ("variable", "file"))
    source = given.text() if given.name == "variable" else directory / given.text()
    if "mechanisms" not in fields:
        return Password(source=source)
    if not (names := {each.choice(_MECHANISMS) for each in fields["mechanisms"].items()}):
        raise fields["mechanisms"].error(f"mechanisms is empty -> choose from {', '.join(_MECHANISMS)}")
    return Password(source=source, mechanisms=tuple(_MECHANISMS[each] for each in sorted(names)))


def _one_of(value: Value, fields: Mapping[str, Value], names: Collection[str]) -> Value:
    if len(given := [fields[each] for each in names if each in fields]) != 1:
        raise value.error(f"{value.name} needs exactly one of the keys {', '.join(names)}")
    return given[0]


def check_subject_name(name: str) -> None:
    """Raises ConfigError."""
    check_name("subject", name)
    if error := subject_error(name):
        raise ConfigError(error)
    if (listed := join(*split(name))) != name:
        raise ConfigError(f"a registry lists the subject {name!r} under another name -> write {listed!r}")


def _subjects(entries: list[tuple[Value, Value]], directory: Path) -> dict[str, Subject]:
    fields = {value.name: value.fields("compatibility", "schemas") for _, value in entries}
    items = {name: each["schemas"].items() if "schemas" in each else [] for name, each in fields.items()}
    counts, subjects = {name: len(each) for name, each in items.items()}, {}

    @cache
    def read_schema(name: str) -> str:
        # A registry takes an empty text for the latest version.
        if not (text := _read_text(directory / name, TEXT_BYTES_MAX)).strip():
            raise ConfigError(f"{name} is empty")
        # Git may check a file out with either line end, which must not make another version.
        return text.replace("\r\n", "\n")

    for key, value in entries:
        with key.locating(ConfigError):
            check_subject_name(value.name)
        level = fields[value.name].get("compatibility")
        schemas = [_schema(each, read_schema, counts, directory) for each in items[value.name]]
        if level is None and any(each.is_breaking for each in schemas):
            raise key.error(f"{value.name} has a breaking schema -> also give the subject its compatibility")
        subjects[value.name] = Subject(compatibility=None if level is None else level.choice(LEVELS), schemas=schemas)
    imported = {
        name: {reference.subject for schema in subject.schemas for reference in schema.references.values()}
        for name, subject in subjects.items()
    }
    try:
        return {name: subjects[name] for name in TopologicalSorter(imported).static_order()}
    except CycleError as error:
        circle = error.args[1]
        raise items[circle[0]][0].error(f"the subjects import each other: {', '.join(circle)}") from None


def _schema(value: Value, read_schema: Callable[[str], str], counts: Mapping[str, int], directory: Path) -> SchemaFile:
    if value.is_mapping:
        fields = value.fields("file", "model", "type", "references", "breaking")
    else:
        is_model = MODEL_NAME.fullmatch(value.text()) and Path(value.text()).suffix.lower() not in TYPE_BY_SUFFIX
        fields = {"model" if is_model else "file": value}
    name, key = _one_of(value, fields, ("file", "model")).text(), "model" if "model" in fields else "file"
    if key == "model" and "references" in fields:
        raise value.error(f"the schema of {name} contains all its types -> remove references")
    given_type = fields["type"].choice(_SCHEMA_TYPES).upper() if "type" in fields else None
    usual_type = "AVRO" if key == "model" else TYPE_BY_SUFFIX.get(Path(name).suffix.lower())
    if (schema_type := given_type or usual_type) is None:
        raise value.error(f"the format of {name} is unknown -> write {{file: {name}, type: avro}}, protobuf or json")
    with value.locating(ConfigError):
        text = schema_of_model(name, schema_type, directory) if key == "model" else read_schema(name)
    references = fields["references"].entries() if "references" in fields else []
    return SchemaFile(
        name=name,
        key=key,
        schema_type=schema_type,
        text=text,
        references={each.name: _reference(each, counts) for _, each in references},
        is_breaking="breaking" in fields and fields["breaking"].flag(),
    )


def _reference(value: Value, counts: Mapping[str, int]) -> Reference:
    """`SUBJECT@N` is the Nth schema that the file lists. A bare subject would change its meaning with a second one."""
    text = value.text()
    subject, at, number = text.rpartition("@")
    if not (at and number.isdecimal() and len(number) < 10 and subject in counts):
        if counts.get(text, 0) > 1:
            raise value.error(f"{text} has {counts[text]} schemas in this file -> choose one: {text}@{counts[text]}")
        subject, number = text, "1"
    if not 1 <= int(number) <= counts.get(subject, 0):
        raise value.error(f"{value.name} refers to {text}, but this file declares no such schema")
    return Reference(subject, int(number) - 1)
