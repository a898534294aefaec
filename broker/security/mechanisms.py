"""The mechanisms by which clients log in on a listener, made of its settings. Pure."""

from collections import Counter
from collections.abc import Callable, Mapping
from typing import Protocol

from broker.security.login import Exchange, Mechanism
from broker.security.plain import PlainExchange
from broker.security.scram import CredentialForm, Credentials, ScramExchange
from cluster.config.sasl import PLAIN, MechanismSettings, SaslSettings, TokenSettings
from cluster.ids import Uuid
from cluster.metadata.image import MetadataImage
from cluster.security.scram import ScramCredential, ScramMechanism

_SCRAM = {mechanism.sasl_name: mechanism for mechanism in ScramMechanism}


class Images(Protocol):
    @property
    def image(self) -> MetadataImage: ...


class MetadataCredentials:
    """What the metadata knows of passwords: `Credentials`.

    `secret` is used in old clusters that have none of their own: there each broker makes up salts for itself.
    """

    def __init__(self, images: Callable[[], Images], secret: Uuid) -> None:
        self._images = images
        self._secret = secret
        #: By mechanism, of the credentials that were there when somebody asked last.
        self._forms: dict[ScramMechanism, CredentialForm] = {}
        self._counted: Mapping[tuple[str, ScramMechanism], ScramCredential] = {}

    def scram_credential(self, user: str, mechanism: ScramMechanism) -> ScramCredential | None:
        return self._images().image.scram_credentials.get((user, mechanism))

    def decoy_key(self) -> bytes:
        # Nodes tell it each other, and no client.
        return self._images().image.founding_id or self._secret

    def usual_form(self, mechanism: ScramMechanism) -> CredentialForm:
        known = self._images().image.scram_credentials
        if known is not self._counted:
            self._counted = known
            self._forms.clear()
        if mechanism not in self._forms:
            forms = Counter(
                CredentialForm(len(each.salt), each.iterations)
                for (_, kind), each in known.items()
                if kind is mechanism
            )
            self._forms[mechanism] = max(forms, key=lambda form: (forms[form], form), default=CredentialForm())
        return self._forms[mechanism]


def build_mechanisms(
    settings: SaslSettings,
    *,
    credentials: Credentials,
    new_nonce: Callable[[], str],
    token_exchange: Callable[[TokenSettings], Callable[[], Exchange]],
) -> dict[str, Mechanism]:
    """By name. `token_exchange` is asked for what few listeners have: who checks tokens."""

    def begin(name: str, own: MechanismSettings) -> Callable[[], Exchange]:
        if name == PLAIN:
            return lambda: PlainExchange(own.users)
        if name in _SCRAM:
            return lambda: ScramExchange(_SCRAM[name], credentials, new_nonce)
        assert own.tokens is not None, "it is the mechanism that has them"
        return token_exchange(own.tokens)

    mechanisms: Mapping[str, MechanismSettings] = settings.mechanisms
    return {
        name: Mechanism(begin=begin(name, own), session_ms_max=own.session_ms_max) for name, own in mechanisms.items()
    }
