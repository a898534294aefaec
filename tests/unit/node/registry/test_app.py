"""The REST API on a topic in memory: metadata, rule sets, aliases, contexts, imports and the cap on processor time."""

import gc
import json
import weakref
from itertools import product

import pytest

from client.schemas import format
from node.registry import app, records
from node.registry.content import Content
from node.registry.parsing import SchemaCache
from node.registry.registration import Subject
from node.registry.state import State
from tests.unit.node.registry.memory import MemoryRegistry

RULE = {"name": "positive", "kind": "CONDITION", "mode": "WRITE", "type": "CEL", "expr": "message > 0"}


@pytest.fixture
def call():
    return MemoryRegistry()


def properties(**values):
    return {"properties": values}


def test_metadata_is_inherited_and_merged_with_the_config(call):
    call("PUT /config/s", defaultMetadata=properties(a="default", b="default"), overrideMetadata=properties(c="config"))
    merged = properties(a="default", b="own", c="config")
    request = {"schema": '"int"', "metadata": properties(b="own", c="own")}
    assert call("POST /subjects/s/versions", **request)["metadata"] == merged
    assert (
        call("POST /subjects/s/versions", **request)["version"] == call("POST /subjects/s", **request)["version"] == 1
    )
    assert call("POST /subjects/s/versions", schema='"long"')["metadata"] == merged
    assert call("POST /subjects/s/versions", metadata=properties(b="new"))["schema"] == '"long"'
    assert [call(f"GET /subjects/s/metadata?key=b&value={value}")["version"] for value in ("own", "new")] == [2, 3]
    assert call("GET /subjects/s/metadata?key=b&value=none") == 40403


def test_a_compatibility_group_compares_only_its_own_versions(call):
    call("PUT /config/s", compatibilityGroup="major")
    call("POST /subjects/s/versions", schema='"int"', metadata=properties(major="1"))
    assert call("POST /subjects/s/versions", schema='"string"', metadata=properties(major="1")) == 409
    assert call("POST /subjects/s/versions", schema='"string"', metadata=properties(major="2")) == {"id": 2}


def test_a_check_gives_the_verdict_of_a_registration_that_inherits_its_group(call):
    call("PUT /config/s", compatibilityGroup="major")
    call("POST /subjects/s/versions", schema='"int"', metadata=properties(major="1"))
    assert call("POST /subjects/s/versions", schema='"string"') == 409
    for path in ("versions", "versions/latest"):
        assert call(f"POST /compatibility/subjects/s/{path}", schema='"string"') == {"is_compatible": False}
        assert call(f"POST /compatibility/subjects/s/{path}", schema="") == 42201


def test_rule_sets_are_kept_and_belong_to_the_id(call):
    rules = {"domainRules": [RULE | {"disabled": False}]}
    assert call("POST /subjects/plain/versions", schema='"int"') == {"id": 1}
    assert call("POST /subjects/s/versions", schema='"int"', ruleSet={"domainRules": [RULE]}) == {"id": 2}
    assert call("GET /schemas/ids/2") == {"ruleSet": rules, "schema": '"int"'}
    assert call("POST /subjects/s/versions", schema='"long"')["ruleSet"] == rules
    assert [entry["id"] for entry in call("GET /schemas?ruleType=CEL")] == [2, 3]
    assert call("POST /subjects/s/versions", schema='"long"', ruleSet={"migrationRules": [RULE]}) == 42210


def test_an_alias_stands_for_its_subject(call):
    call("PUT /config/short", alias="long")
    assert call("POST /subjects/short/versions", schema='"int"') == {"id": 1}
    assert call("GET /subjects") == ["long"]
    assert call("GET /subjects/short/versions/1")["subject"] == "long"
    assert call("POST /compatibility/subjects/short/versions", schema='"string"') == {"is_compatible": False}
    call("DELETE /config/short")
    assert call("GET /subjects/short/versions") == 40401


