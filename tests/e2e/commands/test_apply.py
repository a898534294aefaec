"""`blumfeld apply` and `export` on secured clusters with a registry."""

import asyncio
import itertools
import json
import os
import random
import re
import shlex
from dataclasses import replace
from pathlib import Path

import pytest
from click.testing import CliRunner

from blumfeld import ConfigResource, ResourceType, SchemaRegistry
from blumfeld.sync import Admin
from blumfeld.testing import local_cluster
from cli.main import main
from client.admin.admin import Admin as AsyncAdmin
from client.network.client import Cluster
from client.schemas.registry import SchemaReference, SchemaText
from tests.e2e.commands.declared_effects import Place, check_copy, check_effects
from tests.e2e.commands.declared_files import avro, check_cluster, draw
from tools.declared.applier import Applier
from tools.declared.file import read_declaration
from tools.registry_target import RegistryTarget

ID = {"name": "id", "type": "int"}
OPT_IN = "errors.deadletterqueue.group.enable"
CHANGING_APIS = ("Create", "Delete", "Alter", "IncrementalAlter")


@pytest.fixture(scope="module")
def cluster():
    with local_cluster(1, secure=True) as running:
        yield running


@pytest.fixture(autouse=True)
def _in_own_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PASSWORD", "a password")


def blumfeld(cluster, line, content=None, exit_code=0):
    if content is not None:
        with open("f.yaml", "w") as file:
            file.write(content if isinstance(content, str) else json.dumps(content))
    done = CliRunner().invoke(main, [*shlex.split(line), "--timeout", "60s"], env=cluster.environment)
    assert exit_code in (None, done.exit_code), done.output + repr(done.exception)
    return done


def registry_of(cluster):
    target = cluster._target()
    return RegistryTarget(target=target, url=cluster.schema_registry_url, takes_cluster_login=True, login="").open()


def plan(cluster, content=None):
    return json.loads(blumfeld(cluster, "apply f.yaml --check --format json", content, None).stdout)


def exported(cluster, name):
    os.mkdir(name)
    assert "warning" not in blumfeld(cluster, f"export {name}/f.yaml").output
    files = (os.path.join(folder, each) for folder, _, names in os.walk(name) for each in names)
    return {os.path.relpath(each, name): Path(each).read_text() for each in files}


def interrupt_at(monkeypatch, number, *, has_effect):
    """The command dies at its nth change, before or after the cluster has got it."""
    changes, send, call = itertools.count(), Cluster.request, SchemaRegistry._call

    async def sending(cluster, to, request, deadline):
        is_change = request.api.name.startswith(CHANGING_APIS) and not getattr(request, "validate_only", False)
        if not (is_change and (position := next(changes)) >= number):
            return await send(cluster, to, request, deadline)
        if has_effect and position == number:
            await send(cluster, to, request, deadline)
        raise Killed

    def calling(registry, method, path, *arguments, **query):
        is_change = method == "PUT" or (
            method == "POST" and path.startswith("/subjects") and path.endswith("/versions")
        )
        if not (is_change and next(changes) >= number):
            return call(registry, method, path, *arguments, **query)
        if has_effect:
            call(registry, method, path, *arguments, **query)
        raise Killed

    monkeypatch.setattr(Cluster, "request", sending)
    monkeypatch.setattr(SchemaRegistry, "_call", calling)


class Killed(Exception):
    pass


