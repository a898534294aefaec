"""Requests whose outcomes on Confluent's registry are recorded in `confluent_outcomes.json`.

To record them again, start that registry on an empty topic, with `mode.mutability=true`, and run

    python -m tests.unit.node.registry.confluent_scenarios REGISTRY_URL BOOTSTRAP_SERVERS

An outcome has the status, and the error code or the version and the id. Ids are letters, in the order in which a
scenario has seen them. The file also has the records that Confluent's registry wrote for the first registrations.
"""

import base64
import json
import sys
from functools import partial
from itertools import product
from pathlib import Path
from typing import NamedTuple
from uuid import UUID

import httpx
from google.protobuf.descriptor_pb2 import FileDescriptorProto

from blumfeld import TopicPartition
from blumfeld.sync import Consumer
from client.schemas import format
from tests.unit.node.registry.protobuf_files import SERIALIZERS, WRITERS, Box, Writer

OUTCOMES_FILE = Path(__file__).with_name("confluent_outcomes.json")
HEADERS = {"confluent-accept-unknown-properties": "true"}
MODES = ("READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT")


def avro(*fields, **others):
    return {"schema": json.dumps({"type": "record", "name": "R", "fields": fields, **others})}


def field(type, **others):
    return {"name": "a", "type": type, **others}


# Each route in each mode. The subject S has the versions 1 and 2, and ID is the id of version 1.

FIRST, SECOND, THIRD = (avro(field(each)) for each in ("int", "long", "double"))
RULES = {"domainRules": [{"name": "positive", "kind": "CONDITION", "mode": "WRITE", "type": "CEL", "expr": "true"}]}
REGISTER, LOOK_UP = "POST /subjects/S/versions", "POST /subjects/S"
ROUTES = {
    "register the first version": [(REGISTER, FIRST)],
    "register the newest version": [(REGISTER, SECOND)],
    "register a version, normalized": [(f"{REGISTER}?normalize=true", FIRST)],
    "register a version with its id": [(REGISTER, FIRST | {"id": "ID"})],
    "register a version with its id and number": [(REGISTER, FIRST | {"id": "ID", "version": 1})],
    "register the newest version as the latest": [(REGISTER, SECOND | {"version": -1})],
    "register another schema with a used id": [(REGISTER, THIRD | {"id": "ID"})],
    "register a new schema": [(REGISTER, THIRD)],
    "register an incompatible schema": [(REGISTER, avro(field("string")))],
    "register an invalid schema": [(REGISTER, {"schema": "{"})],
    "register only metadata": [(REGISTER, {"metadata": {"properties": {"a": "b"}}}), (LOOK_UP, SECOND)],
    "register only a rule set": [(REGISTER, {"ruleSet": RULES})],
    "register a named type in an object": [(f"{REGISTER}?force=true", avro(field(["null", {"type": "R"}])))],
    "register a soft-deleted version": [("DELETE /subjects/S/versions/2", {}), (REGISTER, SECOND)],
    "look up a version": [(LOOK_UP, FIRST)],
    "look up an unknown schema": [(LOOK_UP, THIRD)],
    "look up in an unknown subject": [("POST /subjects/S-unknown", FIRST)],
    "look up by confluent:version": [
        (REGISTER, SECOND | {"version": 3}),
        (REGISTER, SECOND | {"version": 4}),
        (LOOK_UP, SECOND | {"metadata": {"properties": {"confluent:version": "3"}}}),
    ],
    "use a subject of another context": [
        ("POST /subjects/:.S:S-other/versions", FIRST),
        ("POST /subjects/S-other", FIRST),
        ("GET /subjects/S-other/versions/1", {}),
        ("GET /contexts/.S/contexts", {}),
    ],
    "read versions": [(f"GET /subjects/S/versions{path}", {}) for path in ("", "/1", "/latest", "/3", "/0")],
    "read parts of a version": [(f"GET /subjects/S/versions/1/{part}", {}) for part in ("schema", "referencedby")],
    "read by id": [(f"GET /schemas/ids/ID{path}", {}) for path in ("", "/schema", "/subjects", "/versions", "00000")],
    "read by metadata": [("GET /subjects/S/metadata?key=a&value=b", {})],
    "read an unknown GUID": [(f"GET /schemas/guids/{UUID(int=0)}{end}", {}) for end in ("", "/ids")],
    "list": [
        (f"GET /{path}", {})
        for path in ("", "schemas?subjectPrefix=S", "schemas/types", "subjects", "contexts", "v1/metadata/id")
    ],
    "check": [(f"POST /compatibility/subjects/S/versions{path}", THIRD) for path in ("", "/latest", "/1", "/3")],
    "delete a version": [
        (f"DELETE /subjects/S/versions/1?permanent={each}", {}) for each in (True, False, False, True)
    ],
    "delete the subject": [(f"DELETE /subjects/S?permanent={each}", {}) for each in (True, False, False, True)],
    "set and delete the config": [
        ("GET /config/S", {}),
        ("PUT /config/S", {"compatibility": "NONE"}),
        ("GET /config/S", {}),
        ("DELETE /config/S", {}),
    ],
    "clear the level": [
        ("PUT /config/S", {"compatibility": "NONE", "normalize": True}),
        ("PUT /config/S", {"compatibility": None}),
        (REGISTER, avro(field("string"))),
    ],
    "set the mode": [("PUT /mode/S", {"mode": each}) for each in ("IMPORT", "unknown", "READWRITE")],
    "clear the mode": [("PUT /mode/S", {"mode": None}), ("GET /mode/S", {})],
    "delete the mode": [(f"{method} /mode/S", {}) for method in ("GET", "DELETE", "GET")],
}
ROUTE_SCENARIOS = list(product(ROUTES, MODES))


