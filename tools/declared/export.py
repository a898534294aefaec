"""Describes a cluster and its registry as a file that `apply` takes, with the schemas in a directory beside it."""

import asyncio
import re
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from graphlib import CycleError, TopologicalSorter
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote

import yaml

from client.admin.admin import Admin, ResourceType
from client.schemas.format import InvalidSchema, compared_versions
from client.schemas.registry import SchemaRegistry, SchemaRegistryError, SchemaVersion, context_of
from cluster.config.inherited_keys import configs_to_set
from cluster.config.values import ConfigError
from cluster.security.acls import Acl
from cluster.security.scram import ScramMechanism
from tools.declared.file import check_subject_name, read_service
from tools.declared.grant_lines import service_fields
from tools.declared.state import Security, list_configured_groups, read_configs, read_security, read_topics
from tools.declared.subjects import TypedSchema, conflicts_of, in_threads, mode_of, parse_stored
from tools.declared.yaml_nodes import read_yaml
from tools.names import check_name
from tools.security.quotas import entity_text

_SUFFIXES: Final = {"AVRO": ".avsc", "PROTOBUF": ".proto", "JSON": ".json"}
_NUMBER: Final = re.compile(r"0|-?[1-9][0-9]{0,18}")
_STEM_CHARS_MAX: Final = 100
#: The fields of a version, and of a subject's config, that a file cannot declare.
_VERSION_FIELDS: Final = {"metadata": "metadata", "ruleSet": "rules"}
_CONFIG_FIELDS: Final = (
    *("alias", "normalize", "compatibilityGroup"),
    *("defaultMetadata", "overrideMetadata", "defaultRuleSet", "overrideRuleSet"),
)


@dataclass(slots=True)
class Export:
    #: The content of the file, by section.
    sections: dict[str, dict[str, Any]] = field(default_factory=dict)
    #: The text of each schema, by its path from the file's directory.
    schema_files: dict[str, str] = field(default_factory=dict)
    #: What the cluster has and the file cannot say.
    left_out: list[str] = field(default_factory=list)

    def write(self, path: Path) -> None:
        """Write the file last, so that it is never there without its schemas. Raises OSError, and replaces no file."""
        for name, text in (*self.schema_files.items(), (path.name, _as_yaml(self.sections))):
            (path.parent / name).parent.mkdir(parents=True, exist_ok=True)
            with (path.parent / name).open("x", encoding="utf-8", newline="\n") as file:
                file.write(text)


def schema_directory(path: Path) -> Path:
    return path.with_name(f"{path.stem}-schemas")


async def read_export(admin: Admin, registry: SchemaRegistry | None, sections: Collection[str], path: Path) -> Export:
    """`path` is where the file will be. Raises KafkaError and SchemaRegistryError."""
    export = Export()
    if "topics" in sections:
        export.sections["topics"] = await _topics(admin, export)
    if "services" in sections:
        export.sections["services"] = _services(await read_security(admin), export)
    if "queues" in sections:
        if (groups := await list_configured_groups(admin)) is None:
            export.left_out.append("the configs of queues, which this cluster cannot list")
        configs = await read_configs(admin, ResourceType.GROUP, groups or ())
        configured = [name for name, each in configs.items() if each.own]
        names = _declarable("queue", configured, partial(check_name, "queue"), export)
        export.sections["queues"] = {name: _config_fields(configs[name].own) for name in names}
    if registry is not None:
        with registry.reusing_connections():
            directory = schema_directory(path).name
            export.sections["subjects"] = await asyncio.to_thread(_subjects, registry, directory, export)
    return export


async def _topics(admin: Admin, export: Export) -> dict[str, Any]:
    topics, found = {}, await read_topics(admin)
    for name, configs in (await read_configs(admin, ResourceType.TOPIC, found)).items():
        factors = {len(each.replicas) for each in found[name].partitions.values()}
        if len(factors) > 1:
            export.left_out.append(f"the replicas of the topic {name}, whose partitions have different numbers of them")
        replicas = {"replicas": factors.pop()} if len(factors) == 1 else {}
        fields = _config_fields(dict(sorted({**configs_to_set(configs.values), **configs.own}.items())))
        topics[name] = {"partitions": len(found[name].partitions), **replicas, **fields}
    return topics