@pytest.mark.parametrize("seed", range(24))
def test_after_an_interruption_a_second_run_completes_the_work_and_a_third_changes_nothing(
    cluster, tmp_path, monkeypatch, seed
):
    rng = random.Random(seed)
    first, second = (draw(rng, f"s{seed}-", tmp_path, generation=each) for each in (0, 1))
    blumfeld(cluster, "apply f.yaml", first)
    for name in first["topics"]:
        cluster.send(name, "kept", key=name)
    steps = plan(cluster, second)["steps"]
    line = "apply f.yaml" + "".join(f" --confirm {shlex.quote(each['confirm'])}" for each in steps if each["confirm"])
    if line != "apply f.yaml":
        assert "nothing was changed" in blumfeld(cluster, "apply f.yaml", exit_code=1).output
        assert plan(cluster)["steps"] == steps
    for _ in range(rng.randint(1, 3)):
        with monkeypatch.context() as patch:
            interrupt_at(patch, rng.randrange(5), has_effect=rng.random() < 0.5)
            done = blumfeld(cluster, line, exit_code=None)
        assert done.exit_code == 0 or isinstance(done.exception, Killed), done.output
    blumfeld(cluster, line)
    with monkeypatch.context() as patch:
        interrupt_at(patch, 0, has_effect=False)
        assert "has everything" in blumfeld(cluster, "apply f.yaml").output
    with Admin(cluster.administrator.settings) as admin:
        check_cluster(admin, registry_of(cluster), tmp_path, first, second)
    for name in first["topics"]:
        assert [each.value for each in cluster.read(name, 1)] == [b"kept"]
    for name, subject in second["subjects"].items():
        shuffled = rng.choices(subject["schemas"], k=3)
        refusals = plan(cluster, {"subjects": {name: {"schemas": shuffled}}})["refusals"]
        assert bool(refusals) == (shuffled[-1] != max(shuffled))


@pytest.mark.parametrize(
    ("mistake", "words", "exit_code"),
    [
        ({"topics": {"new": None, "z": {"configs": {"retention.msec": 1}}}}, "retention.msec", 1),
        ({"topics": {"new": None, "z": {"replicas": 2}}}, "INVALID_REPLICATION_FACTOR z", 1),
        ({"topics": {"new": None, "a.b": {"partitions": 2000}, "a_b": None}}, "a.b and a_b collide", 1),
        ({"queues": {"z": {"configs": {"share.delivery.count.limit": "many"}}}}, "share.delivery.count.limit", 1),
        ({"services": {"z": {"quotas": {"connection_creation_rate": 1}}}}, "connection_creation_rate", 1),
        ({"services": {"z": {"password": {"variable": "UNSET"}}}}, "set the variable UNSET", 2),
        ({"queues": {"z": {"configs": {"errors.deadletterqueue.topic.name": "z"}}}}, "does not start with", 1),
        ({"queues": {"z": None}, "topics": {"dlq.z": {"configs": {"cleanup.policy": "compact"}}}}, "is compacted", 1),
        ({"queues": {"z": None}, "topics": {"dlq.z": {"configs": {OPT_IN: False}}}}, "does not allow them", 1),
        ({"services": {"admin": {"password": {"variable": "PASSWORD"}}}}, "is the user of this command", 1),
        ({"subjects": {"z": {"schemas": {"file": "id.avsc", "type": "json"}}}}, "type: avro", 1),
        ({"subjects": {"z": {"schemas": "broken.avsc"}}}, "not a valid schema", 1),
        ({"subjects": {"z": {"schemas": ["empty.avsc", "id.avsc"]}}}, "not BACKWARD compatible", 1),
        ({"subjects": {"old": {"schemas": "id.avsc"}}}, "not BACKWARD compatible", 1),
        ({"subjects": {"old": {"compatibility": "FULL", "schemas": "id.avsc"}}}, "not FULL compatible", 1),
        ({"subjects": {"old": {"schemas": ["id.avsc", "empty.avsc"]}}}, "would become the latest", 1),
        ({"subjects": {"z": {"compatibility": "NONE", "schemas": ["id.avsc", "empty.avsc", "id.avsc"]}}}, "again", 1),
        ({"subjects": {"__GLOBAL": {"compatibility": "FULL"}}}, "the name is reserved", 2),
        ({"subjects": {":.dev:": {"schemas": "id.avsc"}}}, "cannot hold schemas", 2),
        ({"subjects": {":.:z": {"schemas": "id.avsc"}}}, "write 'z'", 2),
    ],
)
def test_a_mistake_anywhere_in_the_file_changes_nothing(cluster, tmp_path, mistake, words, exit_code):
    for name, text in {"broken": '{"type": "recod"}', "empty": avro(), "id": avro(ID)}.items():
        (tmp_path / f"{name}.avsc").write_text(text)
    blumfeld(cluster, "apply f.yaml", {"subjects": {"old": {"schemas": "empty.avsc"}}})
    assert words in blumfeld(cluster, "apply f.yaml", {"topics": {"new": None}} | mistake, exit_code).output
    assert [each["change"] for each in plan(cluster, {"topics": {"new": None}})["steps"]] == ["create"]


