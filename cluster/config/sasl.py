"""By which mechanisms clients log in on a listener, and what is needed for each. Pure.

Kafka keeps the users of PLAIN in the options of a login module; there is a plain key for those who have none to paste.
Those of SCRAM are in the metadata, and OAUTHBEARER takes anybody whom a token names.
"""

from collections.abc import Mapping
from dataclasses import field
from typing import Final

from cluster.config.properties import BrokerProperties
from cluster.config.tls import check_classes
from cluster.config.values import ConfigError
from cluster.security.jaas import JaasError, LoginModule, parse
from cluster.value_class import value_class

PLAIN: Final = "PLAIN"
OAUTHBEARER: Final = "OAUTHBEARER"
MECHANISMS: Final = (PLAIN, "SCRAM-SHA-256", "SCRAM-SHA-512", OAUTHBEARER)

_SECURITY: Final = "org.apache.kafka.common.security."
#: What a login module is for.
_MODULES: Final = {
    f"{_SECURITY}plain.PlainLoginModule": (PLAIN,),
    f"{_SECURITY}scram.ScramLoginModule": ("SCRAM-SHA-256", "SCRAM-SHA-512"),
    f"{_SECURITY}oauthbearer.OAuthBearerLoginModule": (OAUTHBEARER,),
}
_UNSECURED: Final = f"{_SECURITY}oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler"
#: Kafka's own handlers, under their names in all of its releases.
_HANDLERS: Final = {
    PLAIN: (f"{_SECURITY}plain.internals.PlainServerCallbackHandler",),
    "SCRAM-SHA-256": (f"{_SECURITY}scram.internals.ScramServerCallbackHandler",),
    "SCRAM-SHA-512": (f"{_SECURITY}scram.internals.ScramServerCallbackHandler",),
    OAUTHBEARER: (
        f"{_SECURITY}oauthbearer.OAuthBearerValidatorCallbackHandler",
        f"{_SECURITY}oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
        _UNSECURED,
    ),
}
_VALIDATORS: Final = (
    f"{_SECURITY}oauthbearer.DefaultJwtValidator",
    f"{_SECURITY}oauthbearer.BrokerJwtValidator",
)
#: An option of the login module that names a user of PLAIN.
_USER_OPTION: Final = "user_"


@value_class(frozen=True, slots=True, kw_only=True)
class KeySetSettings:
    """Where the keys are that tokens are signed with, and how often they are read."""

    url: str
    refresh_ms: int
    retry_ms: int
    retry_ms_max: int


@value_class(frozen=True, slots=True, kw_only=True)
class TokenSettings:
    """Which tokens of OAUTHBEARER are believed."""

    #: None: tokens are not signed, and whoever comes is whom they say. For development.
    keys: KeySetSettings | None
    #: Empty: a token must not be for anybody in particular.
    audiences: tuple[str, ...]
    issuer: str | None
    scope_claim: str
    #: All of them must be in the token.
    required_scope: frozenset[str]
    user_claim: str
    clock_skew_ms: int


@value_class(frozen=True, slots=True, kw_only=True)
class MechanismSettings:
    """Of one mechanism on one listener."""

    #: How long a login holds; 0 is for ever.
    session_ms_max: int
    #: Name -> password, for PLAIN.
    users: Mapping[str, str] = field(default_factory=dict, repr=False)
    #: For OAUTHBEARER.
    tokens: TokenSettings | None = None
    #: The options of the login module with which this node logs in to other nodes.
    username: str | None = None
    password: str | None = field(default=None, repr=False)


@value_class(frozen=True, slots=True, kw_only=True)
class SaslSettings:
    """Of one listener."""

    #: By name, in the order in which clients are told of them; never empty.
    mechanisms: Mapping[str, MechanismSettings]
    #: Largest request of a client that is not logged in.
    request_bytes_max: int


def sasl_settings(
    properties: BrokerProperties, listener: str, protocol: str, only: str | None = None
) -> SaslSettings | None:
    """For a listener that speaks `protocol`, None without SASL. Raises ConfigError.

    `only` names one mechanism to use in place of `sasl.enabled.mechanisms`.
    """
    if protocol not in ("SASL_PLAINTEXT", "SASL_SSL"):
        return None
    names = (only,) if only else properties.of_listener(listener).list("sasl.enabled.mechanisms")
    for name in names:
        if name not in MECHANISMS:
            what = "is what Kafka takes when none is named, and needs Kerberos" if name == "GSSAPI" else "is not there"
            raise ConfigError(
                f"sasl.enabled.mechanisms of listener {listener}: {name} {what}; write some of {', '.join(MECHANISMS)}"
            )
    if not names:
        raise ConfigError(f"sasl.enabled.mechanisms of listener {listener} is empty: nobody could log in")
    return SaslSettings(
        mechanisms={name: _mechanism(properties, listener, name) for name in names},
        request_bytes_max=properties.of_listener(listener).integer("sasl.server.max.receive.size"),
    )


