"""The Avro and JSON Schema serializers with pydantic models."""

import io
import json
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum, IntEnum
from typing import Any, Literal
from uuid import UUID

import fastavro
import pytest
from pydantic import BaseModel, ConfigDict, Field, HttpUrl, NaiveDatetime, SecretStr, computed_field, create_model

from client import Avro, JsonSchema, SerializationContext
from client.schemas.format import parse
from client.schemas.registry import SchemaRegistry, SchemaVersion

CONTEXT = SerializationContext("orders", "value", ())
NOW = datetime(2026, 3, 4, 5, 6, 7, 891011, UTC)
both = pytest.mark.parametrize("kind", [Avro, JsonSchema])


class Registry(SchemaRegistry):
    def __init__(self):
        super().__init__("http://registry.invalid")
        self.schemas = []

    def register(self, subject, schema):
        parse(schema.schema_type, schema.text, {})
        self.schemas.append(schema)
        return len(self.schemas)

    def find(self, id, subject=""):
        return SchemaVersion(subject, id, id, self.schemas[id - 1])

    def version(self, subject, version=None):
        return self.find(len(self.schemas), subject)


class Color(Enum):
    RED = "red"
    BLUE = "blue"


class Size(IntEnum):
    SMALL = 1


class Card(BaseModel):
    kind: Literal["card"] = "card"
    number: str


class Cash(BaseModel):
    kind: Literal["cash"] = "cash"
    number: str


@dataclass
class Point:
    x: float


class Order(BaseModel):
    model_config = ConfigDict(strict=True, extra="forbid")

    id: UUID
    customer: str = Field(alias="customerName")
    at: datetime
    local: NaiveDatetime
    day: date
    opens: time
    wait: timedelta
    price: Decimal = Field(max_digits=6, decimal_places=2)
    rate: Decimal
    payment: Card | Cash = Field(discriminator="kind")
    pair: tuple[str, ...]
    link: HttpUrl
    place: Point
    data: bytes
    size: Size
    color: Color = Color.RED
    other_color: Color | None = Color.BLUE
    state: Literal["new", "paid"] = "new"
    code: int | str | None = None
    tags: set[str] = Field(default_factory=set)
    counts: dict[str, list[int]] = {}
    parent: "Order | None" = None

    @computed_field
    def label(self) -> str:
        return self.customer.upper()


def order(**changes):
    fields = {
        "id": UUID(int=7),
        "customerName": "Zoë",
        "at": NOW,
        "local": NOW.replace(tzinfo=None),
        "day": NOW.date(),
        "opens": NOW.time(),
        "wait": timedelta(days=40, microseconds=1),
        "price": Decimal("12.50"),
        "rate": Decimal("0.12345678901234567890123"),
        "payment": Cash(number="1"),
        "pair": ("Card", "b"),
        "link": HttpUrl("https://shop.invalid/a"),
        "place": Point(0.1),
        "data": b"\0a",
        "size": Size.SMALL,
    }
    return Order(**fields | changes)


@both
def test_a_model_is_read_back_as_it_was_written(kind, caplog):
    serializer = kind(Registry(), Order)
    for value in order(), order(parent=order(code="7"), code=2**40, tags={"a"}, counts={"a": [1]}, other_color=None):
        assert serializer.deserialize(serializer.serialize(value, CONTEXT), CONTEXT) == value
    assert not caplog.text


def test_another_library_reads_the_derived_avro_schema_and_its_records():
    registry = Registry()
    data = Avro(registry, Order).serialize(order(), CONTEXT)
    schema = json.loads(registry.schemas[0].text)
    read = fastavro.schemaless_reader(io.BytesIO(data[5:]), fastavro.parse_schema(schema), return_record_name=True)
    assert (read["at"], read["price"], read["customerName"]) == (NOW, Decimal("12.50"), "Zoë")
    assert read["payment"] == ("Cash", {"kind": "cash", "number": "1"})
    defaults = {each["name"]: each["default"] for each in schema["fields"] if "default" in each}
    assert defaults == {
        "color": "red",
        "other_color": "blue",
        "state": "new",
        "code": None,
        "tags": [],
        "counts": {},
        "parent": None,
    }


