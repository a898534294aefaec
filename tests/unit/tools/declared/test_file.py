"""A file is read as it is written, or refused with its line."""

import json
import re
import sys
from contextlib import suppress
from pathlib import Path

import jsonschema
import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from client import Avro, JsonSchema
from cluster.config.values import ConfigError
from tools import declared
from tools.declared.file import read_declaration
from tools.declared.model import Reference, Topic
from tools.declared.passwords import passwords_for
from tools.declared.planner import plan_cluster
from tools.declared.state import ClusterState
from tools.security.acl_rules import Rules, group_resources, new_entries
from tools.test_support.users import Permissions

SCHEMA = json.loads(Path(declared.__file__).with_name("static").joinpath("blumfeld.schema.json").read_text())
EVERY_KEY = """\
x-durable: &durable {replicas: 3, configs: {retention.ms: -1}}
topics:
  orders: {<<: *durable, partitions: 6}
  notes:
services:
  shop:
    write: orders
    read: [prices-*]
    groups: [shop]
    transactional_ids: [shop-*]
    quotas: {producer_byte_rate: 2Mi}
    password: {variable: SHOP_PASSWORD, mechanisms: [SCRAM-SHA-512]}
    acls:
      - {deny: [read, write], topic: secret, prefix: true, host: 10.0.0.1}
      - {allow: describe, cluster: true}
      - {allow: describe, group: a}
      - {allow: describe, transactional_id: a}
      - {allow: describe, delegation_token: a}
      - {allow: create-tokens, user: "User:a"}
  mail: {password: {file: mail.txt}}
queues:
  jobs: {configs: {share.delivery.count.limit: 10}}
subjects:
  orders-value:
    compatibility: FULL
    schemas: [a.avsc, {file: a.avsc, type: avro, breaking: true, references: {Item: item}}]
  item: {schemas: a.avsc}
"""


def read(directory, text, encoding="utf-8"):
    (directory / "a.avsc").write_bytes(b'"string"\r\n')
    (directory / "f.yaml").write_bytes(text.encode(encoding))
    return read_declaration(directory / "f.yaml")


def test_every_key_is_read(tmp_path):
    found = read(tmp_path, EVERY_KEY)
    assert found.topics == {"orders": Topic(partitions=6, replicas=3, configs={"retention.ms": "-1"}), "notes": Topic()}
    assert (len(found.services["shop"].acls), found.services["shop"].quotas) == (15, {"producer_byte_rate": 2**21})
    assert found.services["mail"].password.source == tmp_path / "mail.txt"
    assert found.queues == {"jobs": {"share.delivery.count.limit": "10"}}
    assert list(found.subjects) == ["item", "orders-value"]
    schema = found.subjects["orders-value"].schemas[1]
    assert (schema.text, schema.references, schema.is_breaking) == ('"string"\n', {"Item": Reference("item", 0)}, True)


@pytest.mark.parametrize(("line_end", "encoding"), [("\r\n", "utf-8"), ("\n", "utf-8-sig"), ("\r\n", "utf-8-sig")])
def test_a_file_from_windows_declares_the_same(tmp_path, line_end, encoding):
    assert read(tmp_path, EVERY_KEY.replace("\n", line_end), encoding) == read(tmp_path, EVERY_KEY)


def test_names_and_values_are_not_converted_by_their_look(tmp_path):
    names = ["on", "010", "null", "1e3", "2027-01-05", "no", "1_000"]
    found = read(tmp_path, "topics:\n" + "".join(f"  {each}: {{configs: {{k: 010}}}}\n" for each in names))
    assert found.topics == dict.fromkeys(names, Topic(configs={"k": "010"}))
    assert read(tmp_path, "queues: {'<<': {configs: {k: v}}}").queues == {"<<": {"k": "v"}}
    acls = read(tmp_path, "services: {off: {read: [on, 010]}}").services["off"].acls
    assert {(each.principal, each.resource_name) for each in acls} == {("User:off", "on"), ("User:off", "010")}