def run_route(request, subject, name, mode):
    """`request` takes a line and a body, and returns the status and the response."""
    outcomes = Outcomes(request, subject)
    id = outcomes.send(REGISTER, FIRST)["id"]
    outcomes.send(REGISTER, SECOND)
    outcomes.send("PUT /mode/S?force=true", {"mode": mode})
    for line, body in ROUTES[name]:
        outcomes.send(line.replace("ID", str(id)), body | {"id": id} if "id" in body else body)
    return ", ".join(outcomes.seen[3:])


# Each serializer's spelling of a schema, after each other spelling.


class Text(NamedTuple):
    """A schema that all serializers spell alike, apart from Protobuf's descriptors."""

    fields: dict

    def request(self, writer):
        if writer.spelling != "python" or self.fields.get("schemaType") != "PROTOBUF":
            return self.fields
        serialized = format.parse("PROTOBUF", self.fields["schema"]).formatted("serialized")
        file = FileDescriptorProto.FromString(base64.b64decode(serialized))
        file.name = "a.proto"
        return self.fields | {"schema": base64.b64encode(file.SerializeToString()).decode()}

    def misread(self, writer, text):
        return []


def protobuf(text):
    return Text({"schemaType": "PROTOBUF", "schema": f'syntax = "proto3"; package p; {text}'})


DECIMAL = {"type": "bytes", "scale": 2, "precision": 9, "logicalType": "decimal"}
POINT = {"type": "record", "name": "P", "fields": [{"name": name, "type": "double"} for name in "yx"]}
FILES = {
    "Avro, nested properties": Text(avro(field(DECIMAL | {"connect.parameters": {"scale": "2", "connect.p": "9"}}))),
    "Avro, objects in a list": Text(avro(field("int", rules=[{"z": 1, "a": {"y": 2.50, "b": None}}]))),
    "Avro, double default": Text(avro(field("double", default=0))),
    "Avro, float default": Text(avro(field("float", default=3.14159265358979))),
    "Avro, union default": Text(avro(field(["double", "null"], default=1))),
    "Avro, record default": Text(avro(field(POINT, default={"y": 1, "x": 2}))),
    "Avro, map default": Text(avro(field({"type": "map", "values": "float"}, default={"z": 1, "a": 2}))),
    "Avro, array default": Text(avro(field({"type": "array", "items": POINT}, default=[{"y": 1, "x": 2}]))),
    "Avro, default of the second branch": Text(avro(field(["null", "double"], default=1))),
    "Avro, docs and aliases": Text(avro(field("int", doc="", aliases=["z", "b"]), doc="", aliases=["Z", "B"])),
    "JSON Schema": Text({"schemaType": "JSON", "schema": '{"type": "object", "properties": {"b": {}, "a": {}}}'}),
    "Protobuf, unordered": protobuf("message A { optional B b = 2; oneof c { int32 d = 1; } } message B {}"),
    "Protobuf, custom options": protobuf(
        'import "google/protobuf/descriptor.proto"; message A { int32 a = 1 [(unit) = "m"]; } '
        "extend google.protobuf.FieldOptions { string unit = 50001; }"
    ),
    "Protobuf, map first": Box(("tags", "Lid", "Base")),
    "Protobuf, map between": Box(("Lid", "tags", "Base", "notes")),
    "Protobuf, map last": Box(("Lid", "Base", "tags")),
}
#: What a serializer does: the route, and the subject's mode.
ACTIONS = {"looks up": (LOOK_UP, "READWRITE"), "registers": (REGISTER, "READWRITE")} | {
    f"registers in {mode}": (REGISTER, mode) for mode in ("READONLY", "IMPORT")
}


