"""HTTP Basic logins for the schema registry and the REST proxy, which keep no users and ask the cluster instead."""

import asyncio
import base64
from collections.abc import Awaitable, Callable, Hashable
from dataclasses import replace
from typing import Final, Generic, NamedTuple, TypeVar
from weakref import WeakValueDictionary

from client.config import ClientConfig
from client.errors import AuthenticationError
from client.network.client import Cluster
from cluster.config.addresses import is_loopback
from cluster.config.values import ConfigError
from cluster.errors import ErrorCode
from cluster.tasks.await_shared import await_shared
from cluster.wire.messages.metadata import MetadataRequest, MetadataResponse

#: A changed password or a removed right takes effect after this time.
REMEMBERED_MS: Final = 30_000
CONCURRENT_LOGINS_MAX: Final = 4
NO_LOGIN: Final = "Unauthorized: authenticate as a user of the cluster, with HTTP Basic"
WRONG_LOGIN: Final = "Unauthorized: the cluster has no user with this name and password"
_MECHANISMS: Final = ("SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN")

ResultT = TypeVar("ResultT")


class Login(NamedTuple):
    #: The SASL mechanism with which the cluster has accepted the password.
    mechanism: str
    response: MetadataResponse


class LoginQueue(Generic[ResultT]):
    """Limits the checks of passwords that run at once, so that no sender delays the checks of other users.

    Equal requests share one check, a user has one check at a time, and the check of a password that has been accepted
    before never waits for the others.
    """

    def __init__(self) -> None:
        self._checks: dict[Hashable, asyncio.Task[ResultT]] = {}
        self._users: WeakValueDictionary[tuple[str, bool], asyncio.Lock] = WeakValueDictionary()
        self._places = {is_known: asyncio.Semaphore(CONCURRENT_LOGINS_MAX) for is_known in (False, True)}

    async def run(
        self, check: Callable[[], Awaitable[ResultT]], key: Hashable, user: str, *, is_known: bool, timeout_s: float
    ) -> ResultT:
        """`key` identifies equal requests. Raises TimeoutError, and what `check` raises."""

        async def in_turn() -> ResultT:
            turn = self._users.setdefault((user, is_known), asyncio.Lock())
            try:
                async with asyncio.timeout(timeout_s), turn, self._places[is_known]:
                    return await check()
            finally:
                del self._checks[key]

        if key not in self._checks:
            self._checks[key] = asyncio.create_task(in_turn(), name="check of a password")
        return await await_shared(self._checks[key])


def needs_login(client: ClientConfig, host: str, *, has_certificate: bool, server: str, instead: str) -> bool:
    """Raises ConfigError if `server` on `host` would give away its own rights or its users' passwords.

    `instead` ends that message with the way to serve callers without a login.
    """
    has_key = client.ssl_keystore_location or client.ssl_keystore_key or client.ssl_key_location
    if not (client.uses_sasl or (client.uses_tls and has_key)):
        return False
    if not client.uses_sasl:
        raise ConfigError(f"{server} checks passwords only on a SASL listener: connect it to one, {instead}")
    if not has_certificate and not is_loopback(host):
        raise ConfigError(f"passwords need TLS on {host or 'all addresses'}: give {server} a key store, {instead}")
    return True


def read_basic(header: str) -> tuple[str, str] | None:
    """Return the user and the password of an Authorization header, or None if it has no such pair."""
    scheme, _, encoded = header.partition(" ")
    try:
        user, _, password = base64.b64decode(encoded.strip(), validate=True).decode().partition(":")
    except ValueError:
        return None
    is_valid = scheme.lower() == "basic" and user and password and "\0" not in user + password
    return (user, password) if is_valid else None


async def log_in(own: ClientConfig, user: str, password: str, request: MetadataRequest) -> Login | None:
    """Send `request` as that user. Return None if the cluster refuses the password. Raises KafkaError."""
    # PLAIN shows the password to the network, so without TLS it is used only if the server itself uses it.
    mechanisms = [each for each in _MECHANISMS if each != "PLAIN" or own.uses_tls or each == own.sasl_mechanism]
    for mechanism in sorted(mechanisms, key=lambda each: each != own.sasl_mechanism):
        cluster = Cluster(
            replace(own, sasl_mechanism=mechanism, sasl_username=user, sasl_password=password, sasl_jaas_config="")
        )
        try:
            return Login(mechanism, await (await cluster.any_connection()).call(request))
        except AuthenticationError as error:
            if error.code not in (ErrorCode.SASL_AUTHENTICATION_FAILED, ErrorCode.UNSUPPORTED_SASL_MECHANISM):
                raise
        finally:
            await cluster.close()
    return None