def test_a_grant_gives_the_same_entries_in_the_file_the_fixtures_and_the_command(tmp_path):
    in_file = read(tmp_path, "services: {a: {write: t, read: t, groups: g, transactional_ids: x}}").services["a"].acls
    of_fixture = Permissions(write=["t"], read=["t"], groups=["g"], transactional_ids=["x"]).entries("a")
    resources = group_resources(["t"], ["g"], ["x"], [], [], cluster=False)
    of_command = new_entries(Rules(resources=resources, allowed=["a"], for_producer=True, for_consumer=True))
    assert in_file == set(of_fixture) == set(of_command)


@pytest.mark.parametrize(
    ("text", "line", "words"),
    [
        ("topics:\n  a:\n    partition: 3", 3, "unknown key 'partition'.*partitions"),
        ("topics:\n  a:\n  b:\n  a:", 4, "already in line 2"),
        ("topics: {}\ntopics: {}", 2, "already in line 1"),
        ("topics:\n  a: {partitions: three}", 2, "whole number"),
        ("topics:\n  a: {partitions: 010}", 2, "whole number"),
        ("topics:\n  a: {replicas: 0}", 2, "whole number"),
        ("topics:\n  a:\n    configs:\n      retention.ms:", 4, "is empty"),
        ("topics:\n  a:\n    configs: {cleanup.policy: {a: b}}", 3, "is a mapping"),
        ("topics:\n  a:\n    configs: {cleanup.policy: compact,delete}", 3, "a comma in quotes"),
        ("services:\n  a:\n    read: [*]", 3, "in quotes"),
        ("services:\n  a:\n    read: *", 3, "in quotes"),
        ("services:\n  a:\n    password: *hunter2", 3, "in quotes"),
        ("services:\n  a:\n    password: {hunter2}", 3, "has no value"),
        ("services:\n  a:\n    password: {hunter2: a}", 3, "an unknown key"),
        ("services:\n  a: {password:hunter2}", 2, "a space after each colon"),
        ("services:\n  a:\n    password=hunter2: a", 3, "unknown key 'password'"),
        ("services:\n  a:\n    password: {variable: A, mechanisms: hunter2}", 3, "choose from"),
        ("services:\n  a:\n    groups: billing, audit", 3, "a name with a comma"),
        ("services:\n  a:\n    groups:\n      - billing, audit", 4, "a name with a comma"),
        ("services:\n  a:\n    acls: {deny: read, group: payroll-*}", 3, "prefix: true"),
        ("services:\n  a:\n    acls: {deny: read, group: payroll-*, prefix: true}", 3, "without \\*"),
        ("services:\n  a:\n    acls: {deny: all, transactional_id: 'a, b'}", 3, "its own entry"),
        ("topics:\n  - a", 2, "must be a mapping"),
        ("topics:\n  a b:", 2, "only ASCII letters"),
        ("topics:\n  _schemas:", 2, "internal topic"),
        ("topics:\n  a:\n    configs: {leader.replication.throttled.replicas: '*'}", 3, "state of a tool"),
        ("topics:\n  a:\n    configs: {blumfeld.mirror.source: b}", 3, "state of a tool"),
        ("topics:\n\ta:", 2, "not valid YAML: a tab"),
        ("topics: {}\n---\ntopics: {}", 3, "single document"),
        ("topics: !!python/object:os.system {}", 1, "tags"),
        ("topics: &a {<<: *a}", 1, "into itself"),
        ("topics: " + "[" * 100_000, 1, "nest"),
        ("topics: " + "[" * 21 + "]" * 21, 1, "nested too deeply"),
        ("services:\n  a:\n    password: hunter2", 3, "no password"),
        ("services:\n  a:\n    password: {variable: A, file: b}", 3, "exactly one"),
        ("services:\n  a:\n    read: [b, 'c,d']", 3, "name each topic"),
        ("services:\n  a:\n    read:\n      - ' b'", 4, "not a topic's name"),
        ("services:\n  'a ':", 2, "white space"),
        ("services:\n  a:\n    quotas: {producer_rate: 1}", 3, "no quota"),
        ("services:\n  a:\n    acls:\n      - {allow: [], topic: b}", 4, "no operation"),
        ("services:\n  a:\n    acls:\n      - {allow: write, group: b}", 4, "does not apply"),
        ("services:\n  a:\n    acls:\n      - {allow: read, deny: read, topic: b}", 4, "exactly one"),
        ("subjects:\n  a: {compatibility: BACKWARDS}", 2, "choose from"),
        ("subjects:\n  a:\n    schemas: b.avsc", 3, "cannot be read"),
        ("subjects:\n  a:\n    schemas: a:b.avsc", 3, "cannot be read"),
        ("subjects:\n  a:\n    schemas: no_such.module:Order", 3, "No module named 'no_such'"),
        ("subjects:\n  a:\n    schemas: json:Order", 3, "has no attribute 'Order'"),
        ("subjects:\n  a:\n    schemas: json:JSONDecoder", 3, "must be a pydantic model"),
        ("subjects:\n  a:\n    schemas: {model: Order}", 3, "MODULE:CLASS"),
        ("subjects:\n  a:\n    schemas: {model: 'a:B', type: protobuf}", 3, "avro or json"),
        ("subjects:\n  a:\n    schemas: {model: 'a:B', references: {A: a}}", 3, "remove references"),
        ("subjects:\n  a:\n    schemas: {model: 'a:B', file: a.avsc}", 3, "exactly one"),
        ("subjects:\n  a:\n    schemas: {file: a.avsc, references: {B: b}}", 3, "no such schema"),
        ("subjects:\n  a:\n    schemas: {file: a.avsc, references: {A: a}}", 3, "import each other"),
        ("subjects:\n  b: {schemas: [a.avsc, a.avsc]}\n  a: {schemas: {file: a.avsc, references: {B: b}}}", 3, "b@2"),
        ("subjects:\n  a:\n    schemas: {file: a.avsc, breaking: true}", 2, "its compatibility"),
    ],
    ids=lambda value: str(value)[:40],
)
def test_a_mistake_is_refused_with_its_line(tmp_path, text, line, words):
    with pytest.raises(ConfigError, match=rf"f\.yaml:{line}: .*{words}") as raised:
        read(tmp_path, text)
    assert "hunter2" not in str(raised.value)


