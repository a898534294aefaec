"""`Json(Model)` reads back what it writes, or refuses the value by the name of a field."""

import math
from collections import deque
from dataclasses import dataclass
from datetime import date, datetime, timedelta, tzinfo
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pydantic import BaseModel, Field, SecretStr, computed_field, create_model
from pydantic import Json as JsonText

from client import Json


def round_trip(value):
    serializer = Json(type(value))
    return serializer.deserialize(serializer.serialize(value, None), None)


class Measurement(BaseModel):
    values: dict[str, list[float | None]]


@given(st.dictionaries(st.text(), st.lists(st.floats() | st.none())))
def test_finite_numbers_are_kept_and_others_refused(values):
    sent = Measurement(values=values)
    if all(math.isfinite(number or 0) for numbers in values.values() for number in numbers):
        assert round_trip(sent) == sent
    else:
        with pytest.raises(ValueError, match=r"Measurement\.values"):
            round_trip(sent)


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ((float, ...), math.nan),
        ((Any, ...), math.inf),
        ((int, Field(0, serialization_alias="other")), 7),
        ((SecretStr, ...), "password"),
        ((Any, ...), SecretStr("password")),
    ],
)
def test_a_field_that_would_change_is_refused(field, value):
    outer = create_model("Outer", items=(list[create_model("Inner", odd=field)], ...))
    with pytest.raises(ValueError, match=r"Outer\.items\.0\.odd "):
        Json(outer).serialize(outer(items=[{"odd": value}]), None)


class Order(BaseModel):
    count: int = Field(alias="Count")
    note: Any = None
    cache: int = Field(0, exclude=True)

    @computed_field
    def double(self) -> int:
        return 2 * self.count


def test_aliases_computed_untyped_and_excluded_fields_are_written_as_pydantic_writes_them():
    order = Order(Count=2, note=(date(2020, 1, 2), {1: 2}), cache=5)
    assert Json(Order).serialize(order, None) == order.model_dump_json(by_alias=True)


def test_what_the_model_would_refuse_is_written_in_the_form_that_it_reads():
    class Strict(Order, extra="forbid"):
        nested: JsonText[list[int]]

    assert round_trip(Strict(Count=2, nested="[1]")) == Strict(Count=2, nested="[1]")


class EndOfSummerTime(tzinfo):
    def utcoffset(self, moment):
        return timedelta(hours=2 - moment.fold)


@dataclass
class Visit:
    at: datetime


@pytest.mark.parametrize("fold", [0, 1])
def test_a_time_in_the_hour_that_a_zone_repeats_is_written_in_any_container(fold):
    at = datetime(2025, 10, 26, 2, 30, fold=fold, tzinfo=EndOfSummerTime())
    containers = [(each[datetime], [at]) for each in (list, set, frozenset, deque)]
    for annotation, value in [(datetime, at), (Visit, Visit(at)), *containers]:
        model = create_model("Event", when=(annotation, ...))
        assert at.isoformat() in Json(model).serialize(model(when=value), None)


def test_a_field_of_a_subclass_that_would_not_be_written_is_named():
    payment = create_model("Payment", cents=(int, ...))
    card = create_model("Card", __base__=payment, number=(str, ...))(cents=1, number="4")
    with pytest.raises(ValueError, match=r"Order\.payments\.0\.number"):
        round_trip(create_model("Order", payments=(list[payment], ...))(payments=[card]))
    assert "number" in Json(payment).serialize(card, None)
