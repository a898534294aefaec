"""Records with schemas: the serializers against Confluent's, and the commands, with a real registry."""

import json
import os
import re
import subprocess
import sys
from datetime import UTC, datetime
from decimal import Decimal
from pathlib import Path

import httpx
import pytest
from click.testing import CliRunner
from confluent_kafka import serialization
from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass

from blumfeld import Avro, JsonSchema, Protobuf, SchemaRegistry, SchemaRegistryError, SchemaText, SerializationContext
from blumfeld.sync import Producer
from blumfeld.testing import local_cluster
from cli.main import main
from client.schemas.format import parse
from client.schemas.records.as_json import JsonDecoder
from tests.e2e.harness import free_ports
from tests.e2e.manual.pages import section
from tests.unit.node.registry.protobuf_files import JAVA_NORMALIZING, WRITERS, Box

pytestmark = pytest.mark.release


AVRO = json.dumps(
    {
        "type": "record",
        "name": "Order",
        "fields": [
            {"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
            {"name": "price", "type": {"type": "bytes", "logicalType": "decimal", "precision": 6, "scale": 2}},
            {"name": "note", "type": ["null", "string"], "default": None},
        ],
    }
)
ORDER = {"at": datetime(2026, 3, 1, tzinfo=UTC), "price": Decimal("9.90"), "note": "é"}
JSON_SCHEMA = json.dumps({"title": "Order", "type": "object", "properties": {"id": {"type": "integer"}}})
MONEY = 'syntax = "proto3"; package shop; message Money { int32 cents = 1; }'
PROTO = """syntax = "proto3"; package shop; import "shop/money.proto"; import "google/protobuf/timestamp.proto";
message Ping {}
message Order { map<string, int32> tags = 1; message Line { Money price = 1; google.protobuf.Timestamp sent_at = 2; } }
"""
FILE = parse("PROTOBUF", PROTO, {"shop/money.proto": MONEY}).file_descriptor()
Line = GetMessageClass(FILE.message_types_by_name["Order"].nested_types_by_name["Line"])
LINE = Line(price={"cents": 5}, sent_at={"seconds": 60})

FORMATS = {
    "avro": (
        ORDER,
        '{"at":"2026-03-01T00:00:00+00:00","price":"9.90","note":"é"}',
        lambda url: Avro(url, AVRO),
        lambda client, conf: (AvroSerializer(client, AVRO, conf=conf), AvroDeserializer(client)),
    ),
    "json": (
        {"id": 7},
        '{"id":7}',
        lambda url: JsonSchema(url, JSON_SCHEMA),
        lambda client, conf: (JSONSerializer(JSON_SCHEMA, client, conf=conf), JSONDeserializer(None, None, client)),
    ),
    "protobuf": (
        LINE,
        '{"price":{"cents":5},"sent_at":"1970-01-01T00:01:00Z"}',
        lambda url: Protobuf(url, Line),
        lambda client, conf: (ProtobufSerializer(Line, client, conf), ProtobufDeserializer(Line, None, client)),
    ),
}


@pytest.fixture(scope="module")
def cluster():
    with local_cluster(nodes=1) as running:
        yield running


@pytest.fixture
def run(cluster, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def invoke(line, input=None, code=0):
        target = ["-b", cluster.bootstrap_servers]
        target += [] if line.startswith("topic") else ["--registry", cluster.schema_registry_url]
        result = CliRunner().invoke(main, [*line.split(), *target], input, catch_exceptions=False)
        assert result.exit_code == code, result.output
        return result

    return invoke


@pytest.mark.parametrize("in_header", [False, True])
@pytest.mark.parametrize("name", FORMATS)
def test_confluents_serializers_and_ours_read_each_other(cluster, name, in_header):
    value, text, make_ours, make_theirs = FORMATS[name]
    url, topic = cluster.schema_registry_url, f"{name}-{in_header}"
    conf = {"schema.id.serializer": header_schema_id_serializer} if in_header else None
    ours, (serialize, deserialize) = make_ours(url), make_theirs(SchemaRegistryClient({"url": url}), conf)

    written = ours.serialize(value, SerializationContext(topic, "value", ()))
    assert deserialize(written, serialization.SerializationContext(topic, "value")) == value

    headers = []
    data = serialize(value, serialization.SerializationContext(topic, "value", headers))
    assert bool(headers) == in_header
    assert ours.deserialize(data, SerializationContext(topic, "value", tuple(headers))) == value
    decoded = JsonDecoder(SchemaRegistry(url), "value").decode(data, tuple(headers))
    assert json.loads(decoded.text) == json.loads(text)
    assert SchemaRegistry(url).versions(f"{topic}-value") == [1]


@pytest.mark.parametrize("registers", [False, True])
@pytest.mark.parametrize("normalizes", [False, True])
def test_confluents_serializer_is_read_right_whoever_has_registered_its_file(cluster, normalizes, registers):
    url, box = cluster.schema_registry_url, Box(package=f"p_{normalizes}_{registers}")
    file = DescriptorPool().AddSerializedFile(box.descriptor().SerializeToString())
    lid = GetMessageClass(file.message_types_by_name["Box"].nested_types_by_name["Lid"])
    conf = {"auto.register.schemas": registers, "normalize.schemas": normalizes}
    for number, first in enumerate(WRITERS):
        topic = f"{box.package}-{number}"
        httpx.post(
            f"{url}/subjects/{topic}-value/versions{first.query}", json=box.request(first), trust_env=False
        ).raise_for_status()
        serialize = ProtobufSerializer(lid, SchemaRegistryClient({"url": url}), conf)
        context = serialization.SerializationContext(topic, "value")
        if not registers and (first.spelling == "source" or first == JAVA_NORMALIZING):
            with pytest.raises(Exception, match="let this client register it once"):
                serialize(lid(lid="red"), context)
            registering = conf | {"auto.register.schemas": True}
            ProtobufSerializer(lid, SchemaRegistryClient({"url": url}), registering)(lid(), context)
        data = serialize(lid(lid="red"), context)
        decoded = JsonDecoder(SchemaRegistry(url), "value").decode(data, (), topic)
        assert (decoded.text, decoded.subject) == ('{"lid":"red"}', f"{topic}-value"), first


def test_a_check_does_not_take_other_custom_options_for_the_same_schema(run):
    Path("a.proto").write_text('syntax = "proto3"; message A { int32 a = 1; }')
    run("schema register options a.proto")
    assert "already has this schema" in run("schema check options a.proto").stdout
    Path("a.proto").write_text('syntax = "proto3"; message A { int32 a = 1 [(unit) = 1]; }')
    assert "is compatible" in run("schema check options a.proto").stdout


def test_without_registering_an_unknown_schema_is_refused(cluster):
    with pytest.raises(SchemaRegistryError) as caught:
        Avro(cluster.schema_registry_url, AVRO, register=False).serialize(ORDER, SerializationContext("new", "key", ()))
    assert caught.value.error_code == 40401


def test_lines_of_json_are_encoded_and_decoded_with_references(run):
    Path("money.proto").write_text(MONEY)
    Path("order.proto").write_text(PROTO)
    Path("key.avsc").write_text('"long"')
    run("topic create lines -p 1")
    run("schema register money money.proto")
    run("schema register lines-value order.proto --reference shop/money.proto=money")
    run("schema register lines-key key.avsc")
    line = f"7|{FORMATS['protobuf'][1]}\n"
    failed = run("produce lines -k | --encode-key --message Order.Line", line + '8|{"cost": 1}\n', code=1)
    assert "the value in line 2 cannot be encoded" in failed.stderr
    run("produce lines", b"plain\n\0\0\0\7\7unknown\n")

    decoded = run(r"consume lines --from beginning -e -f %k|%s\n")
    assert decoded.stdout == f"{line}|plain\n|\0\0\0\7\7unknown\n"
    assert "lines/0 at offset 2: schema 1799" in decoded.stderr
    assert run("consume lines --from beginning -n 1 --raw").stdout_bytes.startswith(b"\0\0\0\0")


def test_filters_see_decoded_keys_and_values_while_a_pipe_gets_the_stored_bytes(cluster, run):
    Path("key.avsc").write_text('"string"')
    Path("value.avsc").write_text(avro_record("A", cents="int"))
    run("topic create piped -p 1")
    for field in ("key", "value"):
        run(f"schema register piped-{field} {field}.avsc")
    run("produce piped -k | --encode-key --encode", '"order-19"|{"cents": 7}\n"order-190"|{"cents": 8}\n')
    stored = run("consume piped --until 1 --raw").stdout_bytes
    runner = CliRunner(env={"SCHEMA_REGISTRY_URL": cluster.schema_registry_url})
    for wanted in ("--exact-key order-19", "--where @.value.cents==7"):
        line = f"consume piped --until end {wanted} -b {cluster.bootstrap_servers}"
        assert runner.invoke(main, line.split()).stdout_bytes == stored


def test_with_decode_a_group_commits_nothing_while_the_registry_is_unreachable(cluster, run):
    Path("long.avsc").write_text('"long"')
    run("topic create outage -p 1")
    run("schema register outage-value long.avsc")
    run("produce outage --encode", "7\n")
    line = "consume outage -g outage --from beginning -e --decode"
    nowhere = ["-b", cluster.bootstrap_servers, "--registry", f"http://127.0.0.1:{free_ports(1)}"]
    failed = CliRunner().invoke(main, [*line.split(), *nowhere], catch_exceptions=False)
    assert (failed.exit_code, failed.stdout, "records cannot be decoded" in failed.stderr) == (1, "", True)
    assert run(line).stdout == "7\n"


def test_a_subject_is_checked_compared_and_deleted(run):
    def write(*fields):
        Path("a.avsc").write_text(json.dumps({"type": "record", "name": "A", "fields": fields}))

    write()
    assert "no versions yet" in run("schema check a/b a.avsc").stdout
    assert "version 1" in run("schema register a/b a.avsc").stdout
    write({"name": "price", "type": "int"})
    for command in ("check", "register"):
        assert re.search(r"price.* -> ", run(f"schema {command} a/b a.avsc", code=12).stderr)
    run("schema check other - --type avro", "{", code=12)
    write({"name": "price", "type": "int", "default": 0})
    assert "BACKWARD" in run("schema check a/b a.avsc").stdout
    run("schema register a/b a.avsc")
    assert "already has this schema, as version 2" in run("schema check a/b a.avsc").stdout
    assert '+      "name": "price",' in run("schema diff a/b").stdout
    assert re.search(r"a/b +2 +\d+ +AVRO", run("schema list").stdout)
    assert json.loads(run("schema show a/b --version 1").stdout)["fields"] == []

    assert run("schema delete a/b --version 1").stdout == "deleted version 1 of a/b\n"
    run("schema delete a/b --permanent", code=2)
    run("schema delete a/b")
    assert "permanently" in run("schema delete a/b --permanent --yes").stdout
    run("schema show a/b", code=3)


def avro_record(name, **fields):
    return json.dumps({"type": "record", "name": name, "fields": [{"name": n, "type": t} for n, t in fields.items()]})


#: In each format, an order imports a price, which imports an amount.
TREES = {
    "avro": {
        "order.avsc": avro_record("t.Order", price="Price"),
        "parts/a.avsc": avro_record("t.Price", net="Amount"),
        "parts/b.avsc": avro_record("t.Amount", cents="int"),
    },
    "protobuf": {
        "order.proto": 'import "parts/a.proto"; import "google/type/date.proto";'
        "message Order { optional Price price = 1; }",
        "parts/a.proto": 'import "parts/b.proto"; message Price { optional Amount net = 1; }',
        "parts/b.proto": "message Amount { optional int32 cents = 1; }",
    },
    "json": {
        "order.json": '{"properties": {"price": {"$ref": "parts/a.json"}}}',
        "parts/a.json": '{"properties": {"net": {"$ref": "b.json#/definitions/amount"}}}',
        "parts/b.json": '{"definitions": {"amount": {"properties": {"cents": {"type": "integer"}}}}}',
    },
}


@pytest.mark.parametrize("context", [":.trees:", ""])
@pytest.mark.parametrize("name", TREES)
def test_one_command_registers_a_file_with_its_imports(run, name, context):
    topic, (root, middle, leaf) = f"tree-{name}-{len(context)}", TREES[name]
    subject, line = f"{context}{topic}-value", '{"price":{"net":{"cents":5}}}\n'
    Path("parts").mkdir()
    for path in (root, middle):
        Path(path).write_text(TREES[name][path])
    assert re.search("add a reference.* -I ", run(f"schema register {subject} {root}", code=2).stderr)
    assert "in no directory" in run(f"schema register {subject} {root} -I .", code=2).stderr
    Path(leaf).write_text(TREES[name][leaf])
    assert "register that file first" in run(f"schema check {subject} {root} -I .", code=3).stderr
    for _ in range(2):
        assert run(f"schema register {subject} {root} -I .").stdout.count("as version 1") == 3
    assert "already has" in run(f"schema check {subject} {root} -I .").stdout

    run(f"topic create {topic} -p 1")
    failed = run(f"produce {topic} --subject {subject}", line + line.replace("5", "0.5"), code=1)
    assert "$.price.net.cents" in failed.stderr
    assert run(f"consume {topic} --from beginning -e").stdout == line


def test_a_record_of_a_context_is_read_with_its_own_schema(cluster, run):
    run("schema register users-value - --type avro", avro_record("User", surname="string"))
    run("schema register :.dev:shops-value - --type avro", avro_record("Shop", city="string"))
    for topic in ("shops", "elsewhere"):
        run(f"topic create {topic} -p 1")
        produced = run(f"produce {topic} --subject :.dev:shops-value", '{"city":"Bonn"}\n')
        assert ("URL/contexts/.dev" in produced.stderr) == (topic == "elsewhere")
    line = json.loads(run("consume shops --from beginning -e --json").stdout)
    assert line["value"] == '{"city":"Bonn"}'
    assert line["value_schema"] == {"id": 1, "type": "AVRO", "subject": ":.dev:shops-value", "version": 1}
    for path, topic in (("", "shops"), ("/contexts/.dev", "elsewhere")):
        reader, context = Avro(cluster.schema_registry_url + path), SerializationContext(topic, "value", ())
        assert reader.deserialize(b"\0\0\0\0\1\x08Bonn", context) == {"city": "Bonn"}


def test_a_long_is_not_taken_for_the_id_of_another_topics_schema(cluster, run):
    schema_id = SchemaRegistry(cluster.schema_registry_url).register("others-key", SchemaText("AVRO", '"long"'))
    number = schema_id << 24 | 0x808001
    run("topic create longs -p 1")
    with Producer(bootstrap_servers=cluster.bootstrap_servers) as producer:
        producer.send("longs", b"a", key=number.to_bytes(8))
    line = "consume longs --from beginning -e -f %k|%s"
    assert run(line).stdout_bytes == number.to_bytes(8) + b"|a"
    assert run(f"{line} --key-as long --value-as hex").stdout == f"{number}|61"
    forced = run(f"{line} --key-as schema --value-as long")
    assert (forced.stdout, "a long has 8 bytes, not 1" in forced.stderr) == ("8192|a", True)


def test_a_protobuf_class_does_not_read_another_message_of_its_file(cluster):
    url, context = cluster.schema_registry_url, SerializationContext("mixed", "value", ())
    data = Protobuf(url, Line).serialize(LINE, context)
    assert JsonDecoder(SchemaRegistry(url), "value").decode(data, ()).message == "shop.Order.Line"
    with pytest.raises(ValueError, match=r"is a shop\.Order\.Line, not a shop\.Ping"):
        Protobuf(url, GetMessageClass(FILE.message_types_by_name["Ping"])).deserialize(data, context)


def test_a_level_is_set_for_one_subject(run):
    run("schema register levels - --type avro", '"int"')
    run("schema level --set NONE", code=2)
    assert "was BACKWARD, and is now NONE" in run("schema level levels --set none").stdout
    assert [run(f"schema level {each}").stdout for each in ("levels", "--default")] == ["NONE\n", "BACKWARD\n"]
    run("schema register levels - --type avro", '"string"')


def test_refusals_name_the_missing_option(run):
    Path("a.json").write_text(AVRO)
    assert "--type avro" in run("schema register misnamed a.json", code=2).stderr
    assert re.search("could not be decoded.*--yes", run("topic delete other _schemas", code=2).stderr)


def test_the_examples_of_the_manual_print_what_their_comments_say(tmp_path):
    page = section("schemas.md", "Records with schemas")
    shell, program = re.findall(r"```\w+\n(.*?)```", page, re.DOTALL)
    (tmp_path / "example.py").write_text(program)
    command = [sys.executable, "-m", "blumfeld", "run", "-n", "1", "--", "sh", "-ec", shell + "python example.py"]
    variables = os.environ | {"PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"}
    result = subprocess.run(command, capture_output=True, text=True, cwd=tmp_path, env=variables, timeout=90)
    assert result.stdout.splitlines() == re.findall(r"  # (.*)", shell + program), result.stderr