def _declarable(noun: str, names: Collection[str], check: Callable[[str], None], export: Export) -> list[str]:
    kept = []
    for name in names:
        try:
            check(name)
            kept.append(name)
        except ConfigError:
            export.left_out.append(f"the {noun} {name!r}, whose name a file cannot declare")
    return kept


def _config_fields(configs: Mapping[str, str]) -> dict[str, Any]:
    values = {key: int(text) if _NUMBER.fullmatch(text) else text for key, text in configs.items()}
    return {"configs": values} if values else {}


def _services(found: Security, export: Export) -> dict[str, Any]:
    export.left_out += [f"the quota of {entity_text(each)}" for each in found.other_quotas]
    if found.acls is None:
        users = sorted({*found.mechanisms, *found.quotas})
        export.left_out += [f"the user {name}, because the cluster has no authorizer" for name in users]
        return {}
    acls = defaultdict[str, set[Acl]](set)
    for acl in found.acls:
        acls[acl.principal.removeprefix("User:")].add(acl)
    services, variables = {}, set[str]()
    for name in sorted({*acls, *found.mechanisms, *found.quotas}):
        fields: dict[str, Any] = service_fields(name, acls[name])
        if limits := found.quotas.get(name):
            fields["quotas"] = {key: int(value) if value.is_integer() else value for key, value in limits.items()}
        if mechanisms := found.mechanisms.get(name):
            stem = _unique(re.sub(r"[^A-Z0-9]+", "_", name.upper()), variables)
            fields["password"] = {"variable": f"PASSWORD_OF_{stem}"}
            if len(mechanisms) < len(ScramMechanism):
                fields["password"]["mechanisms"] = [each.sasl_name for each in mechanisms]
        if _gives_entries(name, fields, acls[name]):
            services[name] = fields
        else:
            export.left_out.append(f"the principal {name!r}, whose name or ACLs a file cannot declare")
    return services


def _gives_entries(name: str, fields: Mapping[str, Any], acls: set[Acl]) -> bool:
    """`apply` would remove each entry of a service that the file does not give back."""
    with suppress(ConfigError):
        [(key, value)] = read_yaml(_as_yaml({name: fields or {"acls": []}}), "").entries()
        return read_service(key, value, Path()).acls == acls
    return False


def _subjects(registry: SchemaRegistry, directory: str, export: Export) -> dict[str, Any]:
    def read(name: str) -> tuple[str, list[SchemaVersion], list[bool]]:
        level, versions = (
            registry.compatibility(name),
            [registry.version(name, each) for each in registry.versions(name)],
        )
        return level, versions, _find_breaking(registry, level, versions)

    names = _declarable("subject", registry.subjects(), check_subject_name, export)
    found = dict(zip(names, in_threads(read, names), strict=True))
    positions = {(name, each.version): number for name in names for number, each in enumerate(found[name][1], 1)}

    def references_of(version: SchemaVersion) -> dict[str, tuple[str, int]]:
        context = context_of(version.subject)
        return {
            each.name: (each.subject if context_of(each.subject) else context + each.subject, each.version)
            for each in version.schema.references
        }

    imports = {name: {key for each in found[name][1] for key in references_of(each).values()} for name in names}
    found = {name: found[name] for name in _with_declarable_imports(imports, positions.keys(), export)}
    mode = mode_of(registry)
    export.left_out += _changed_defaults(registry, mode)
    export.left_out += [text for each in in_threads(lambda name: _extras(registry, name, mode), found) for text in each]
    subjects, stems = {}, set[str]()
    for name, (level, versions, breaking) in found.items():
        stem, schemas = _unique(re.sub(r"[^\w.-]+", "_", name, flags=re.ASCII)[:_STEM_CHARS_MAX], stems), list[Any]()
        for version, is_breaking in zip(versions, breaking, strict=True):
            file = f"{directory}/{stem}.v{version.version}{_SUFFIXES[version.schema.schema_type]}"
            export.schema_files[file] = version.schema.text
            references = {key: f"{each[0]}@{positions[each]}" for key, each in references_of(version).items()}
            details = {key: value for key, value in (("references", references), ("breaking", is_breaking)) if value}
            schemas.append({"file": file, **details} if details else file)
        subjects[name] = {"compatibility": level, "schemas": schemas}
    return subjects


