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


@both_schemas
def test_old_records_keep_their_values_with_one_warning(avro, caplog, schema, values):
    codec = avro(schema)
    assert [codec.decode(prefixed(schema, each)) for each in values] == values
    assert caplog.text.count("BLUMFELD_AVRO_BYTES") == 1
    assert codec.ambiguity(b"\2a")
    assert not codec.ambiguity(b"a")


@both_schemas
@pytest.mark.parametrize("form", ["", "plain", "prefixed"])
def test_what_is_written_is_read_back(avro, caplog, schema, values, form):
    codec = avro(schema, form)
    assert [codec.decode(codec.encode(each)) for each in values] == values
    assert len(caplog.records) == (2 if (schema, form) == ("bytes", "") else 0)


def test_other_readers_get_every_decimal(avro):
    assert [int.from_bytes(each, signed=True) for each in map(avro(PRICE).encode, PRICES)] == UNSCALED


def test_a_chosen_form_is_exact(avro):
    assert list(map(avro("bytes", "plain").encode, BLOBS)) == BLOBS
    assert list(map(avro(PRICE, "prefixed").encode, PRICES)) == [prefixed(PRICE, each) for each in PRICES]
    with pytest.raises(ValueError, match="unset BLUMFELD_AVRO_BYTES"):
        avro("bytes", "prefixed").decode(b"hello")
    with pytest.raises(ValueError, match="plain or prefixed"):
        avro("bytes", "old")
