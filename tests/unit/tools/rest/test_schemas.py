"""Known schemas stay in use while the registry is down, and only then."""

import json
from types import SimpleNamespace

import pytest

from client.schemas.registry import SchemaRegistry, SchemaRegistryError
from tools.rest import schemas
from tools.rest.errors import RestError
from tools.rest.schemas import SchemaChoice, Schemas


class OneSchema(SchemaRegistry):
    failure = None

    def _call(self, *_, **__):
        if self.failure is not None:
            raise self.failure
        return {"subject": "orders-value", "version": 1, "id": 7, "schema": '"int"'}


@pytest.mark.parametrize("status", [0, 503, 401, 404])
def test_a_known_id_outlasts_an_outage_but_no_refusal(monkeypatch, status):
    monkeypatch.setattr(schemas, "_KEPT_S", -1)
    registry, choice = OneSchema("http://127.0.0.1:1"), SchemaChoice("orders-value", schema_id=7)
    known = Schemas(SimpleNamespace(open=lambda: registry), "both")
    record = SimpleNamespace(value=known.encoder(choice).encode(5), headers=(), topic="orders")
    assert known.decode(record, "value") == b"5"
    registry.failure = SchemaRegistryError("failed", status)
    if status in (0, 503):
        assert (known.encoder(choice).encode(5), known.decode(record, "value")) == (record.value, b"5")
    else:
        with pytest.raises(SchemaRegistryError):
            known.encoder(choice)
        with pytest.raises((RestError, ValueError), match="failed"):
            known.decode(record, "value")


class ThreeMessages(SchemaRegistry):
    def _call(self, *_, **__):
        text = 'syntax = "proto3"; message A { string a = 1; message C { int32 a_c = 1; } } message B { string b = 1; }'
        return {"subject": "orders-value", "version": 1, "id": 7, "schemaType": "PROTOBUF", "schema": text}


@pytest.mark.parametrize("names", ["both", "schema", "json"])
@pytest.mark.parametrize("value", [{"a": "x"}, {"@type": "B", "b": "x"}, {"@type": "B"}, {"@type": "A.C", "a_c": 1}])
def test_a_protobuf_record_that_was_read_can_be_posted_back(names, value):
    known = Schemas(SimpleNamespace(open=lambda: ThreeMessages("http://127.0.0.1:1")), names)
    encode = known.encoder(SchemaChoice("orders-value", schema_id=7)).encode
    record = SimpleNamespace(value=encode(value), headers=(), topic="orders")
    read = json.loads(known.decode(record, "value"))
    assert (encode(read), read.get("@type")) == (record.value, value.get("@type"))
