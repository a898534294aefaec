"""Each numbering of a Protobuf file's messages is an ordinary version."""

from base64 import b64decode, b64encode
from itertools import permutations, product
from urllib.parse import quote

import pytest
from google.protobuf.descriptor_pb2 import FileDescriptorProto

from client.schemas import format
from client.schemas.records.protobuf_codec import ProtobufCodec
from client.schemas.records.wire import write_path
from cluster.diagnostics.rate_limited_log import WARNINGS_MAX
from cluster.host.clock import SystemClock
from node.registry import registration
from tests.known_faults import KNOWN_FAULT, known_fault
from tests.unit.node.registry.memory import MemoryRegistry
from tests.unit.node.registry.protobuf_calls import BOX, GO_HEADERS, LOOK_UP, REGISTER, as_stored_by_0_11, misread, send
from tests.unit.node.registry.protobuf_files import (
    ENTRY,
    JAVA,
    JAVA_NORMALIZING,
    JAVASCRIPT,
    PYTHON,
    SERIALIZERS,
    SOURCE,
    WRITERS,
    Box,
    BoxWithGroups,
    UsedBox,
)

ORDERS = [each for each in permutations(("Lid", "Base", "tags", "notes")) if each.index("tags") < each.index("notes")]


@pytest.fixture
def call():
    return MemoryRegistry()


def indexes_without_entries(text):
    """Number the messages as Confluent's JavaScript deserializer does."""
    box = FileDescriptorProto.FromString(b64decode(format.parse("PROTOBUF", text).formatted("serialized")))
    return indexes_of_members([each.name for each in box.message_type[0].nested_type if not each.options.map_entry])


def indexes_of_members(names):
    return {name: index for index, name in enumerate(names) if "Entry" not in name}


def register(call, writer, box=BOX):
    status, response = call.request(f"POST /subjects/s/versions{writer.query}", box.request(writer), writer.headers)
    assert status == 200, response
    return response["id"]


@pytest.mark.long
@pytest.mark.parametrize("kind", [Box, UsedBox])
@pytest.mark.parametrize("members", ORDERS, ids="-".join)
def test_every_reader_reads_every_registering_serializer_right_under_a_listed_id(kind, members, caplog):
    box = kind(members)
    for first in (*WRITERS[::2], JAVA_NORMALIZING, JAVASCRIPT[0]):
        call = MemoryRegistry()
        register(call, first, box)
        for writer in SERIALIZERS + JAVASCRIPT:
            id = register(call, writer, box)
            text, log = call(f"GET /schemas/ids/{id}")["schema"], list(call.store.log)
            assert box.misread(writer, text) == []
            assert indexes_without_entries(text) == box.indexes(writer)
            assert id in [each["id"] for each in call("GET /schemas")]
            assert (register(call, writer, box), misread(call, writer, LOOK_UP, box)) == (id, [])
            assert call.store.log == log, "a second registration and a lookup store nothing"
        assert call("GET /subjects?deleted=true") == ["s"]
    assert not caplog.text


def test_a_nested_message_that_is_the_type_of_a_field_is_read_right_by_default(call):
    send(call, SOURCE, box=UsedBox())
    assert not any(misread(call, writer, REGISTER, UsedBox()) for writer in (PYTHON, JAVA, JAVASCRIPT[0]))


@pytest.mark.parametrize("kind", [Box, UsedBox])
def test_the_writer_of_an_earlier_version_is_not_refused_for_its_indexes_and_the_newest_file_stays_so(call, kind):
    send(call, SOURCE, box=kind())
    newest = send(call, SOURCE, box=kind((*BOX.members, "Added")))["id"]
    id = register(call, PYTHON, kind())
    assert not misread(call, PYTHON, REGISTER, kind())
    assert [each["id"] for each in call("GET /schemas")] == [1, newest, id, newest]
    assert send(call, SOURCE, box=kind((*BOX.members, "Added")))["id"] == newest
    assert call("GET /subjects/s/versions") == [1, 2, 3, 4]


