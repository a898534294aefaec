"""Builds the SASL mechanisms of a listener from its settings."""

from collections import Counter
from collections.abc import Callable, Mapping

from broker.metadata.cluster_view import Images
from broker.security.login import Exchange, Mechanism
from broker.security.plain import PlainExchange
from broker.security.scram import CredentialParams, Credentials, ScramExchange
from cluster.config.sasl import PLAIN, MechanismSettings, SaslSettings, TokenSettings
from cluster.ids import Uuid
from cluster.security.scram import ScramCredential, ScramMechanism

_SCRAM = {mechanism.sasl_name: mechanism for mechanism in ScramMechanism}


class MetadataCredentials:
    """The SCRAM credentials in the metadata; implements `Credentials`.

    Unknown users get a decoy salt, which is derived from a secret that all nodes share. Old clusters have no such
    secret and use `secret` instead, so each of their brokers derives different decoy salts.
    """

    def __init__(self, images: Callable[[], Images], secret: Uuid) -> None:
        self._images = images
        self._secret = secret
        #: The most common salt size and iteration count for each mechanism, computed from `_counted`.
        self._common_params: dict[ScramMechanism, CredentialParams] = {}
        self._counted: Mapping[tuple[str, ScramMechanism], ScramCredential] = {}

    def scram_credential(self, user: str, mechanism: ScramMechanism) -> ScramCredential | None:
        return self._images().image.scram_credentials.get((user, mechanism))

    def decoy_key(self) -> bytes:
        # This random id is created when the cluster is bootstrapped. All nodes know it, and no client does.
        return self._images().image.founding_id or self._secret

    def most_common_params(self, mechanism: ScramMechanism) -> CredentialParams:
        credentials = self._images().image.scram_credentials
        if credentials is not self._counted:
            self._counted = credentials
            self._common_params.clear()
        if mechanism not in self._common_params:
            counts = Counter(
                CredentialParams(len(each.salt), each.iterations)
                for (_, kind), each in credentials.items()
                if kind is mechanism
            )
            self._common_params[mechanism] = max(
                counts, key=lambda params: (counts[params], params), default=CredentialParams()
            )
        return self._common_params[mechanism]


def build_mechanisms(
    settings: SaslSettings,
    *,
    credentials: Credentials,
    new_nonce: Callable[[], str],
    token_exchange: Callable[[TokenSettings], Callable[[], Exchange]],
) -> dict[str, Mechanism]:
    """Return the mechanisms by name. `token_exchange` builds the validator for OAUTHBEARER, if that is enabled."""

    def begin(name: str, mechanism_settings: MechanismSettings) -> Callable[[], Exchange]:
        if name == PLAIN:
            return lambda: PlainExchange(mechanism_settings.users)
        if name in _SCRAM:
            return lambda: ScramExchange(_SCRAM[name], credentials, new_nonce)
        assert mechanism_settings.tokens is not None, "OAUTHBEARER has token settings"
        return token_exchange(mechanism_settings.tokens)

    mechanisms: Mapping[str, MechanismSettings] = settings.mechanisms
    return {
        name: Mechanism(begin=begin(name, mechanism_settings), session_ms_max=mechanism_settings.session_ms_max)
        for name, mechanism_settings in mechanisms.items()
    }
