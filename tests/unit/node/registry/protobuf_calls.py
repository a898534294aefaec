"""The requests of Protobuf serializers to a registry in memory."""

from client.schemas import format
from tests.unit.node.registry.memory import MemoryRegistry
from tests.unit.node.registry.protobuf_files import (
    SOURCE,
    Box,
)

BOX = Box()
REGISTER, LOOK_UP = "/versions", ""
GO_HEADERS = [
    (b"confluent-client-version", b"go/v2.16.1"),
    (b"user-agent", b"Go-http-client/1.1"),
    (b"user-agent", b"franz-go"),
]


def send(call, writer, route=REGISTER, box=BOX, subject="s", **fields):
    return call(f"POST /subjects/{subject}{route}{writer.query}", **box.request(writer), **fields)


def misread(call, writer, route=LOOK_UP, box=BOX):
    id = call.request(f"POST /subjects/s{route}{writer.query}", box.request(writer), writer.headers)[1]["id"]
    return box.misread(writer, call(f"GET /schemas/ids/{id}")["schema"])


def as_stored_by_0_11(writer=SOURCE):
    """Return a registry whose subject has one version and no companion."""
    call, schema = MemoryRegistry(), format.parse("PROTOBUF", BOX.request(writer)["schema"])
    call("PUT /mode", mode="IMPORT")
    text = schema.normalized() if writer.normalize else schema.text
    call("POST /subjects/s/versions", schemaType="PROTOBUF", schema=text, id=1)
    call("PUT /mode", mode="READWRITE")
    return call