def _mechanism(properties: BrokerProperties, listener: str, name: str) -> MechanismSettings:
    own = properties.of_listener(listener, name)
    check_classes(own, listener, {"principal.builder.class": f"{_SECURITY}authenticator.DefaultKafkaPrincipalBuilder"})
    handler = own.string("sasl.server.callback.handler.class")
    if handler and handler not in _HANDLERS[name]:
        # Set for all mechanisms, it may be meant for another one; a class that nobody knows is meant for some.
        if any(handler in known for known in _HANDLERS.values()):
            handler = None
        else:
            raise ConfigError(
                f"sasl.server.callback.handler.class={handler} is refused, as there is no Java here that could run it: "
                f"{name} on listener {listener} is checked by this server itself; remove the key"
            )
    module = _login_module(own, listener, name)
    options = {} if module is None else module.options
    return MechanismSettings(
        session_ms_max=own.integer("connections.max.reauth.ms"),
        users=_users(own, options) if name == PLAIN else {},
        tokens=_tokens(own, listener, options, handler) if name == OAUTHBEARER else None,
        username=options.get("username"),
        password=options.get("password"),
    )


def _login_module(own: BrokerProperties, listener: str, mechanism: str) -> LoginModule | None:
    """The module that is configured for a mechanism, if there is one."""
    text = own.string("sasl.jaas.config")
    if not text:
        return None
    try:
        module = parse(text)
    except JaasError as error:
        raise ConfigError(f"sasl.jaas.config of {mechanism} on listener {listener} {error}") from None
    if module.name not in _MODULES:
        raise ConfigError(
            f"sasl.jaas.config of {mechanism} on listener {listener} names {module.name[:200]!r}, which cannot run "
            f"here: there are {', '.join(_MODULES)}"
        )
    if mechanism in _MODULES[module.name]:
        return module
    if "sasl.jaas.config" in own.own_of_listener(listener, mechanism):
        raise ConfigError(
            f"sasl.jaas.config of {mechanism} on listener {listener} names {module.name}, which is for "
            f"{' and '.join(_MODULES[module.name])}"
        )
    return None


def _users(own: BrokerProperties, options: Mapping[str, str]) -> dict[str, str]:
    users = {}
    for number, entry in enumerate((own.string("blumfeld.sasl.plain.users") or "").split(","), start=1):
        name, colon, password = entry.strip().partition(":")
        if not colon and not name:
            continue
        if not name or not password:
            raise ConfigError(f"blumfeld.sasl.plain.users: entry {number} is not name:password")
        users[name] = password
    users |= {
        name.removeprefix(_USER_OPTION): value for name, value in options.items() if name.startswith(_USER_OPTION)
    }
    return users


def _tokens(own: BrokerProperties, listener: str, options: Mapping[str, str], handler: str | None) -> TokenSettings:
    validator = own.string("sasl.oauthbearer.jwt.validator.class")
    if validator and validator not in _VALIDATORS:
        raise ConfigError(
            f"sasl.oauthbearer.jwt.validator.class={validator} is refused, as there is no Java here that could run it: "
            "remove the key"
        )
    url = own.string("sasl.oauthbearer.jwks.endpoint.url")
    if handler == _UNSECURED or (not url and any(name.startswith("unsecured") for name in options)):
        if url:
            raise ConfigError(
                f"listener {listener} has sasl.oauthbearer.jwks.endpoint.url, but takes tokens without a signature by "
                "sasl.server.callback.handler.class: remove one of them"
            )
        return _unsecured_tokens(listener, options)
    if not url:
        raise ConfigError(
            f"OAUTHBEARER on listener {listener} needs sasl.oauthbearer.jwks.endpoint.url, with the keys that tokens "
            "are signed with. For development, tokens without a signature are taken with the option "
            'unsecuredValidatorPrincipalClaimName="sub" of OAuthBearerLoginModule in sasl.jaas.config'
        )
    if not url.startswith(("http://", "https://", "file:")):
        raise ConfigError(f"sasl.oauthbearer.jwks.endpoint.url of listener {listener} is none of http, https and file")
    return TokenSettings(
        keys=KeySetSettings(
            url=url,
            refresh_ms=own.integer("sasl.oauthbearer.jwks.endpoint.refresh.ms"),
            retry_ms=own.integer("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms"),
            retry_ms_max=own.integer("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms"),
        ),
        audiences=own.list("sasl.oauthbearer.expected.audience"),
        issuer=own.string("sasl.oauthbearer.expected.issuer") or None,
        scope_claim=own.string("sasl.oauthbearer.scope.claim.name") or "scope",
        required_scope=frozenset(),
        user_claim=own.string("sasl.oauthbearer.sub.claim.name") or "sub",
        clock_skew_ms=1000 * own.integer("sasl.oauthbearer.clock.skew.seconds"),
    )


def _unsecured_tokens(listener: str, options: Mapping[str, str]) -> TokenSettings:
    skew = options.get("unsecuredValidatorAllowableClockSkewMs", "").strip() or "0"
    if not (skew.isascii() and skew.isdigit() and len(skew) < 10):
        raise ConfigError(f"unsecuredValidatorAllowableClockSkewMs of listener {listener} is no number of milliseconds")
    return TokenSettings(
        keys=None,
        audiences=(),
        issuer=None,
        scope_claim=options.get("unsecuredValidatorScopeClaimName", "").strip() or "scope",
        required_scope=frozenset(options.get("unsecuredValidatorRequiredScope", "").split()),
        user_claim=options.get("unsecuredValidatorPrincipalClaimName", "").strip() or "sub",
        clock_skew_ms=int(skew),
    )