@pytest.mark.parametrize(
    ("text", "same"),
    [
        ("topics: {a: {partitions: '3'}}", "topics: {a: {partitions: 3}}"),
        ("topics: {a: {configs: {k: [compact, delete]}}}", "topics: {a: {configs: {k: 'compact,delete'}}}"),
        ("topics: []", "topics: {}"),
        ("---\ntopics: {a: }\n---\n", "topics: {a: }"),
        (
            "services: {a: {acls: {allow: alter, cluster: True}}}",
            "services: {a: {acls: {allow: alter, cluster: true}}}",
        ),
        ("services: {a: {groups: ['b,c']}}", "services: {a: {acls: {allow: read, group: 'b,c', prefix: false}}}"),
    ],
)
def test_an_ordinary_spelling_declares_the_same(tmp_path, text, same):
    assert read(tmp_path, text) == read(tmp_path, same)


@pytest.mark.long
def test_a_model_beside_the_file_declares_the_schema_that_its_serializer_registers(tmp_path):
    (tmp_path / "declared_events.py").write_text("import pydantic\nclass Order(pydantic.BaseModel):\n    cents: int")
    path = sys.path.copy()
    text = "subjects: {a: {schemas: [declared_events:Order, {model: declared_events:Order, type: json}]}}"
    schemas, model = read(tmp_path, text).subjects["a"].schemas, sys.modules.pop("declared_events").Order
    given = [kind("http://registry.invalid", model)._given for kind in (Avro, JsonSchema)]
    assert [(each.schema_type, each.text) for each in schemas] == [(each.schema_type, each.text) for each in given]
    assert sys.path == path