@pytest.mark.parametrize(
    ("mode", "subject"),
    [("READONLY", {"schemas": "a.avsc"}), ("READONLY", {"compatibility": "FULL"}), ("IMPORT", {"schemas": "a.avsc"})],
)
def test_a_subject_whose_mode_forbids_a_step_changes_nothing(cluster, tmp_path, mode, subject):
    (tmp_path / "a.avsc").write_text(avro())
    registry_of(cluster)._call("PUT", "/mode/locked", dict, {"mode": mode})
    file = {"topics": {"unlocked": None}, "subjects": {"locked": subject}}
    assert f"refused: subject locked has the mode {mode}" in blumfeld(cluster, "apply f.yaml", file, 1).output
    assert plan(cluster, {"topics": {"unlocked": None}})["steps"]


def test_a_registration_without_the_declared_effect_is_no_success(cluster, tmp_path):
    """The registry takes the last schema for the first one, and adds no version."""
    for name, text in {"a": avro(), "b": avro(ID), "c": f" {avro()}"}.items():
        (tmp_path / f"{name}.avsc").write_text(text)
    file = {"subjects": {"respelt": {"compatibility": "NONE", "schemas": ["a.avsc", "b.avsc", "c.avsc"]}}}
    assert "has c.avsc as version 1" in blumfeld(cluster, "apply f.yaml", file, 1).output


@pytest.mark.parametrize("field", ["", "N n = 2;"])
def test_a_file_that_moves_its_map_behind_a_nested_message_is_registered(cluster, tmp_path, field):
    """Java's serializer has registered the earlier file, in which the map's entry message has the index 0."""
    entry = "message MEntry { option map_entry = true; string key = 1; int32 value = 2; }"
    earlier = f'syntax = "proto3"; message A {{ repeated MEntry m = 1; {field} {entry} message N {{}} }}'
    edited = f'syntax = "proto3"; message A {{ message N {{}} map<string, int32> m = 1; {field} }}'
    registry, name = registry_of(cluster), f"moved-{len(field)}"
    earlier_id = registry.register(name, SchemaText("PROTOBUF", earlier))
    (tmp_path / "a.proto").write_text(edited)
    blumfeld(cluster, "apply f.yaml", {"subjects": {name: {"schemas": "a.proto"}}})
    versions = registry.versions(name)
    assert registry.look_up(name, SchemaText("PROTOBUF", edited)).id != earlier_id
    blumfeld(cluster, "apply f.yaml --check")
    assert registry.versions(name) == versions


@pytest.mark.parametrize("field", ["", "N n = 2;"])
def test_a_file_that_a_serializer_has_registered_does_not_replace_a_newer_version(cluster, tmp_path, field):
    entry = "message MEntry { option map_entry = true; string key = 1; int32 value = 2; }"
    registry, name = registry_of(cluster), f"behind-{len(field)}"
    for added in ("", "int32 added = 3;"):
        text = f'syntax = "proto3"; message A {{ repeated MEntry m = 1; {field} {added} {entry} message N {{}} }}'
        registry.register(name, SchemaText("PROTOBUF", text))
    versions = registry.versions(name)
    declared = f'syntax = "proto3"; message A {{ map<string, int32> m = 1; {field} message N {{}} }}'
    (tmp_path / "a.proto").write_text(declared)
    blumfeld(cluster, "apply f.yaml --check", {"subjects": {name: {"schemas": "a.proto"}}}, 14)
    assert "keep the newer version" in blumfeld(cluster, "apply f.yaml", exit_code=1).output
    blumfeld(cluster, f"apply f.yaml --confirm {name}/latest={versions[-1]}")
    assert registry.versions(name) == versions


