"""A whole schema of `bytes`: the records of 0.5.4, which have Avro's length, beside those in Confluent's format."""

import json
from decimal import Decimal
from io import BytesIO

import fastavro
import pytest

from client.schemas.records.codec_factory import codec_of
from client.schemas.registry import SchemaText

PRICE = {"type": "bytes", "logicalType": "decimal", "precision": 200, "scale": 2}
#: The last one is negative, and begins with its own length of two bytes.
UNSCALED = [*range(-300, 900), 0x040000, int.from_bytes(b"\x80\1" + bytes(64), signed=True)]
PRICES = [Decimal(f"{each}E-2") for each in UNSCALED]
BLOBS = [b"", b"\4\2a", *(bytes([first]) + b"\1" * size for first in range(256) for size in (0, 1, 63, 65))]
both_schemas = pytest.mark.parametrize(("schema", "values"), [("bytes", BLOBS), (PRICE, PRICES)])


@pytest.fixture
def avro(monkeypatch):
    def avro(schema, form=""):
        monkeypatch.setenv("BLUMFELD_AVRO_BYTES", form)
        return codec_of(SchemaText("AVRO", json.dumps(schema)), {})

    return avro


def prefixed(schema, value):
    out = BytesIO()
    fastavro.schemaless_writer(out, schema, value)
    return out.getvalue()


def test_by_default_a_payload_is_its_value_as_in_confluents_clients(avro, caplog):
    blobs, prices = avro("bytes"), avro(PRICE)
    assert list(map(blobs.decode, BLOBS)) == list(map(blobs.encode, BLOBS)) == BLOBS
    assert (prices.decode(b"\2\x58"), prices.encode(Decimal("6.00"))) == (Decimal("6.00"), b"\2\x58")
    assert not blobs.ambiguity(b"\2a")
    assert not caplog.records


@both_schemas
def test_a_topic_that_releases_up_to_0_13_have_written_in_both_forms_is_read_as_mixed(avro, schema, values):
    codec = avro(schema, "mixed")
    stored = [prefixed(schema, each) if number % 2 else codec.encode(each) for number, each in enumerate(values)]
    assert list(map(codec.decode, stored)) == values


@both_schemas
def test_old_records_keep_their_values_with_one_warning(avro, caplog, schema, values):
    codec = avro(schema, "mixed")
    assert [codec.decode(prefixed(schema, each)) for each in values] == values
    assert caplog.text.count("BLUMFELD_AVRO_BYTES") == 1
    assert codec.ambiguity(b"\2a")
    assert not codec.ambiguity(b"a")


@both_schemas
@pytest.mark.parametrize("form", ["", "plain", "prefixed", "mixed"])
def test_what_is_written_is_read_back(avro, caplog, schema, values, form):
    codec = avro(schema, form)
    assert [codec.decode(codec.encode(each)) for each in values] == values
    assert len(caplog.records) == (2 if (schema, form) == ("bytes", "mixed") else 0)


@pytest.mark.parametrize("form", ["", "mixed"])
def test_other_readers_get_every_decimal(avro, form):
    assert [int.from_bytes(each, signed=True) for each in map(avro(PRICE, form).encode, PRICES)] == UNSCALED


def test_a_chosen_form_is_exact(avro):
    assert list(map(avro("bytes", "plain").encode, BLOBS)) == BLOBS
    assert list(map(avro(PRICE, "prefixed").encode, PRICES)) == [prefixed(PRICE, each) for each in PRICES]
    with pytest.raises(ValueError, match="BLUMFELD_AVRO_BYTES=mixed"):
        avro("bytes", "prefixed").decode(b"hello")
    with pytest.raises(ValueError, match="plain, prefixed or mixed"):
        avro("bytes", "old")
