"""What programs may assume about a Protobuf file whose nested messages are all types of its fields."""

from itertools import permutations, product

import pytest

from tests.unit.node.registry.memory import MemoryRegistry
from tests.unit.node.registry.protobuf_files import JAVASCRIPT, SERIALIZERS, WRITERS, UsedBox

pytestmark = pytest.mark.long

#: The places in a file that a pipeline may edit, each with its variants.
EDITS = {
    "file_option": ("", 'option (owner) = "shop";', 'option java_package = "shop";'),
    "field_option": ("", "[(personal) = false]", "[(personal) = true]", "[deprecated = true]"),
    "members": ("map<string, string> tags = 2; message Line {}", "message Line {} map<string, string> tags = 2;"),
}
FILE = """syntax = "proto3"; package shop; import "google/protobuf/descriptor.proto"; {file_option}
message Order {{ string mail = 1 {field_option}; {members} Line line = 3; }}
extend google.protobuf.FieldOptions {{ bool personal = 50001; }}
extend google.protobuf.FileOptions {{ string owner = 50001; }}
"""


@pytest.mark.parametrize("members", list(permutations(("Lid", "tags", "Base"))), ids="-".join)
def test_every_id_that_a_writer_gets_is_listed(members):
    box = UsedBox(members)
    for first in WRITERS + JAVASCRIPT:
        call = MemoryRegistry()
        call.request(f"POST /subjects/s/versions{first.query}", box.request(first), first.headers)
        for route, writer in product(("", "/versions"), SERIALIZERS + JAVASCRIPT):
            _, response = call.request(f"POST /subjects/s{route}{writer.query}", box.request(writer), writer.headers)
            assert response["id"] in {each["id"] for each in call("GET /schemas")}, f"{writer} after {first}"
            assert members[-1] != "tags" or not box.misread(
                writer, call(f"GET /schemas/ids/{response['id']}")["schema"]
            )


@pytest.mark.parametrize("query", ["", "?normalize=true"])
def test_the_lookup_of_a_text_finds_a_version_only_if_registering_would_add_none(query):
    texts = [FILE.format_map(dict(zip(EDITS, each, strict=True))) for each in product(*EDITS.values())]
    for first in texts[::3]:
        stored = MemoryRegistry()
        stored(f"POST /subjects/s/versions{query}", schemaType="PROTOBUF", schema=first)
        for edited in texts:
            call = MemoryRegistry(stored.store.log)
            is_found = call(f"POST /subjects/s{query}", schemaType="PROTOBUF", schema=edited) != 40403
            assert "id" in call(f"POST /subjects/s/versions{query}", schemaType="PROTOBUF", schema=edited)
            assert is_found == (call("GET /subjects/s/versions") == [1]), f"{edited}after\n{first}"