@pytest.mark.parametrize("depth", [1, 2])
@pytest.mark.parametrize("field", ["", "N n = 2;"])
def test_an_import_in_another_numbering_does_not_bring_back_an_earlier_version(cluster, tmp_path, field, depth):
    """Java's serializer has registered a chain of imports, and then a newer version of the chain's last file."""
    registry, subjects, references = registry_of(cluster), {}, []

    def add(declared, *registered):
        file = f"{len(subjects)}.proto"
        subject = f"chain-{len(field)}-{depth}-{file}"
        (tmp_path / file).write_text(f'syntax = "proto3"; {declared}')
        subjects[subject] = {
            "schemas": [{"file": file, "references": {each.name: each.subject for each in references}}]
        }
        for text in registered:
            registry.register(subject, SchemaText("PROTOBUF", f'syntax = "proto3"; {text}', references))
        references[:] = [SchemaReference(file, subject, registry.versions(subject)[-1])]

    entry = "message MEntry { option map_entry = true; string key = 1; int32 value = 2; }"
    first = f"message M0 {{ map<string, int32> m = 1; {field} message N {{}} }}"
    add(first, f"message M0 {{ repeated MEntry m = 1; {field} {entry} message N {{}} }}")
    for level in range(1, depth + 1):
        text = f'import "{level - 1}.proto"; message M{level} {{ M{level - 1} m = 1; }}'
        add(text, text, *[text.replace("}", "int32 added = 2; }")] * (level == depth))
    last = references[0].subject
    assert f"refused: subject {last} has" in blumfeld(cluster, "apply f.yaml", {"subjects": subjects}, 1).output
    assert registry.versions(last) == [1, 2]

    (tmp_path / f"{depth}.proto").write_text(registry.version(last).schema.text)
    blumfeld(cluster, "apply f.yaml")
    assert "added" in registry.version(last).schema.text


@pytest.mark.parametrize("kind", ["avro", "protobuf"])
@pytest.mark.parametrize("change", ["edited", "renamed"])
def test_other_imports_do_not_make_an_earlier_version_the_latest(cluster, tmp_path, kind, change):
    """The file has gone back to the importer's first text. Then the import, or the name of its subject, changes."""

    def record(name, *fields):
        if kind == "avro":
            members = [{"name": each, "type": ["null", type], "default": None} for type, each in fields]
            return json.dumps({"type": "record", "name": name, "fields": members})
        members = " ".join(f"{type} {each} = {number};" for number, (type, each) in enumerate(fields, 1))
        return f"""syntax = "proto3"; {'import "A";' * (name == "O")} message {name} {{ {members} }}"""

    def apply(subject, imported, importing, exit_code=0):
        (tmp_path / "a").write_text(imported)
        (tmp_path / "o").write_text(importing)
        schemas = [{"file": "o", "type": kind, "references": {"A": subject}}]
        subjects = {subject: {"schemas": [{"file": "a", "type": kind}]}, importer: {"schemas": schemas}}
        return blumfeld(
            cluster, f"apply f.yaml --confirm {importer}/latest=2", {"subjects": subjects}, exit_code
        ).output

    registry, importer, common = registry_of(cluster), f"back-{kind}-{change}", f"common-{kind}-{change}"
    old, new = record("O", ("A", "a")), record("O", ("A", "a"), ("string", "added"))
    for text in (old, new, old):
        apply(common, record("A"), text)
    changed = (common, record("A", ("string", "x"))) if change == "edited" else (f"{common}-2", record("A"))
    assert "as version 1 with other references, and the newer version 2" in apply(*changed, old, exit_code=1)
    assert registry.versions(importer) == [1, 2]
    apply(*changed, new)
    assert "added" in registry.version(importer).schema.text