def writers_of(name, among):
    return among if name.startswith("Protobuf") else [Writer("source", normalize) for normalize in (False, True)]


PRODUCER_SCENARIOS = [(name, first) for name in FILES for first in writers_of(name, WRITERS)]


def run_producer(request, subject, name, first, writer, action):
    """Return the outcome for `writer`. Without `first`, the subject has a version already."""
    outcomes, file, (line, mode) = Outcomes(request, subject), FILES[name], ACTIONS[action]
    if first is None:
        outcomes.send("GET /subjects/S/versions/1", {})
    else:
        outcomes.send(REGISTER + first.query, file.request(first))
    outcomes.send("PUT /mode/S?force=true", {"mode": mode})
    if (id := outcomes.send(line + writer.query, file.request(writer)).get("id")) is None:
        return outcomes.seen[-1]
    text = request(f"GET /schemas/ids/{id}", {})[1]["schema"]
    return outcomes.seen[-1] + " misread" * bool(file.misread(writer, text))


class Outcomes:
    def __init__(self, request, subject):
        self._request, self._subject, self._ids, self.seen = request, subject, [], []

    def send(self, line, body):
        method, path = line.split()
        status, response = self._request(f"{method} {path.replace('S', self._subject)}", body)
        fields = response if isinstance(response, dict) else {}
        if status >= 300:
            self.seen.append(f"{status}/{fields['error_code']}")
        elif isinstance(fields.get("id"), int):
            # Each context has its own ids.
            key = (fields["id"], ":" in path or ":" in fields.get("subject", ""))
            self._ids += [key] * (key not in self._ids)
            self.seen.append(f"{status} v{fields['version']} {chr(ord('A') + self._ids.index(key))}")
        else:
            self.seen.append(str(status))
        return fields


def record(url, bootstrap_servers):
    def request(http, line, body):
        method, path = line.split()
        response = http.request(method, path, json=body if method in ("POST", "PUT") else None)
        return response.status_code, response.json()

    routes, producers, subjects = {}, {}, {}
    with httpx.Client(base_url=url, headers=HEADERS, timeout=60) as http:
        send = partial(request, http)
        for number, (name, mode) in enumerate(ROUTE_SCENARIOS):
            routes.setdefault(name, {})[mode] = run_route(send, f"route-{number}", name, mode)
        for number, (name, first) in enumerate(PRODUCER_SCENARIOS):
            rows = producers[f"{name}, after {first}"] = {}
            subjects[f"producer-{number}-0-0"] = rows
            for row, writer in enumerate(writers_of(name, SERIALIZERS)):
                rows[str(writer)] = ", ".join(
                    run_producer(send, f"producer-{number}-{row}-{column}", name, first, writer, action)
                    for column, action in enumerate(ACTIONS)
                )
    with Consumer(bootstrap_servers=bootstrap_servers, auto_offset_reset="earliest") as consumer:
        consumer.assign([TopicPartition("_schemas", 0)])
        while subjects:
            each = next(consumer)
            if (key := json.loads(each.key))["keytype"] == "SCHEMA" and key["subject"] in subjects:
                subjects.pop(key["subject"])["record"] = f"{each.key.decode()} {each.value.decode()}"
    OUTCOMES_FILE.write_text(json.dumps({"routes": routes, "producers": producers}, indent=1) + "\n")


if __name__ == "__main__":
    record(*sys.argv[1:])
