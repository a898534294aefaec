"""Sets up SASL for all listeners of a broker, and refreshes the OAuth keys in the background."""

from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Final

from broker.metadata.cluster_view import Images
from broker.network.limits import ConnectionLimits
from broker.network.sasl_session import SaslAuthenticator
from broker.security.login import Exchange
from broker.security.login_backoff import LoginBackoff
from broker.security.mechanisms import MetadataCredentials, build_mechanisms
from cluster.config.node import BoundListener
from cluster.config.properties import BrokerProperties
from cluster.config.sasl import TokenSettings
from cluster.ids import format_uuid
from cluster.seams import Clock, Rng, Spawner

if TYPE_CHECKING:
    from broker.security.jwks import KeySet

_DELAY: Final = "connection.failed.authentication.delay.ms"


class SaslSetup:
    """Builds the authenticator of each SASL listener.

    `images` provides the SCRAM credentials. `fetch` reads a JWKS URL; it is needed only for signed tokens.
    """

    def __init__(
        self,
        *,
        properties: BrokerProperties,
        limits: ConnectionLimits,
        images: Callable[[], Images],
        fetch: Callable[[str], Awaitable[bytes]] | None,
        clock: Clock,
        rng: Rng,
    ) -> None:
        self._properties = properties
        self._limits = limits
        self._fetch = fetch
        self._clock = clock
        self._rng = rng
        self._images = images
        #: Shared by all listeners, so that an address backs off on all of them.
        self._backoff = LoginBackoff(properties.integer(_DELAY))
        self._key_sets: list[KeySet] = []

    def authenticator(self, listener: BoundListener) -> SaslAuthenticator | None:
        """Return the authenticator of a listener; None if the listener has no SASL."""
        sasl = listener.sasl
        if sasl is None:
            return None
        return SaslAuthenticator(
            protocol=listener.advertised.security_protocol,
            mechanisms=build_mechanisms(
                sasl,
                credentials=MetadataCredentials(self._images, self._rng.uuid()),
                new_nonce=lambda: format_uuid(self._rng.uuid()),
                token_exchange=self._token_exchange,
            ),
            limits=ConnectionLimits(
                request_bytes=min(sasl.request_bytes_max, self._limits.request_bytes),
                queued_bytes=self._limits.queued_bytes,
                requests=1,
            ),
            backoff=self._backoff,
            failure_delay_ms=self._properties.integer(_DELAY),
            clock=self._clock,
        )

    async def start(self, spawner: Spawner) -> None:
        """Start refreshing the OAuth keys, and wait until all are loaded: Java clients do not retry a failed login."""
        for number, keys in enumerate(self._key_sets):
            spawner.spawn(keys.run(), f"token-keys-{number}")
        for keys in self._key_sets:
            await keys.wait_for_keys()

    def _token_exchange(self, settings: TokenSettings) -> Callable[[], Exchange]:
        # Imported here, because few brokers need these libraries.
        from broker.security.jwks import KeySet
        from broker.security.oauthbearer import OAuthBearerExchange
        from broker.security.tokens import SignedTokens, UnsignedTokens

        if settings.keys is None:
            unsigned = UnsignedTokens(settings)
            return lambda: OAuthBearerExchange(unsigned)
        assert self._fetch is not None, "signed tokens need a way to fetch keys"
        keys = KeySet(settings.keys, self._fetch, self._clock)
        self._key_sets.append(keys)
        signed = SignedTokens(settings, keys)
        return lambda: OAuthBearerExchange(signed, keys.watch())