@pytest.mark.parametrize("is_behind", [False, True])
def test_a_version_with_its_import_inline_is_the_same_avro_schema(cluster, tmp_path, is_behind):
    """Serializers register such texts. The newer version has one more field, in the importer or in the import."""
    registry, name = registry_of(cluster), f"inline-{is_behind}"
    added = [{"name": "added", "type": "int", "default": 0}]
    imported = {"type": "record", "name": "A", "fields": [] if is_behind else added}

    def importer(inner, more=()):
        return json.dumps({"type": "record", "name": "O", "fields": [{"name": "a", "type": inner}, *more]})

    def apply(inner, exit_code=0):
        (tmp_path / "a.avsc").write_text(json.dumps(inner))
        schemas = [{"file": "o.avsc", "references": {"A": f"{name}-a"}}]
        subjects = {f"{name}-a": {"schemas": "a.avsc"}, name: {"schemas": schemas}}
        return blumfeld(cluster, "apply f.yaml", {"subjects": subjects}, exit_code).output

    (tmp_path / "o.avsc").write_text(importer("A"))
    if is_behind:
        for more in ((), added):
            registry.register(name, SchemaText("AVRO", importer(imported, more)))
        assert "and the newer version 2" in apply(imported, exit_code=1)
    else:
        apply(imported | {"fields": []})
        registry.register(name, SchemaText("AVRO", importer(imported)))
        apply(imported)
    assert "added" in str(registry.imports(latest := registry.version(name).schema)) + latest.text


def test_a_later_copy_of_the_importer_is_no_newer_version(cluster, tmp_path):
    """Each edit of the import adds such a copy. The last edit differs from the first text only in its order."""
    text = 'syntax = "proto3"; import "a.proto"; message O { A a = 1; }'
    (tmp_path / "o.proto").write_text(text)
    schemas = [{"file": "o.proto", "references": {"a.proto": "copied-import"}}]
    subjects = {"copied-import": {"schemas": "a.proto"}, "copied": {"schemas": schemas}}
    for version, fields in enumerate(("xy", "xyz", "yx"), 1):
        members = " ".join(f"int32 {each} = {ord(each)};" for each in fields)
        (tmp_path / "a.proto").write_text(f'syntax = "proto3"; message A {{ {members} }}')
        blumfeld(cluster, "apply f.yaml", {"subjects": subjects})
        wanted = SchemaText("PROTOBUF", text, [SchemaReference("a.proto", "copied-import", version)])
        assert registry_of(cluster).look_up("copied", wanted).version == version


@pytest.mark.parametrize("registered_again", [0, 1])
def test_the_importers_of_a_reordered_file_are_registered_again(cluster, tmp_path, registered_again):
    """Serializers look up a schema with its present imports. An interrupted run may have registered some already."""
    registry, common, importer = registry_of(cluster), f"reordered-{registered_again}", f"importer-{registered_again}"
    texts = [f'syntax = "proto3"; import "a.proto"; message O {{ A a = 1; {more} }}' for more in ("", "int32 b = 2;")]
    for number, text in enumerate(texts):
        (tmp_path / f"{number}.proto").write_text(text)
    schemas = [{"file": f"{number}.proto", "references": {"a.proto": common}} for number in range(len(texts))]
    (tmp_path / "a.proto").write_text('syntax = "proto3"; message A { int32 x = 1; int32 y = 2; }')
    blumfeld(cluster, "apply f.yaml", {"subjects": {common: {"schemas": "a.proto"}, importer: {"schemas": schemas}}})

    (tmp_path / "a.proto").write_text(reordered := 'syntax = "proto3"; message A { int32 y = 2; int32 x = 1; }')
    wanted = [SchemaText("PROTOBUF", text, [SchemaReference("a.proto", common, 2)]) for text in texts]
    if registered_again:
        registry.register(common, SchemaText("PROTOBUF", reordered))
        registry.register(importer, wanted[0])
    blumfeld(cluster, "apply f.yaml")
    assert [registry.look_up(importer, each).version for each in wanted] == [3, 4]