def _with_declarable_imports(
    imports: Mapping[str, set[tuple[str, int]]], versions: Collection[tuple[str, int]], export: Export
) -> list[str]:
    """`imports` has the versions that each subject imports. Return the subjects whose imports a file can declare."""
    left = dict(imports)
    while True:
        broken = [name for name, keys in left.items() if not all(key in versions and key[0] in left for key in keys)]
        reason = "which imports a schema that is deleted or left out"
        if not broken:
            try:
                TopologicalSorter({name: {key[0] for key in keys} for name, keys in left.items()}).prepare()
                return list(left)
            except CycleError as error:
                broken, reason = error.args[1][1:], "which imports one of its own versions, directly or not"
        for name in broken:
            export.left_out.append(f"the subject {name!r}, {reason}")
            del left[name]


def _changed_defaults(registry: SchemaRegistry, mode: str) -> list[str]:
    """Describe how the registry's own level and `mode` differ from those of a new registry."""
    changed = [] if mode in ("", "READWRITE") else [f"the registry's mode {mode}"]
    try:
        if (level := registry.compatibility()) != "BACKWARD":
            changed.append(f"the registry's default compatibility level {level}")
    except SchemaRegistryError as error:
        if error.status != 403:
            raise
    return changed


def _extras(registry: SchemaRegistry, name: str, default_mode: str) -> list[str]:
    """Describe what the subject and its latest version have beyond a level and a schema."""
    path, config = quote(name, safe=""), {}
    latest = registry._call("GET", f"/subjects/{path}/versions/latest", dict)
    try:
        config = registry._call("GET", f"/config/{path}", dict, defaultToGlobal="true")
    except SchemaRegistryError as error:
        if error.status != 404:
            raise
    extras = [noun for key, noun in _VERSION_FIELDS.items() if latest.get(key)]
    extras += [f"setting {key}" for key in _CONFIG_FIELDS if config.get(key)]
    if (mode := mode_of(registry, name)) not in ("", default_mode or "READWRITE"):
        extras.append(f"mode {mode}")
    return [f"the {each} of the subject {name!r}" for each in extras]


def _find_breaking(registry: SchemaRegistry, level: str, versions: list[SchemaVersion]) -> list[bool]:
    """Return for each version whether the present level would refuse it. An earlier level may have allowed it."""
    if len(versions) < 2:
        return [False] * len(versions)
    breaking, parsed = [], list[TypedSchema]()
    try:
        for version in versions:
            new = parse_stored(registry, version)
            breaking.append(bool(conflicts_of(level, new, compared_versions(level, parsed))))
            parsed.append(new)
    except InvalidSchema:
        breaking += [True] * (len(versions) - len(breaking))
    return breaking


def _unique(stem: str, taken: set[str]) -> str:
    """Some file systems ignore case."""
    name, number = stem, 1
    while name.lower() in taken:
        number += 1
        name = f"{stem}_{number}"
    taken.add(name.lower())
    return name


def _as_yaml(content: Mapping[str, Any]) -> str:
    dumper = yaml.CSafeDumper if yaml.__with_libyaml__ else yaml.SafeDumper
    filled = {key: value for key, value in content.items() if value}
    return str(
        yaml.dump(filled, Dumper=dumper, sort_keys=False, allow_unicode=True, default_flow_style=None, width=120)
    )