def test_a_skipped_section_imports_no_model(tmp_path):
    (tmp_path / "declared_failure.py").write_text("raise AssertionError")
    (path := tmp_path / "blumfeld.yaml").write_text("subjects: {a: {schemas: declared_failure:Order}}")
    assert read_declaration(path, ["subjects"]).subjects == {}


@pytest.mark.long
def test_a_model_prints_nothing_to_the_output_and_is_not_taken_for_that_of_another_directory(tmp_path, capsys):
    for directory in (first := tmp_path / "first", second := tmp_path / "second"):
        directory.mkdir()
        (directory / "declared_twice.py").write_text("import pydantic\nprint(1)\nclass A(pydantic.BaseModel): b: int")
    text = "subjects: {a: {schemas: declared_twice:A}}"
    try:
        assert read(first, text) == read(first, text)
        with pytest.raises(ConfigError, match="has the same name"):
            read(second, text)
    finally:
        del sys.modules["declared_twice"]
    assert capsys.readouterr().out == ""


def test_subjects_that_share_a_schema_file_share_its_text(tmp_path):
    first, second = read(tmp_path, "subjects: {a: {schemas: a.avsc}, b: {schemas: a.avsc}}").subjects.values()
    assert first.schemas[0].text is second.schemas[0].text


@pytest.mark.parametrize("source", ["variable: hunter2", "variable: HUNTER2", "variable: HUNTER_2", "file: hunter2"])
def test_a_password_that_a_template_has_put_in_place_of_its_source_is_not_printed(tmp_path, monkeypatch, source):
    monkeypatch.setenv("RENDERED", "HUNTER_2")
    found = read(tmp_path, f"services: {{a: {{password: {{{source}}}}}}}")
    with pytest.raises(ConfigError, match="the password of a is missing") as raised:
        passwords_for(plan_cluster(found, ClusterState()), found)
    assert "hunter" not in str(raised.value).lower()


def test_aliases_cannot_make_a_small_file_huge(tmp_path, monkeypatch):
    monkeypatch.setattr("tools.declared.yaml_nodes._VALUES_MAX", 1000)
    merges = "".join(f"x-{n + 1}: &m{n + 1} {{<<: [*m{n}, *m{n}, *m{n}]}}\n" for n in range(19))
    with pytest.raises(ConfigError, match="more than 1,000 values"):
        read(tmp_path, f"x-0: &m0 {{a: }}\n{merges}topics: *m19")


def test_the_json_schema_has_the_keys_that_the_reader_has(tmp_path):
    """An unknown key is put beside each key of the sample. The reader's message then lists the keys of that place."""

    def mappings(value):
        children = value.values() if isinstance(value, dict) else value if isinstance(value, list) else ()
        return [value] * isinstance(value, dict) + [each for child in children for each in mappings(child)]

    sample, listed = json.loads(json.dumps(yaml.safe_load(EVERY_KEY))), set()
    del sample["x-durable"]
    jsonschema.validate(sample, SCHEMA)
    for mapping in mappings(sample):
        mapping["zzz"] = None
        try:
            read(tmp_path, json.dumps(sample))
        except ConfigError as error:
            assert not jsonschema.Draft7Validator(SCHEMA).is_valid(sample)
            listed.update(frozenset(each.split(", ")) for each in re.findall(r"unknown key.* -> use (.*)", str(error)))
        del mapping["zzz"]
    assert listed == {
        frozenset(each["properties"]) for each in (SCHEMA, *SCHEMA["definitions"].values()) if "properties" in each
    }


@given(
    st.lists(
        st.tuples(st.integers(0, len(EVERY_KEY)), st.integers(0, 9), st.text("{}[]:,-*&<!?'\"\n @\0é1", max_size=3))
    )
)
def test_a_damaged_file_is_read_or_refused(tmp_path_factory, edits):
    text = EVERY_KEY
    for position, length, inserted in edits:
        text = text[:position] + inserted + text[position + length :]
    with suppress(ConfigError):
        assert read(tmp_path_factory.mktemp("file"), text).topics is not None