def test_the_mark_of_a_breaking_schema_covers_only_the_confirmed_text(cluster, tmp_path):
    def confirmations(*fields):
        (tmp_path / "a.avsc").write_text(avro(*fields))
        subject = {"compatibility": "FULL", "schemas": {"file": "a.avsc", "breaking": True}}
        return [
            each["confirm"] for each in plan(cluster, {"subjects": {"marked": subject}})["steps"] if each["confirm"]
        ]

    assert confirmations() == []
    blumfeld(cluster, "apply f.yaml")
    assert confirmations(ID | {"default": 0}) == []
    [first] = confirmations(ID)
    blumfeld(cluster, f"apply f.yaml --confirm {first}")
    assert confirmations(ID | {"type": "string"}) not in ([], [first])
    blumfeld(cluster, f"apply f.yaml --confirm {first}", exit_code=1)
    assert registry_of(cluster).versions("marked") == [1, 2]


def test_the_default_dead_letter_topic_of_a_queue_that_the_file_omits_takes_dead_letters(cluster):
    blumfeld(cluster, "apply f.yaml", {"topics": {"dlq.omitted": None}})
    with Admin(cluster.administrator.settings) as admin:
        [[entry]] = admin.describe_configs([ConfigResource(ResourceType.TOPIC, "dlq.omitted")], names=[OPT_IN]).values()
    assert entry.value == "true"


def test_a_topic_that_the_user_cannot_describe_does_not_count_as_missing(cluster, tmp_path):
    place = Place(cluster.administrator.settings, tmp_path)
    blumfeld(cluster, "apply f.yaml", {"topics": {"unseen": None}})
    assert "allow Describe" in place.run("apply", "f.yaml", login=place.add_user("blind"), exit_code=None).output


@pytest.mark.parametrize("seed", range(8))
@pytest.mark.parametrize("is_open", [False, True])
def test_after_exit_code_0_clients_can_do_what_the_file_declares(tmp_path, seed, is_open):
    rng, settings = random.Random(seed), {"allow.everyone.if.no.acl.found": str(is_open).lower()}
    with local_cluster(1, secure=True, settings=settings) as source, local_cluster(1) as copy:
        place = Place(source.administrator.settings, tmp_path, is_open=is_open)
        topics = check_effects(rng, "e-", place, has_few_permissions=seed % 2 == 0)
        check_copy(rng, place, Place({"bootstrap.servers": copy.bootstrap_servers}, tmp_path), topics)


def test_a_queue_that_the_user_cannot_list_counts_as_existing(cluster, tmp_path):
    service = {"acls": {"allow": "alter-configs", "group": "hidden"}, "password": {"variable": "PASSWORD"}}
    blumfeld(cluster, "apply f.yaml", {"services": {"deployer": service}})
    file = {"queues": {"hidden": {"configs": {"errors.deadletterqueue.topic.name": ""}}}}
    assert [each["confirm"] for each in plan(cluster, file)["steps"]] == [None]
    login = {"sasl.username": "deployer", "sasl.password": "a password"}
    target = replace(cluster._target(), settings={**cluster._target().settings, **login})

    async def make_plan():
        async with AsyncAdmin(target.config()) as admin:
            return await Applier(admin).make_plan(read_declaration(tmp_path / "f.yaml"), None)

    [step] = asyncio.run(make_plan()).steps
    assert step.risk.name == "hidden/errors.deadletterqueue.topic.name="


def test_the_first_acl_of_a_topic_that_is_open_to_all_users_needs_a_confirmation():
    with local_cluster(1, secure=True, settings={"allow.everyone.if.no.acl.found": "true"}) as running:
        refused = blumfeld(running, "apply f.yaml", "services: {a: {read: t}}", 1).output
        assert "add --confirm a/restrict:topic:t" in refused
        blumfeld(running, "apply f.yaml --confirm a/restrict:topic:t")
        assert "all users can use" in blumfeld(running, "apply f.yaml", "services: {a: }", 1).output


