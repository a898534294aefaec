"""Choose the endpoint and the keys of an S3 store. The store's settings come before the environment.

obstore reads the `AWS_*` variables by itself and mixes them with its arguments, and it reads no profile. The order of
the sources of keys is that of Amazon's SDKs.
"""

import configparser
import os
import re
from collections.abc import Mapping
from dataclasses import field
from typing import Final, NamedTuple

from cluster.config.store import StoreSettings
from cluster.seams import StoreError
from cluster.structures.value_class import value_class

#: In the order of their precedence.
_ENDPOINT_VARIABLES: Final = ("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT")
_ENDPOINT: Final = re.compile(
    r"https?://(?:[^/@\s]+@)?(?:[\w.-]+|\[[0-9a-fA-F:.]+\])(?::(?P<port>[0-9]{1,5}))?(?:/[\w.~%!$&'()*+,;=:@/-]*)?",
    re.ASCII,
)


class S3Keys(NamedTuple):
    key_id: str
    secret: str
    session_token: str | None


@value_class(frozen=True, slots=True, kw_only=True)
class S3Access:
    #: None for Amazon's endpoint of the region.
    endpoint: str | None
    endpoint_source: str
    #: The profile's region, if neither the URL nor the environment names a region.
    region: str | None = None
    #: None if obstore gets temporary keys for a role.
    keys: S3Keys | None = field(repr=False)
    keys_source: str

    def __str__(self) -> str:
        endpoint = "Amazon's endpoint" if self.endpoint is None else f"{self.endpoint} (from {self.endpoint_source})"
        return f"{endpoint}, with the keys from {self.keys_source}"


def s3_access(settings: StoreSettings, environment: Mapping[str, str]) -> S3Access:
    """May read the files of a profile. Raises StoreError."""
    parameters = dict(settings.parameters)
    endpoints = [("the URL", parameters.get("endpoint"))]
    endpoints += [(variable, environment.get(variable)) for variable in _ENDPOINT_VARIABLES]
    given_region = parameters.get("region") or environment.get("AWS_REGION") or environment.get("AWS_DEFAULT_REGION")
    named = environment.get("AWS_PROFILE") or environment.get("AWS_DEFAULT_PROFILE")
    name = named or "default"
    # A node whose settings have the keys takes nothing from a profile that nobody has named.
    profile = _read_profile(name, environment) if settings.keys is None or named else {}
    if profile is None:
        if name != "default" and not (settings.keys or environment.get("AWS_ACCESS_KEY_ID")):
            raise StoreError(f"the profile {name} is in none of AWS's files: correct or remove AWS_PROFILE")
        profile = {}
    endpoints.append((f"the profile {name}", profile.get("endpoint_url")))
    endpoint_source, endpoint = next((each for each in endpoints if each[1]), ("", None))
    keys, keys_source = _find_keys(settings, environment, name, profile)
    region = None if given_region or "region" in parameters else profile.get("region")
    access = S3Access(
        endpoint=endpoint, endpoint_source=endpoint_source, region=region, keys=keys, keys_source=keys_source
    )
    _check(access, given_region or region or "")
    return access


def _check(access: S3Access, region: str) -> None:
    """Raise StoreError for values that do not fit into a request's URL or headers. With those, obstore panics."""
    if access.endpoint is not None:
        match = _ENDPOINT.fullmatch(access.endpoint)
        if match is None or int(match["port"] or 0) >= 2**16:
            raise StoreError(
                f"the endpoint from {access.endpoint_source} is not a URL such as http://minio:9000 or "
                "https://s3.example.com, without quotes and spaces"
            )
    if not all(key.isprintable() for key in access.keys or () if key):
        raise StoreError(f"the keys from {access.keys_source} have a line break or a control character: remove it")
    # Amazon's endpoint has the region in its host name.
    if not (region.isprintable() if access.endpoint else re.fullmatch(r"[\w-]*", region, re.ASCII)):
        raise StoreError(f"{region[:80]!r} is not the name of a region, such as us-east-1")


def _find_keys(
    settings: StoreSettings, environment: Mapping[str, str], name: str, profile: Mapping[str, str]
) -> tuple[S3Keys | None, str]:
    """Return the keys and their source. `name` is that of the profile."""
    key_id, secret = environment.get("AWS_ACCESS_KEY_ID"), environment.get("AWS_SECRET_ACCESS_KEY")
    token = environment.get("AWS_SESSION_TOKEN") or environment.get("AWS_TOKEN")
    if settings.keys is not None:
        # A session token is valid only with the keys that were issued with it.
        return S3Keys(*settings.keys, token if key_id == settings.keys[0] else None), "the node's settings"
    if key_id and secret:
        return S3Keys(key_id, secret, token), "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
    if key_id or secret:
        raise StoreError("set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or neither")
    if environment.get("AWS_WEB_IDENTITY_TOKEN_FILE"):
        return None, "the role of AWS_WEB_IDENTITY_TOKEN_FILE"
    key_id, secret = profile.get("aws_access_key_id"), profile.get("aws_secret_access_key")
    if key_id and secret:
        return S3Keys(key_id, secret, profile.get("aws_session_token")), f"the profile {name}"
    return None, f"the machine's role, because neither AWS_ACCESS_KEY_ID nor the profile {name} has keys"


def _read_profile(name: str, environment: Mapping[str, str]) -> dict[str, str] | None:
    """Return the values of a profile, or None if no file has it. A file that cannot be opened counts as empty."""
    directory = os.path.join(environment.get("HOME") or os.path.expanduser("~"), ".aws")
    config = environment.get("AWS_CONFIG_FILE") or os.path.join(directory, "config")
    credentials = environment.get("AWS_SHARED_CREDENTIALS_FILE") or os.path.join(directory, "credentials")
    values: dict[str, str] = {}
    is_found = False
    unprefixed = [(config, name)] if name == "default" else []
    for path, section in (*unprefixed, (config, f"profile {name}"), (credentials, name)):
        parser = configparser.RawConfigParser(strict=False)
        try:
            parser.read(os.path.expanduser(path), encoding="utf-8")
        except (configparser.Error, UnicodeError):
            # The parser's message quotes the line, which may hold a secret.
            raise StoreError(f"{path} is malformed: it takes lines such as [default] and key = value") from None
        if parser.has_section(section):
            is_found = True
            values.update(parser[section])
        # A profile may name a section with an endpoint for each service, in indented lines.
        services = parser.get(f"services {values.get('services')}", "s3", fallback="")
        if match := re.search(r"^endpoint_url\s*=\s*(\S+)", services, re.MULTILINE):
            values["endpoint_url"] = match[1]
    return values if is_found else None