def look_up(call, writer, box=BOX, subject="s", **fields):
    return call.request(f"POST /subjects/{subject}{writer.query}", box.request(writer) | fields, writer.headers)[1]


@pytest.mark.parametrize(
    ("first", "box"),
    [
        *product((SOURCE, *SERIALIZERS), [BOX]),
        *product((SOURCE, PYTHON), map(BoxWithGroups, permutations(("Base", "tags", "Lid")))),
    ],
    ids=str,
)
def test_javascripts_default_lookup_gets_a_listed_id_with_its_indexes_whoever_has_registered_the_file(call, first, box):
    id = register(call, first, box)
    found = look_up(call, JAVASCRIPT[first.normalize], box)
    assert found.get("id") in [each["id"] for each in call("GET /schemas")], found
    assert not box.misread(JAVASCRIPT[0], call(f"GET /schemas/ids/{found['id']}")["schema"])
    assert (call("GET /subjects/s/versions/latest")["id"], call("GET /subjects?deleted=true")) == (id, ["s"])
    log = list(call.store.log)
    assert (register(call, first, box), look_up(call, first, box)["id"], call.store.log) == (id, id, log)


def test_javascript_finds_a_file_that_imports_the_version_with_pythons_indexes(call):
    def importing(writer):
        reference = {"name": "box.proto", "subject": "s", "version": look_up(call, writer)["version"]}
        text = 'syntax = "proto3"; import "box.proto"; message Crate { t.Box box = 1; }'
        return {"schemaType": "PROTOBUF", "schema": text, "references": [reference]}

    register(call, PYTHON)
    id = call("POST /subjects/crate/versions", **importing(PYTHON))["id"]
    request = importing(JAVASCRIPT[0])
    assert look_up(call, JAVASCRIPT[0], subject="crate", **request).get("id") == id
    register(call, SOURCE, Box((*BOX.members, "Added")))
    request["references"][0]["version"] = 3
    assert look_up(call, JAVASCRIPT[0], subject="crate", **request)["error_code"] == 40403


def test_the_version_for_javascript_is_added_once(call):
    assert [register(call, writer) for writer in (PYTHON, JAVA, PYTHON)] == [1, 1, 1]
    assert call("GET /subjects/s/versions") == [1, 2]


@pytest.mark.parametrize("headers", [[], *([each] for each in GO_HEADERS)], ids=str)
def test_a_text_that_is_registered_after_python_becomes_the_latest_version_and_suits_protoc(call, headers):
    register(call, PYTHON)
    id = call.request("POST /subjects/s/versions", BOX.request(SOURCE), headers)[1]["id"]
    assert call("GET /subjects/s/versions/latest")["id"] == look_up(call, JAVASCRIPT[0])["id"] == id
    assert "map_entry" not in call(f"GET /schemas/ids/{id}")["schema"]


@pytest.mark.parametrize("level", ["BACKWARD", "FULL_TRANSITIVE"])
def test_a_file_evolves_with_both_numberings_and_a_refused_one_stores_neither(call, level):
    call("PUT /config/s", compatibility=level)
    boxes = [Box((*BOX.members, *added)) for added in ([], ["notes"])]
    assert [register(call, PYTHON, box) for box in boxes] == [1, 3]
    assert send(call, PYTHON, box=Box(("tags", "Lid"))) == 409
    assert [each["id"] for each in call("GET /schemas")] == [2, 1, 4, 3]
    assert [look_up(call, JAVASCRIPT[0], box)["id"] for box in boxes] == [2, 4]


def test_a_deleted_version_for_javascript_returns_only_with_the_file(call):
    register(call, PYTHON)
    call("DELETE /subjects/s/versions/1")
    assert (register(call, PYTHON), call("GET /subjects/s/versions")) == (1, [2])
    call("DELETE /subjects/s")
    assert (register(call, PYTHON), [each["id"] for each in call("GET /schemas")]) == (1, [2, 1])


