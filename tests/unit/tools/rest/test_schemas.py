"""Known schemas stay in use while the registry is down, and only then."""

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