@both
def test_old_and_new_models_read_the_records_of_each_other(kind):
    registry, old, new = Registry(), create_model("A", id=int), create_model("A", id=int, note=(str, "none"))
    first, second = kind(registry, old), kind(registry, new)
    assert second.deserialize(first.serialize(old(id=1), CONTEXT), CONTEXT) == new(id=1)
    assert first.deserialize(second.serialize(new(id=2, note="a"), CONTEXT), CONTEXT) == old(id=2)
    with pytest.raises(ValueError, match="cents"):
        kind(registry, create_model("A", cents=int)).deserialize(first.serialize(old(id=1), CONTEXT), CONTEXT)


def test_a_model_is_written_with_a_given_schema_or_the_latest_which_may_round():
    registry, model = Registry(), create_model("Event", id=UUID, at=datetime)
    fields = [
        {"name": "id", "type": "string"},
        {"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
    ]
    for schema in {"type": "record", "name": "shop.E", "fields": fields}, None:
        serializer = Avro(registry, schema, model=model)
        read = serializer.deserialize(serializer.serialize(model(id=UUID(int=1), at=NOW), CONTEXT), CONTEXT)
        assert (read, len(registry.schemas)) == (model(id=UUID(int=1), at=NOW.replace(microsecond=891000)), 1)


@both
def test_a_value_that_would_change_is_refused(kind):
    model = create_model("Login", password=SecretStr)
    with pytest.raises(ValueError, match=r"Login\.password would be read back as another value"):
        kind(Registry(), model).serialize(model(password="a"), CONTEXT)
    with pytest.raises(TypeError, match="expected Login, not dict"):
        kind(Registry(), model).serialize({"password": "a"}, CONTEXT)
    with pytest.raises(TypeError, match="pydantic model class"):
        kind(Registry(), Point)


def test_avro_refuses_a_time_without_a_zone_instead_of_giving_it_one():
    with pytest.raises(ValueError, match=r"Order\.at would be .* time zone"):
        Avro(Registry(), Order).serialize(order(at=NOW.replace(tzinfo=None)), CONTEXT)


@pytest.mark.parametrize("annotation", [Any, dict, list, dict[str, Any], tuple[int, str], int | datetime])
def test_a_field_without_an_avro_type_is_named_at_once(annotation):
    with pytest.raises(TypeError, match=r"A\.odd has"):
        Avro(Registry(), create_model("A", odd=annotation))


def logical(kind, name):
    return {"type": kind, "logicalType": name}


def with_field(avro_type, *others):
    return {"type": "record", "name": "A", "fields": [{"name": "odd", "type": avro_type}, *others]}


@pytest.mark.parametrize(
    ("value", "avro_type"),
    [
        (SecretStr("a"), "string"),
        (2**60 + 1, "double"),
        (NOW.replace(tzinfo=None), logical("long", "timestamp-millis")),
        (NOW, logical("long", "local-timestamp-micros")),
        (NOW, logical("int", "date")),
        (NOW.timetz(), logical("long", "time-micros")),
    ],
)
def test_a_given_schema_changes_no_value_either(value, avro_type):
    model = create_model("A", odd=list[type(value)])
    serializer = Avro(Registry(), with_field({"type": "array", "items": avro_type}), model=model)
    with pytest.raises(ValueError, match=r"A\.odd\.0 would be read back as another value"):
        serializer.serialize(model(odd=[value]), CONTEXT)


@pytest.mark.parametrize(
    ("value", "avro_type"),
    [
        (0.1, "float"),
        (Decimal("0.1"), "float"),
        (NOW.time(), logical("int", "time-millis")),
        (NOW.replace(tzinfo=None), logical("long", "local-timestamp-millis")),
    ],
)
def test_a_given_schema_may_have_less_precision_and_more_fields_than_the_model(value, avro_type):
    model = create_model("A", __config__=ConfigDict(extra="forbid"), odd=set[type(value)])
    schema = with_field({"type": "array", "items": avro_type}, {"name": "note", "type": "string", "default": ""})
    assert Avro(Registry(), schema, model=model).serialize(model(odd={value}), CONTEXT)
