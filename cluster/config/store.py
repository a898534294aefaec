"""Parses the address and the keys of the object store. No I/O."""

import re
from dataclasses import field
from typing import Final
from urllib.parse import parse_qsl, unquote, urlsplit

from cluster.config.properties import BrokerProperties
from cluster.config.values import ConfigError
from cluster.structures.value_class import value_class

URL_KEY: Final = "blumfeld.remote.storage.url"
_KEY_ID: Final = "blumfeld.remote.storage.access.key.id"
_SECRET: Final = "blumfeld.remote.storage.secret.access.key"
_FORMS: Final = "s3://BUCKET/PREFIX?endpoint=URL&region=NAME, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX or file:///DIR"
_CHOICES: Final = {"checksum_algorithm": ("sha256",), "virtual_hosted_style_request": ("true", "false")}
#: The parameters that a URL of each scheme may have. None of them is a secret.
_PARAMETERS: Final = {"file": (), "s3": ("endpoint", "region", *_CHOICES), "gs": (), "az": ("account_name",)}
_ENDPOINT: Final = re.compile(r"https?://[^/?#\s]+(/[^?#\s]*)?")


@value_class(frozen=True, slots=True, kw_only=True)
class StoreSettings:
    #: As it was given. It has no secret.
    url: str
    scheme: str
    #: The directory, or the URL without its parameters.
    location: str
    parameters: tuple[tuple[str, str], ...] = ()
    #: The id and the secret of an access key for S3.
    keys: tuple[str, str] | None = field(default=None, repr=False)


def store_settings(properties: BrokerProperties) -> StoreSettings | None:
    """Return None if the node has no store. Raises ConfigError."""
    url, key_id, secret = map(properties.string, (URL_KEY, _KEY_ID, _SECRET))
    if bool(key_id) != bool(secret):
        raise ConfigError(f"set both {_KEY_ID} and {_SECRET}, or neither")
    try:
        return parse_store_url(url, (key_id, secret) if key_id and secret else None) if url else None
    except ValueError as error:
        raise ConfigError(f"{URL_KEY}: {error}") from None


def parse_store_url(url: str, keys: tuple[str, str] | None = None) -> StoreSettings:
    """An absolute path stands for a directory. Raises ValueError, without quoting a URL that may have a secret."""
    if url.startswith("/"):
        return StoreSettings(url=url, scheme="file", location=url)
    try:
        parts = urlsplit(url)
    except ValueError:
        raise ValueError(f"the URL is malformed: use {_FORMS}") from None
    if parts.scheme not in _PARAMETERS:
        raise ValueError(f"the URL names no kind of store: use {_FORMS}")
    parameters = tuple(parse_qsl(parts.query, keep_blank_values=True))
    allowed = _PARAMETERS[parts.scheme]
    has_login = parts.scheme != "file" and ("@" in url or ":" in parts.netloc)
    if has_login or parts.fragment or any(name not in allowed for name, _ in parameters):
        raise ValueError(
            f"a URL with {parts.scheme}:// has no credentials or port, and {', '.join(allowed) or 'nothing'} after the "
            f"question mark: use {_FORMS}. Keys go into {_KEY_ID} and {_SECRET}, or into the environment"
        )
    if parts.scheme == "file":
        if parts.netloc or not parts.path.startswith("/"):
            raise ValueError("a directory needs an absolute path after two slashes, as in file:///mnt/tiered")
        return StoreSettings(url=url, scheme="file", location=unquote(parts.path))
    if not parts.netloc:
        raise ValueError(f"the URL names no bucket: use {_FORMS}")
    if not _ENDPOINT.fullmatch(dict(parameters).get("endpoint", "https://default")):
        raise ValueError("the endpoint must begin with https:// or http://")
    for name, value in parameters:
        if name in _CHOICES and value not in _CHOICES[name]:
            raise ValueError(f"{name} must be {' or '.join(_CHOICES[name])}")
    if keys is not None and parts.scheme != "s3":
        raise ValueError(f"{_KEY_ID} is for s3:// only: give the credentials in the environment")
    location = f"{parts.scheme}://{parts.netloc}{parts.path.rstrip('/')}"
    return StoreSettings(url=url, scheme=parts.scheme, location=location, parameters=parameters, keys=keys)
