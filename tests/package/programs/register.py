"""Registers a schema of each format in the registry of `blumfeld run`."""

import json
import os
from urllib.request import Request, urlopen

TEXTS = {
    "AVRO": '"int"',
    "JSON": "{}",
    "PROTOBUF": 'syntax = "proto3"; import "google/type/datetime.proto"; message M { google.type.DateTime at = 1; }',
}

for id, (schema_type, text) in enumerate(TEXTS.items(), start=1):
    url = f"{os.environ['SCHEMA_REGISTRY_URL']}/subjects/{schema_type}/versions"
    body = json.dumps({"schemaType": schema_type, "schema": text}).encode()
    with urlopen(Request(url, body, {"Content-Type": "application/json"})) as response:
        assert json.load(response) == {"id": id}
    with urlopen(f"{url}/1?format=serialized") as response:
        assert json.load(response)["schema"]
