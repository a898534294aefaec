"""The requests that the settings of an S3 store cause, as a server on the loopback interface sees them."""

import asyncio
import base64
import hashlib

import pytest

from cluster.config.store import parse_store_url
from cluster.host.cloud_store import CloudStore
from cluster.seams import StoreError
from tests.unit.client.security.test_tls import AUTHORITY, server

KEYS = ("id-of-the-test", "secret-of-the-test")
ERROR = b"<Error><Code>InvalidRequest</Code><Message>id-of-the-test must send a checksum</Message></Error>"


def put(parameters, *, status=b"200 OK", body=b"", tls=None):
    """Return the head of the request."""
    heads = []

    async def respond(reader, writer):
        heads.append((await reader.readuntil(b"content!")).decode())
        writer.write(b'HTTP/1.1 %s\r\nETag: "1"\r\nContent-Length: %d\r\n\r\n%s' % (status, len(body), body))
        writer.close()

    async def run():
        async with await asyncio.start_server(respond, "127.0.0.1", 0, ssl=tls) as listener:
            endpoint = f"{'https://localhost' if tls else 'http://127.0.0.1'}:{listener.sockets[0].getsockname()[1]}"
            url = f"s3://logs/prod?endpoint={endpoint}&region=us-east-1{parameters}"
            await CloudStore(parse_store_url(url, KEYS), 30_000).put("a", b"content!")

    asyncio.run(run())
    return heads[0]


def test_the_url_asks_for_a_checksum_and_for_the_virtual_hosted_style():
    assert put("").startswith("PUT /logs/prod/a ")
    head = put("&checksum_algorithm=sha256&virtual_hosted_style_request=true")
    assert head.startswith("PUT /prod/a ")
    assert f"x-amz-checksum-sha256: {base64.b64encode(hashlib.sha256(b'content!').digest()).decode()}" in head
    with pytest.raises(ValueError, match="checksum_algorithm must be sha256"):
        put("&checksum_algorithm=md5")


def test_the_message_of_the_store_is_shown_without_the_keys():
    with pytest.raises(StoreError, match=r"InvalidRequest: \[hidden\] must send a checksum$"):
        put("", status=b"400 Bad Request", body=ERROR)


def test_a_private_authority_is_trusted_once_it_is_named(tmp_path, monkeypatch):
    with pytest.raises(StoreError):
        put("", tls=server())
    monkeypatch.setenv("AWS_CA_BUNDLE", str(tmp_path / "ca.pem"))
    with pytest.raises(StoreError, match="AWS_CA_BUNDLE cannot be read"):
        put("", tls=server())
    (tmp_path / "ca.pem").write_bytes(AUTHORITY.pem)
    assert put("", tls=server())