def test_contexts_have_their_own_ids_configs_and_references(call):
    call("POST /subjects/s/versions", schema='"int"')
    fixed = '{"type":"fixed","name":"F","size":1}'
    assert call("POST /contexts/.x/subjects/s/versions", schema=fixed) == {"id": 1}
    references = [{"name": "F", "subject": "s", "version": 1}]
    assert call("POST /subjects/:.x:user/versions", schema='["F"]', references=references) == {"id": 2}
    assert call("GET /contexts/.x/schemas/ids/1") == {"schema": fixed}
    assert call("GET /contexts/.x/subjects") == [":.x:s", ":.x:user"]
    assert call("GET /contexts") == [".", ".x"]
    call("PUT /config/:.x:", compatibility="NONE")
    assert call("POST /subjects/s/versions", schema='"null"') == 409
    assert call("POST /subjects/:.x:s/versions", schema='"null"') == {"id": 3}
    assert call("DELETE /subjects/:.x:s") == 42206
    assert call("DELETE /subjects/s") == [1]
    assert call("DELETE /contexts/.x") == 42211


def test_an_import_keeps_ids_and_versions(call):
    assert call("POST /subjects/s/versions", schema='"int"', id=9) == 42205
    call("PUT /mode", mode="IMPORT")
    assert call("POST /subjects/s/versions", schema='"int"') == 42205
    for _ in range(2):
        assert call("POST /subjects/s/versions", schema='"int"', id=9, version=3) == {"id": 9}
    assert call("POST /subjects/s/versions", schema='"null"', id=9, version=4) == 42205
    assert call("POST /subjects/s/versions", schema='"null"', id=4, version=3) == 42205
    assert call("POST /subjects/s/versions", schema='"null"', id=4, version=1) == {"id": 4}
    call("PUT /mode", mode="READWRITE")
    assert call("POST /subjects/s/versions", schema='"long"') == {"id": 10}
    assert call("GET /subjects/s/versions") == [1, 3, 4]
    assert call("PUT /mode", mode="IMPORT") == 42205


def test_a_version_that_is_imported_after_a_soft_delete_is_live(call):
    call("PUT /mode", mode="IMPORT")
    call("POST /subjects/s/versions", schema='"int"', id=1, version=5)
    call("DELETE /subjects/s")
    call("POST /subjects/s/versions", schema='"long"', id=2, version=2)
    assert call("GET /subjects/s/versions") == [2]


def test_a_permanently_deleted_subject_begins_again_with_a_live_version(call):
    call("POST /subjects/s/versions", schema='"int"')
    call("DELETE /subjects/s")
    call("DELETE /subjects/s?permanent=true")
    assert call("POST /subjects/s/versions", schema='"int"') == {"id": 2}
    assert call("GET /subjects/s/versions") == [1]


@pytest.mark.long
def test_a_request_ends_at_its_cap_on_processor_time(call, monkeypatch):
    monkeypatch.setattr(app, "_PROCESSOR_TIME_S_MAX", 0.3)
    old = {"type": "object", "patternProperties": {"^(a+)+$": {}}}
    call("POST /subjects/s/versions", schema=json.dumps(old), schemaType="JSON")
    new = old | {"properties": {"a" * 60 + "!": {"type": "string"}}}
    assert call("POST /subjects/s/versions", schema=json.dumps(new), schemaType="JSON") == 42209
    assert call("GET /subjects/s/versions") == [1]


HISTORIES = {
    "fields": ("PROTOBUF", "message A { optional int32 field_NUMBER = NUMBER; }"),
    "options": ("PROTOBUF", 'option java_package = "vNUMBER"; message A { optional int32 a = 1; }'),
    "docs": ("AVRO", '{"type": "record", "name": "A", "doc": "NUMBER", "fields": []}'),
    "titles": ("JSON", '{"title": "NUMBER"}'),
}


@pytest.mark.long
@pytest.mark.parametrize("normalize", [False, True])
@pytest.mark.parametrize("name", HISTORIES)
def test_after_a_start_version_1000_needs_no_more_parsing_than_version_10(name, normalize, monkeypatch):
    (schema_type, text), parse, counts = HISTORIES[name], format.parse, []

    def counted(*arguments, **options):
        counts[-1] += 1
        return parse(*arguments, **options)

    def content(number):
        return Content(schema_type=schema_type, text=text.replace("NUMBER", str(number)))

    monkeypatch.setattr(format, "parse", counted)
    for version in (10, 1000):
        state = State()
        for each in range(1, version):
            state.replay(
                records.schema_record(records.Entry(subject="s", version=each, id=each, content=content(each))), 0
            )
        counts.append(0)
        subject = Subject(state, SchemaCache(), "s", pytest.fail, normalize=normalize)
        assert subject.decide_register(content(version), id=None, version=0, force=False).result.version == version
    assert counts[0] == counts[1]
    # The history is not in the canonical spelling.
    assert subject.look_up(content(980), deleted=False).version == 980


