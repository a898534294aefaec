"""HTTP calls to a schema registry."""

import json
from base64 import b64encode
from urllib.error import HTTPError
from urllib.request import Request, urlopen

from tests.unit.node.registry.protobuf_files import Box

BOX = Box()


def call(url, method="GET", login=None, tls=None, **body):
    request = Request(
        url, json.dumps(body).encode() if body else None, {"Content-Type": "application/json"}, method=method
    )
    if login:
        request.add_header("Authorization", f"Basic {b64encode(login.encode()).decode()}")
    try:
        with urlopen(request, timeout=30, context=tls) as response:
            return json.load(response)
    except HTTPError as error:
        with error:
            return json.load(error)


def id_for(writer, url, subject, route=""):
    return call(f"{url}/subjects/{subject}{route}{writer.query}", "POST", **BOX.request(writer))["id"]


def record(*fields, name="Order"):
    return json.dumps({"type": "record", "name": name, "fields": fields}, separators=(",", ":"))