@pytest.mark.parametrize(
    ("first", "box"),
    [(PYTHON, BOX), *product([SOURCE], map(BoxWithGroups, permutations(("Base", "tags", "Lid"))))],
    ids=str,
)
@pytest.mark.parametrize("way", ["import", "register"])
def test_a_copy_of_all_versions_has_the_same_versions(call, way, first, box):
    register(call, first, box)
    copy, versions = MemoryRegistry(), call("GET /schemas")
    copy("PUT /mode", mode="IMPORT" if way == "import" else "READWRITE")
    for each in 2 * versions:
        place = {"id": each["id"], "version": each["version"]} if way == "import" else {}
        copy("POST /subjects/s/versions", schemaType="PROTOBUF", schema=each["schema"], **place)
    assert [each["schema"] for each in copy("GET /schemas")] == [each["schema"] for each in versions]


@pytest.mark.parametrize(
    ("box", "mode", "fields"),
    [(UsedBox(), "READWRITE", {}), (BOX, "READWRITE", {"version": 1}), (BOX, "IMPORT", {"id": 1})],
    ids=["types of fields", "a given version", "an import"],
)
def test_no_version_is_added_for_javascript(call, box, mode, fields):
    call("PUT /mode", mode=mode)
    assert (send(call, PYTHON, box=box, **fields)["id"], call("GET /subjects/s/versions")) == (1, [1])


def test_a_file_that_fits_into_a_batch_only_once_is_not_refused(call, monkeypatch):
    monkeypatch.setattr(registration, "_BATCH_BYTES_MAX", 500)
    assert (register(call, PYTHON), call("GET /subjects/s/versions")) == (1, [1])


def test_a_go_writer_keeps_the_id_of_the_text_that_was_registered_first(call):
    ids = [register(call, writer) for writer in (SOURCE, PYTHON)]
    assert {call.request("POST /subjects/s", BOX.request(SOURCE), [each])[1]["id"] for each in GO_HEADERS} == {ids[0]}


def test_a_lookup_with_other_indexes_is_refused_if_a_nested_message_is_probably_the_type_of_records(call):
    send(call, SOURCE)
    assert send(call, PYTHON, LOOK_UP) == 40403
    id = register(call, PYTHON)
    assert [send(call, PYTHON, LOOK_UP)[each] for each in ("id", "version")] == [id, 2]


def test_a_lookup_with_other_indexes_only_warns_if_all_nested_messages_are_types_of_fields(call, caplog, monkeypatch):
    monkeypatch.setattr(SystemClock, "now_ms", lambda _: 0)
    send(call, SOURCE, box=UsedBox())
    for _ in range(WARNINGS_MAX + 1):
        assert send(call, PYTHON, LOOK_UP, UsedBox())["id"] == 1
    assert caplog.text.count("will be misread") == WARNINGS_MAX


@known_fault
def test_a_serializer_that_only_looks_up_a_nested_type_of_a_field_is_read_right(call):
    send(call, SOURCE, box=UsedBox())
    assert not misread(call, PYTHON, box=UsedBox()), KNOWN_FAULT


def test_a_javascript_writer_gets_its_own_version_beside_the_one_that_0_11_stored_for_its_descriptor():
    call = as_stored_by_0_11(PYTHON)
    assert not misread(call, JAVASCRIPT[0], REGISTER)
    assert (call("GET /subjects/s/versions"), send(call, PYTHON, LOOK_UP)["id"]) == ([1, 2], 1)


@pytest.mark.parametrize("own", ["message {} {{ int32 a = 1; }}", "enum {} {{ A = 0; }}", "int32 {} = 2;"])
def test_a_placeholder_does_not_take_a_name_of_the_file(call, own):
    entry = f"repeated TagsEntry tags = 1; {ENTRY.format('Tags')}"
    body = f"{entry} message Lid {{}} {own.format('MapEntryPlaceholder0')}"
    call("POST /subjects/s/versions", schemaType="PROTOBUF", schema=f'syntax = "proto3"; message Box {{ {body} }}')
    assert ProtobufCodec(call("GET /schemas/ids/1")["schema"], {}, None).message_name(write_path((0, 1))) == "Box.Lid"


