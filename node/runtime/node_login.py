"""SASL authentication between nodes, reusing the client's and the broker's mechanism implementations.

The login is the first stream of a connection and authenticates the whole connection. The caller sends the mechanism
name and then its tokens, one per message. The server responds to each token or ends the stream with an error.
"""

import asyncio
import secrets
from collections.abc import Callable

from broker.security import plain, scram
from broker.security.login import Authenticated, Challenge, Exchange, LoginFailure
from broker.security.login_backoff import LoginBackoff
from client.security import mechanisms
from cluster.config.node_links import NodeLogin
from cluster.config.properties import BrokerProperties
from cluster.config.sasl import PLAIN
from cluster.host.clock import SystemClock
from cluster.metadata.image import MetadataImage
from cluster.net.node_security import LoginFailed
from cluster.seams import Stream
from cluster.security.initial_users import parse_initial_users
from cluster.security.principals import user
from cluster.security.scram import ITERATIONS_MIN, ScramCredential, ScramMechanism, credential, salted_password

_SALT_SIZE = 16


class NodeSasl:
    """The client and server sides of SASL for one link."""

    def __init__(self, login: NodeLogin, properties: BrokerProperties) -> None:
        self.principal = user(login.username)
        self._login = login
        self._clock = SystemClock()
        self._failure_delay_ms = properties.integer("connection.failed.authentication.delay.ms")
        self._backoff = LoginBackoff(self._failure_delay_ms)
        self._scram = None if login.mechanism == PLAIN else _Scram(login, properties)

    def is_stored(self, image: MetadataImage, principal: str) -> bool:
        """Return whether the metadata has the credential with which `principal` logs in on this link."""
        name = principal.removeprefix(user(""))
        return self._scram is not None and (name, self._scram.mechanism) in image.scram_credentials

    async def log_in(self, stream: Stream) -> None:
        """Log in to another node. Raises LoginFailed and StreamBroken."""
        login = self._login
        exchange: mechanisms.Exchange = (
            mechanisms.PlainExchange(login.username, login.password) if self._scram is None else self._scram.client()
        )
        await stream.send(login.mechanism.encode())
        token: bytes | None = exchange.first
        while token is not None:
            await stream.send(token)
            try:
                token = exchange.reply(await stream.recv())
            except mechanisms.ExchangeFailed as error:
                raise LoginFailed(str(error)) from None

    async def serve_login(
        self,
        stream: Stream,
        host: str,
        image: MetadataImage,
        on_authenticated: Callable[[str], None],
        *,
        prefers_own_password: bool = False,
    ) -> None:
        """Authenticate a caller at `host`. `on_authenticated` receives its principal before the final response is sent.

        With `prefers_own_password`, this node's own SCRAM user is checked against its config rather than `image`.

        Raises StreamBroken, or LoginFailed with a message for the caller and, as its cause, a message for the log.
        """
        login = self._login
        if await stream.recv() != login.mechanism.encode():
            raise LoginFailed(f"this node expects the mechanism {login.mechanism} from other nodes")
        users = {**login.users, login.username: login.password}
        exchange: Exchange = (
            plain.PlainExchange(users) if self._scram is None else self._scram.server(image, prefers_own_password)
        )
        while True:
            token = await stream.recv()
            await asyncio.sleep(self._backoff.wait_ms(host, self._clock.now_ms()) / 1000)
            step = exchange.on_token(token, self._clock.wall_ms())
            if isinstance(step, LoginFailure):
                self._backoff.on_failure(host, self._clock.now_ms())
                await asyncio.sleep(self._failure_delay_ms / 1000)
                raise LoginFailed(step.client_message) from LoginFailed(step.reason)
            if isinstance(step, Authenticated):
                on_authenticated(user(step.name))
                await stream.send(step.data)
                return
            assert isinstance(step, Challenge), "only OAUTHBEARER returns other steps"
            await stream.send(step.data)


class _Scram:
    """Creates the SCRAM exchanges of one link."""

    def __init__(self, login: NodeLogin, properties: BrokerProperties) -> None:
        self._login = login
        self.mechanism = mechanism = next(each for each in ScramMechanism if each.sasl_name == login.mechanism)
        self._passwords = mechanisms.SaltedPasswords(mechanism, login.password)
        self._decoy_key = secrets.token_bytes(_SALT_SIZE)
        initial_users = parse_initial_users(
            properties.string("blumfeld.first.users") or "", lambda: secrets.token_bytes(_SALT_SIZE)
        )
        salt = secrets.token_bytes(_SALT_SIZE)
        salted = salted_password(mechanism, login.password, salt, ITERATIONS_MIN)
        #: The users in this node's config, who can log in before there is any metadata.
        self._configured = {
            **{each.name: each.credential for each in initial_users if each.mechanism is mechanism},
            login.username: credential(mechanism, salted, salt, ITERATIONS_MIN),
        }

    def client(self) -> mechanisms.ScramExchange:
        return mechanisms.ScramExchange(self.mechanism, self._login.username, self._passwords, _nonce())

    def server(self, image: MetadataImage, prefers_own_password: bool) -> scram.ScramExchange:
        users = self._configured if not image.cluster_id else self._own_user()
        known = _KnownUsers(image, users, self._decoy_key, self._login.username if prefers_own_password else None)
        return scram.ScramExchange(self.mechanism, known, _nonce)

    def _own_user(self) -> dict[str, ScramCredential]:
        return {self._login.username: self._configured[self._login.username]}


class _KnownUsers:
    """Implements `scram.Credentials`. Looks up a user in the metadata first, then in `configured`."""

    def __init__(
        self, image: MetadataImage, configured: dict[str, ScramCredential], decoy_key: bytes, pinned: str | None
    ) -> None:
        #: A user that is looked up in `configured` only.
        self._pinned = pinned
        self._image = image
        self._configured = configured
        self._decoy_key = decoy_key

    def scram_credential(self, user: str, mechanism: ScramMechanism) -> ScramCredential | None:
        if user == self._pinned:
            return self._configured[user]
        return self._image.scram_credentials.get((user, mechanism)) or self._configured.get(user)

    def decoy_key(self) -> bytes:
        return self._decoy_key

    def most_common_params(self, mechanism: ScramMechanism) -> scram.CredentialParams:
        return scram.CredentialParams()


def _nonce() -> str:
    return secrets.token_urlsafe(24)