def test_an_export_names_what_it_leaves_out_and_apply_takes_the_rest(cluster):
    cluster.reset()
    registry = registry_of(cluster)

    def register(subject, name, imported=None):
        fields = [{"name": "part", "type": imported[0]}] if imported else []
        references = [SchemaReference(*imported, 1)] if imported else []
        registry.set_compatibility(subject, "NONE")
        registry.register(subject, SchemaText("AVRO", avro(*fields, name=name), references))

    for subject in ("<<", "space ", "circle-a", "own", "gone"):
        register(subject, "A")
    register("circle-b", "B", ("A", "circle-a"))
    register("circle-a", "C", ("B", "circle-b"))
    register("own", "B", ("A", "own"))
    register("importer", "B", ("A", "space "))
    registry.delete("gone")
    registry._call("POST", "/subjects/owned/versions", dict, {"schema": avro(), "metadata": {"properties": {"a": "b"}}})
    registry._call("PUT", "/config/%3C%3C", dict, {"normalize": True})
    registry.set_compatibility("", "FULL")
    registry._call("PUT", "/mode/owned", dict, {"mode": "READWRITE"})
    registry._call("PUT", "/mode", dict, {"mode": "READONLY"})
    left_out = json.loads(blumfeld(cluster, "export new/directory/f.yaml --format json").stdout)["left_out"]
    assert sorted(each.partition(",")[0] for each in left_out) == [
        "the metadata of the subject 'owned'",
        "the mode READWRITE of the subject 'owned'",
        "the registry's default compatibility level FULL",
        "the registry's mode READONLY",
        "the setting normalize of the subject '<<'",
        *(f"the subject {name!r}" for name in ("circle-a", "circle-b", "importer", "own", "space ")),
    ]
    assert "does not differ" in blumfeld(cluster, "apply new/directory/f.yaml --check").output
    cluster.reset()


def test_check_has_its_own_exit_code_and_a_shorter_retention_says_what_it_removes(cluster):
    blumfeld(cluster, "apply f.yaml --check", "topics: {010: }", 14)
    blumfeld(cluster, "apply f.yaml")
    blumfeld(cluster, "apply f.yaml --check")
    cluster.send("010", "a", "b")
    shorter = "topics: {010: {configs: {retention.ms: 1}}}"
    refused = blumfeld(cluster, "apply f.yaml --confirm 010/retention.ms=2", shorter, 1).output
    assert "up to 2 of the 2 records" in refused
    assert "add --confirm 010/retention.ms=1" in refused


def test_an_export_changes_nothing_in_its_cluster_and_makes_an_empty_cluster_equal(cluster, tmp_path, monkeypatch):
    cluster.reset()
    cluster._secured.remove_grants()
    for name, text in {
        "empty.avsc": avro(),
        "id.avsc": avro(ID),
        "item.avsc": avro(ID, name="Item"),
        "cart.avsc": avro({"name": "item", "type": "Item"}, name="Cart"),
        "m.proto": 'syntax = "proto3"; message M { map<string, int32> m = 1; message N {} N n = 2; }',
    }.items():
        (tmp_path / name).write_text(text)
    file = draw(random.Random(1), "e-", tmp_path, generation=0)
    file["topics"]["on"] = {"configs": {"min.cleanable.dirty.ratio": "0.10"}}
    file["services"] |= {
        "*": {"acls": {"deny": "all", "topic": "secret", "host": "10.0.0.1"}},
        "CN=a, O=ü": {"read": "*"},
    }
    file["subjects"] |= {
        "a/b": {"compatibility": "FULL", "schemas": ["empty.avsc", {"file": "id.avsc", "breaking": True}]},
        "A/B": {"schemas": {"file": "cart.avsc", "references": {"Item": "item"}}},
        "item": {"schemas": "item.avsc"},
        "m": {"schemas": "m.proto"},
    }
    blumfeld(cluster, "apply f.yaml", file)
    source = exported(cluster, "source")
    checked = blumfeld(cluster, "apply source/f.yaml --check").output
    assert "not compared: the password of admin is missing" in checked
    assert "has everything" not in checked
    assert "exists already" in blumfeld(cluster, "export source/f.yaml", exit_code=3).output
    for variable in set(re.findall(r"PASSWORD_OF_\w+", source["f.yaml"])) - {"PASSWORD_OF_ADMIN"}:
        monkeypatch.setenv(variable, "a password")
    with local_cluster(1, secure=True) as empty:
        blumfeld(empty, "apply source/f.yaml")
        assert exported(empty, "copy") == source
        assert not plan(empty)["steps"]