def test_franz_go_with_another_user_agent_finds_the_id_that_it_has_registered(call):
    send(call, SOURCE)
    read = call(f"GET /schemas/ids/{register(call, PYTHON)}")["schema"]
    id = call("POST /subjects/s/versions", schemaType="PROTOBUF", schema=read)["id"]
    [place] = call(f"GET /schemas/ids/{id}/versions?subject=s")
    assert call(f"GET /subjects/{quote(place['subject'])}/versions/{place['version']}")["id"] == id


def test_the_subjects_own_normalize_does_not_change_the_indexes_that_java_writes(call):
    call("PUT /config/s", normalize=True)
    assert not misread(call, JAVA, REGISTER)


@pytest.mark.parametrize("writer", WRITERS, ids=str)
def test_a_file_without_a_map_before_a_message_takes_one_id(call, writer):
    assert send(call, writer, box=Box(("Lid", "Base", "tags"))) == {"id": 1}
    assert len(call.store.log) == 1


@pytest.mark.parametrize("first", [PYTHON, JAVA], ids=str)
def test_a_go_writer_keeps_the_id_of_a_version_that_counts_map_entries(call, first):
    id = send(call, first)["id"]
    for header in GO_HEADERS:
        assert call.request("POST /subjects/s", BOX.request(SOURCE), [header])[1]["id"] == id


def create_schema_as_franz_go(call, subject, text):
    """franz-go's `CreateSchema` returns the version that it finds for the registered id, with that version's id."""

    def request(line, **body):
        status, response = call.request(line, body, GO_HEADERS[2:])
        assert status == 200
        return response

    id = request(f"POST /subjects/{subject}/versions", schemaType="PROTOBUF", schema=text)["id"]
    places = request(f"GET /schemas/ids/{id}/versions?subject={subject}")
    usages = [request(f"GET /subjects/{quote(each['subject'])}/versions/{each['version']}") for each in places]
    [usage] = [each for each in usages if each["subject"] == subject]
    assert usage["id"] == id
    return usage


@pytest.mark.parametrize("subject", ["s", "out", ":.x:out"])
@pytest.mark.parametrize("writer", [PYTHON, JAVASCRIPT[0]], ids=str)
@pytest.mark.parametrize("first", [SOURCE, PYTHON], ids=str)
def test_franz_go_writes_a_nested_message_with_the_schema_that_it_has_read(call, first, writer, subject):
    for each in ("s", subject):
        send(call, first, subject=each)
    id = call.request("POST /subjects/s/versions", BOX.request(writer), writer.headers)[1]["id"]
    read = call(f"GET /schemas/ids/{id}")["schema"]
    assert not BOX.misread(writer, create_schema_as_franz_go(call, subject, read)["schema"])


@pytest.mark.parametrize("header", [*GO_HEADERS, *PYTHON.headers], ids=lambda header: header[1].decode())
@pytest.mark.parametrize("query", ["", "?normalize=true"])
@pytest.mark.parametrize("subject", ["s", "out"])
@pytest.mark.parametrize(("first", "writer"), list(product((SOURCE, PYTHON), SERIALIZERS)), ids=str)
def test_a_forwarded_record_keeps_its_type(call, first, writer, subject, query, header):
    send(call, first)
    read = call(f"GET /schemas/ids/{send(call, writer)['id']}")["schema"]
    for route in (REGISTER, LOOK_UP):
        body = {"schemaType": "PROTOBUF", "schema": read}
        id = call.request(f"POST /subjects/{subject}{route}{query}", body, [header])[1]["id"]
        assert not BOX.misread(writer, call(f"GET /schemas/ids/{id}")["schema"])


@known_fault
def test_a_record_that_an_unknown_client_normalizes_and_forwards_keeps_its_type(call):
    send(call, PYTHON)
    # By id, the text has placeholders, which keep its indexes.
    read = call("GET /subjects/s/versions/latest")["schema"]
    id = call("POST /subjects/out/versions?normalize=true", schemaType="PROTOBUF", schema=read)["id"]
    assert not BOX.misread(PYTHON, call(f"GET /schemas/ids/{id}")["schema"]), KNOWN_FAULT


