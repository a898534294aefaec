"""The requests that the settings of an S3 store cause, as a server on the loopback interface sees them."""

import asyncio
import base64
import hashlib
import os
import socket

import pytest

from cluster.config.store import parse_store_url
from cluster.host.cloud_store import CloudStore
from cluster.seams import StoreError
from tests.unit.client.security.tls_server import AUTHORITY, server

pytestmark = pytest.mark.release


KEYS = ("id-of-the-test", "secret-of-the-test")
ERROR = b"<Error><Code>InvalidRequest</Code><Message>id-of-the-test must send a checksum</Message></Error>"


@pytest.fixture(autouse=True)
def other_address(monkeypatch, tmp_path):
    """An address that refuses connections. Requests for a role's keys go there, and no real keys are in reach."""
    for name in [each for each in os.environ if each.startswith("AWS_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        address = f"http://127.0.0.1:{bound.getsockname()[1]}"
        monkeypatch.setenv("AWS_METADATA_ENDPOINT", address)
        yield address


def put(parameters, *, status=b"200 OK", body=b"", tls=None, keys=KEYS, set_endpoint=None):
    """Return the head of the request. `set_endpoint` takes the endpoint instead of the URL."""
    heads = []

    async def respond(reader, writer):
        heads.append((await reader.readuntil(b"content!")).decode())
        writer.write(b'HTTP/1.1 %s\r\nETag: "1"\r\nContent-Length: %d\r\n\r\n%s' % (status, len(body), body))
        writer.close()

    async def run():
        async with await asyncio.start_server(respond, "127.0.0.1", 0, ssl=tls) as listener:
            endpoint = f"{'https://localhost' if tls else 'http://127.0.0.1'}:{listener.sockets[0].getsockname()[1]}"
            url = f"s3://logs/prod?endpoint={endpoint}&region=us-east-1{parameters}"
            if set_endpoint is not None:
                set_endpoint(endpoint)
                url = url.replace(f"endpoint={endpoint}&", "")
            await CloudStore(parse_store_url(url, keys), 30_000).put("a", b"content!")

    asyncio.run(run())
    return heads[0]


def test_the_url_asks_for_a_checksum_and_for_the_virtual_hosted_style():
    assert put("").startswith("PUT /logs/prod/a ")
    head = put("&checksum_algorithm=sha256&virtual_hosted_style_request=true")
    assert head.startswith("PUT /prod/a ")
    assert f"x-amz-checksum-sha256: {base64.b64encode(hashlib.sha256(b'content!').digest()).decode()}" in head
    with pytest.raises(ValueError, match="checksum_algorithm must be sha256"):
        put("&checksum_algorithm=md5")


@pytest.mark.parametrize("variable", ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"])
def test_an_endpoint_from_the_environment_needs_no_tls(variable, monkeypatch):
    assert put("", set_endpoint=lambda endpoint: monkeypatch.setenv(variable, endpoint)).startswith("PUT /logs/prod/a ")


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


@pytest.mark.parametrize(
    "variable",
    [
        "AWS_ENDPOINT_URL_S3",
        "AWS_ENDPOINT_URL",
        "AWS_ENDPOINT",
        "AWS_BUCKET",
        "AWS_BUCKET_NAME",
        "AWS_REGION",
        "AWS_DEFAULT_REGION",
        "AWS_ACCESS_KEY_ID",
        "AWS_SECRET_ACCESS_KEY",
        "AWS_SESSION_TOKEN",
        "AWS_TOKEN",
        "AWS_PROFILE",
    ],
)
def test_no_variable_overrides_the_url_or_the_configured_keys(variable, monkeypatch, other_address):
    monkeypatch.setenv(variable, other_address if "ENDPOINT" in variable else "from-the-environment")
    head = put("")
    assert head.startswith("PUT /logs/prod/a ")
    assert "Credential=id-of-the-test/" in head
    assert "/us-east-1/s3/" in head
    assert "from-the-environment" not in head
    assert "x-amz-security-token" not in head


def test_the_keys_of_a_profile_are_used_with_their_token(monkeypatch, tmp_path):
    (tmp_path / ".aws").mkdir()
    (tmp_path / ".aws/credentials").write_text(
        "[work]\naws_access_key_id = work-id\naws_secret_access_key = work-secret\naws_session_token = work-token\n"
    )
    with pytest.raises(StoreError, match="neither AWS_ACCESS_KEY_ID nor the profile default has keys"):
        put("", keys=None)
    monkeypatch.setenv("AWS_PROFILE", "work")
    head = put("", keys=None)
    assert "Credential=work-id/" in head
    assert "x-amz-security-token: work-token" in head
    with pytest.raises(StoreError, match="the keys come from the profile work"):
        put("", keys=None, status=b"403 Forbidden")