@pytest.fixture
def parsed(monkeypatch):
    """A weak reference to each schema that was parsed."""
    parse, references = format.parse, []

    def noted(*arguments, **options):
        schema = parse(*arguments, **options)
        references.append(weakref.ref(schema))
        return schema

    monkeypatch.setattr(format, "parse", noted)
    return references


def numbered(number):
    return json.dumps({"type": "record", "name": "R", "doc": str(number), "fields": []})


@pytest.mark.long
@pytest.mark.parametrize("name", ["same", "s{}"])
@pytest.mark.parametrize("fate", ["deleted", "never registered"])
def test_the_parsed_schemas_of_absent_subjects_are_forgotten(call, parsed, fate, name):
    for number in range(100):
        subject, text = f"/subjects/{name.format(number)}", numbered(f"{number:1000}")
        if fate == "deleted":
            for _ in range(2):
                assert call(f"POST {subject}/versions", schema=text)["id"] == number + 1
            assert call(f"DELETE {subject}") == call(f"DELETE {subject}?permanent=true") == [1]
        else:
            assert call(f"POST /compatibility{subject}/versions", schema=text)["is_compatible"]
    gc.collect()
    assert sum(each() is not None for each in parsed) < 50 < len(parsed)


def test_a_large_schema_is_not_parsed_again_for_each_new_subject(call, parsed):
    for number in range(10):
        assert call(f"POST /subjects/s{number}/versions", schema=numbered(30_000 * "x"))["id"] == 1
    assert len(parsed) <= 3


@pytest.mark.long
def test_the_parsed_schemas_of_a_subject_stay_while_others_come_and_go(call, parsed):
    call("PUT /config/lasting", compatibility="FULL_TRANSITIVE")
    for number in range(30):
        call("POST /subjects/lasting/versions", schema=numbered(f"{number:1000}"))

    def parses_for_a_check():
        before = len(parsed)
        assert call("POST /compatibility/subjects/lasting/versions", schema=numbered("new"))["is_compatible"]
        return len(parsed) - before

    parses_for_a_check()
    stored = [call(f"GET /schemas/ids/{id}")["schema"] for id in range(1, 31)]
    for text in stored:
        # A refused registration uses the results that the lasting subject needs.
        assert call("POST /subjects/absent/versions", schema=text, version=2) == 42201
    for number in range(30, 230):
        assert call("POST /compatibility/subjects/absent/versions", schema=numbered(f"{number:1000}"))["is_compatible"]
    assert parses_for_a_check() == 0


def test_a_hyphen_in_a_namespace_is_registered_without_validation(call):
    text = json.dumps({"type": "record", "name": "A", "namespace": "my-db.public", "fields": []})
    assert call("POST /subjects/s/versions", schema=text) == 42201
    call("PUT /config/s", validateNewSchemas=False)
    assert call("POST /subjects/s/versions", schema=text) == {"id": 1}


def test_a_null_clears_a_field_of_a_config_and_keeps_the_others(call):
    call("PUT /config/s", compatibility="NONE", normalize=True, compatibilityGroup="major")
    assert call("PUT /config/s", compatibility=None, compatibilityGroup=None) == {}
    assert call("GET /config/s") == {"compatibilityLevel": "BACKWARD", "normalize": True}


def test_the_writer_of_a_version_without_metadata_is_not_refused_for_inherited_metadata(call):
    call("POST /subjects/s/versions", schema='"int"')
    call("POST /subjects/s/versions", schema='"long"', metadata=properties(a="b"))
    for mode in ("READWRITE", "READONLY"):
        call("PUT /mode", mode=mode)
        assert call("POST /subjects/s/versions", schema='"int"') == {"id": 1}