def test_a_text_with_other_custom_options_is_another_schema(call):
    plain, with_option = (f'syntax = "proto3"; message A {{ int32 a = 1{each}; }}' for each in ("", " [(unit) = 1]"))
    call("POST /subjects/s/versions", schemaType="PROTOBUF", schema=plain)
    assert call("POST /subjects/s", schemaType="PROTOBUF", schema=with_option) == 40403
    call("PUT /mode", mode="READONLY")
    assert call("POST /subjects/s/versions", schemaType="PROTOBUF", schema=with_option) == 42205
    call("PUT /mode", mode="READWRITE")
    assert call("POST /subjects/s/versions", schemaType="PROTOBUF", schema=with_option) == {"id": 2}
    assert call("POST /subjects/s", schemaType="PROTOBUF", schema=plain)["id"] == 1


def test_a_lookup_prefers_inherited_metadata_to_other_custom_options(call):
    plain, with_option = (f'syntax = "proto3"; message A {{ int32 a = 1{each}; }}' for each in ("", " [(unit) = 1]"))
    call("POST /subjects/s/versions", schemaType="PROTOBUF", schema=plain)
    call("POST /subjects/s/versions", schemaType="PROTOBUF", schema=with_option, metadata={"properties": {"a": "b"}})
    assert call("POST /subjects/s", schemaType="PROTOBUF", schema=with_option)["version"] == 2


@pytest.mark.long
@pytest.mark.parametrize("members", list(permutations(("Lid", "tags", "Base", "Side"))), ids="-".join)
def test_groups_are_read_right_in_any_place(members):
    box = BoxWithGroups(members)
    for first, writer in product((SOURCE, PYTHON), (PYTHON, JAVASCRIPT[0])):
        call = MemoryRegistry()
        send(call, first, box=box)
        assert [misread(call, writer, route, box) for route in (REGISTER, LOOK_UP)] == [[], []]


GROUP_A, GROUP_B = "optional group A = 9 {}", "optional group B = 1 {}"


@pytest.mark.long
@pytest.mark.parametrize(
    ("declarations", "path"),
    [
        (f"message M {{ {GROUP_A} {GROUP_B} }}", (1, 0)),
        (f"message M {{ oneof o {{ group A = 9 {{}} }} {GROUP_B} }}", (1, 0)),
        (f"message M {{ extend Top {{ {GROUP_A} }} {GROUP_B} }}", (1, 0)),
        (f"message M {{ extend Top {{ {GROUP_A} }} message B {{}} }}", (1, 0)),
        (f"extend Top {{ {GROUP_A} }} message B {{}}", (1,)),
    ],
    ids=["sorted by number", "oneof", "extend before group", "extend before message", "extend in the file"],
)
@pytest.mark.parametrize("query", ["", "?normalize=true"])
def test_a_group_keeps_its_index_although_a_text_prints_it_later(declarations, path, query):
    source = f'syntax = "proto2"; message Top {{ extensions 9; }} {declarations}'
    file = FileDescriptorProto.FromString(b64decode(format.parse("PROTOBUF", source).formatted("serialized")))
    # protoc has A before B, as the source does.
    (file.message_type[1].nested_type if len(path) > 1 else file.message_type).sort(
        key=lambda message: ("Top", "A", "B").index(message.name)
    )
    descriptor = b64encode(file.SerializeToString()).decode()
    for first in (source, descriptor):
        call = MemoryRegistry()
        call(f"POST /subjects/s/versions{query}", schemaType="PROTOBUF", schema=first)
        id = call(f"POST /subjects/s/versions{query}", schemaType="PROTOBUF", schema=descriptor)["id"]
        codec = ProtobufCodec(call(f"GET /schemas/ids/{id}")["schema"], {}, None)
        assert codec.message_name(write_path(path)).removeprefix("M.") == "A"
