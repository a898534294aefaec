"""Uses the libraries that a cluster without security does not load."""

import asyncio
import json
import socket
from decimal import Decimal

import jwt
import pydantic
from cryptography.hazmat.primitives.asymmetric import ec

from blumfeld.broker.security.tokens import SignedTokens, read_key_set
from blumfeld.client.schemas.records.avro_codec import AvroCodec
from blumfeld.client.schemas.records.avro_models import encode_model, to_model
from blumfeld.client.schemas.records.json_codec import JsonCodec
from blumfeld.client.schemas.records.model_schemas import schema_text_of
from blumfeld.client.schemas.records.protobuf_codec import ProtobufCodec
from blumfeld.cluster.config.sasl import TokenSettings
from blumfeld.cluster.config.store import parse_store_url
from blumfeld.cluster.host.cloud_store import CloudStore
from blumfeld.cluster.seams import StoreError


class Keys:
    def find(self, key_id):
        return read_key_set(json.dumps({"keys": [json.loads(jwt.algorithms.ECAlgorithm.to_jwk(KEY))]}).encode())


# A coordinate of this key begins with a zero byte, which the oldest PyJWT leaves out.
KEY = ec.derive_private_key(43, ec.SECP256R1())
settings = TokenSettings(
    keys=None,
    audiences=(),
    issuer=None,
    scope_claim="scope",
    required_scope=frozenset(),
    user_claim="sub",
    clock_skew_ms=0,
)
token = jwt.encode({"sub": "alice", "iat": 0, "exp": 60}, KEY, "ES256")
assert SignedTokens(settings, Keys()).validate(token, 0).name == "alice"

# A recursive schema is read by fastavro's private module `_read_py`, any other by its compiled reader.
for following, value in (("long", 7), ("Link", {"next": None})):
    link = {"type": "record", "name": "Link", "fields": [{"name": "next", "type": ["null", following]}]}
    codec = AvroCodec(json.dumps(link), {})
    assert codec.decode(codec.encode({"next": value})) == {"next": value}

# The codecs use parts of protobuf and jsonschema that differ between their releases.
PROTO = 'syntax = "proto3"; message A { map<int32, E> a = 1; } enum E { Z = 0; }'
DRAFT = {"$schema": "http://json-schema.org/draft-07/schema#", "items": {"$ref": "#"}}
for codec, text in (
    (AvroCodec('["int", "long"]', {}), '{"long":7}'),
    (ProtobufCodec(PROTO, {}, None), '{"a":{"1":7},"@base64":"eAE="}'),
    (JsonCodec(json.dumps(DRAFT | {"pattern": r"^\p{L}+$", "multipleOf": 0.01}), {}), '["Zoë",19.99]'),
):
    assert codec.decode_json(codec.encode_json(text.encode())) == text


class Price(pydantic.BaseModel):
    amount: Decimal = pydantic.Field(max_digits=6, decimal_places=2)
    tags: list[str] = pydantic.Field(default_factory=list)


# Deriving a schema overrides methods of pydantic's generator.
codec, price = AvroCodec(schema_text_of(Price, "AVRO"), {}), Price(amount="3.50")
assert to_model(Price, codec.decode(encode_model(codec, Price, price, is_derived=True))) == price
assert json.loads(schema_text_of(Price, "JSON"))["additionalProperties"] is False


async def call_a_closed_port(port):
    """obstore takes the options and the arguments of each call, and fails only at the connection."""
    store = CloudStore(parse_store_url(f"s3://logs/a?endpoint=http://127.0.0.1:{port}", ("id", "secret")), 5000)
    calls = (store.put("a", b"a"), store.get("a", range(1)), store.children(""), store.delete(["a"]))
    for error in await asyncio.gather(*calls, return_exceptions=True):
        assert isinstance(error, StoreError), error
        assert "Connection refused" in str(error), error


with socket.socket() as closed:
    closed.bind(("127.0.0.1", 0))
    asyncio.run(call_a_closed_port(closed.getsockname()[1]))