def test_a_registration_does_not_get_a_version_without_the_rules_of_the_config(call):
    for text in ('"int"', '"long"'):
        call("POST /subjects/s/versions", schema=text)
    call("PUT /config/s", overrideRuleSet={"domainRules": [RULE]})
    assert call("POST /subjects/s/versions", schema='"int"') == 409
    call("PUT /mode", mode="READONLY")
    assert call("POST /subjects/s/versions", schema='"int"') == 42205


def test_avro_texts_that_earlier_releases_normalized_keep_their_ids_and_versions():
    field = '{"type":"record","name":"A","fields":[{"name":"a","type":"double","default":%s,"p":%s}]}'
    texts = [field % ("0", '{"b":1,"a":2}'), field % ("0.0", '{"a":2,"b":1}'), field % ("0", '{"a":2,"b":1}')]
    call = MemoryRegistry(
        records.schema_record(
            records.Entry(subject="s", version=id, id=id, content=Content(schema_type="AVRO", text=text))
        )
        for id, text in enumerate(texts, 1)
    )
    for id, text in enumerate(texts, 1):
        for path in ("s", "s/versions", f"new-{id}/versions"):
            assert call(f"POST /subjects/{path}?normalize=true", schema=text.replace(",", ", "))["id"] == id
    assert call("GET /subjects/s/versions") == [1, 2, 3]


@pytest.mark.parametrize("step", [1, -1])
def test_a_respelling_that_earlier_releases_found_precedes_the_newly_normalized_text(call, step):
    field = '{"type":"record","name":"A","fields":[{"name":"a","type":"double","default":%s,%s}]}'
    texts = [field % ("0", '"q":1,"p":2'), field % ("0.0", '"p":2,"q":1')]
    ids = {text: call("POST /subjects/s/versions", schema=text)["id"] for text in texts[::step]}
    for text, path in product(texts, ("s", "s/versions")):
        assert call(f"POST /subjects/{path}?normalize=true", schema=text)["id"] == ids[text]


def test_a_lookup_prefers_inherited_metadata_to_a_newly_normalized_default(call):
    field = '{"type":"record","name":"A","fields":[{"name":"a","type":"double","default":%s}]}'
    call("POST /subjects/s/versions", schema=field % "0.0")
    call("POST /subjects/s/versions", schema=field % "0", metadata=properties(a="b"))
    assert call("POST /subjects/s?normalize=true", schema=field % "0")["version"] == 2


def test_normalization_ignores_the_empty_doc_of_a_record(call):
    call("POST /subjects/s/versions", schema='{"type":"record","name":"A","doc":"","fields":[]}')
    assert call("POST /subjects/s?normalize=true", schema='{"type":"record","name":"A","fields":[]}')["id"] == 1


def test_an_avro_schema_with_its_import_inline_is_found(call):
    inner = {"type": "record", "name": "I", "doc": "two words", "fields": [{"name": "b", "type": "int"}]}
    imported, inline = (
        json.dumps({"type": "record", "name": "O", "fields": [{"name": "a", "type": each}]}) for each in ("I", inner)
    )
    call("POST /subjects/i/versions", schema=json.dumps(inner))
    call("POST /subjects/s/versions", schema=imported, references=[{"name": "I", "subject": "i", "version": 1}])
    assert call("POST /subjects/s/versions", schema=inline) == {"id": 2}


def test_another_spelling_is_found_behind_many_versions_with_its_outline(call):
    texts = [f'syntax = "proto3"; message A {{ A a = {number}; }}' for number in range(1, 13)]
    for text in (*texts, format.parse("PROTOBUF", texts[0]).formatted("serialized")):
        response = call("POST /subjects/s/versions?force=true", schemaType="PROTOBUF", schema=text)
    assert response == {"id": 1}


def test_another_spelling_of_an_old_version_is_no_new_version(call):
    def spelled(number):
        return f'syntax = "proto3"; option java_package = "v{number}"; message A {{ A a = 1; }}'

    for number in range(1, 11):
        assert call("POST /subjects/s/versions", schemaType="PROTOBUF", schema=spelled(number)) == {"id": number}
    descriptors = {each: format.parse("PROTOBUF", spelled(each)).formatted("serialized") for each in (1, 10)}
    assert call("POST /subjects/s/versions", schemaType="PROTOBUF", schema=descriptors[10]) == {"id": 10}
    assert call("POST /subjects/s/versions", schemaType="PROTOBUF", schema=descriptors[1]) == {"id": 1}
