"""The SASL mechanisms of a listener and the settings of each. No I/O.

PLAIN users come from the options of a login module, as in Kafka, or from the simpler `blumfeld.sasl.plain.users`. SCRAM
users are stored in the cluster metadata. OAUTHBEARER accepts any user named in a valid token.
"""

from collections.abc import Mapping
from dataclasses import field
from typing import Final

from cluster.config.properties import BrokerProperties
from cluster.config.tls import check_classes
from cluster.config.values import ConfigError
from cluster.security.jaas import JaasError, LoginModule, parse
from cluster.structures.value_class import value_class

PLAIN: Final = "PLAIN"
OAUTHBEARER: Final = "OAUTHBEARER"
MECHANISMS: Final = (PLAIN, "SCRAM-SHA-256", "SCRAM-SHA-512", OAUTHBEARER)

_SECURITY: Final = "org.apache.kafka.common.security."
#: The mechanisms that each login module supports.
_MODULES: Final = {
    f"{_SECURITY}plain.PlainLoginModule": (PLAIN,),
    f"{_SECURITY}scram.ScramLoginModule": ("SCRAM-SHA-256", "SCRAM-SHA-512"),
    f"{_SECURITY}oauthbearer.OAuthBearerLoginModule": (OAUTHBEARER,),
}
_UNSECURED: Final = f"{_SECURITY}oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler"
#: Kafka's built-in callback handlers, including their names in earlier Kafka releases.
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
#: Prefix of the login module options that define PLAIN users.
_USER_OPTION: Final = "user_"


@value_class(frozen=True, slots=True, kw_only=True)
class JwksSettings:
    """The location of the JWKS (the keys that sign tokens), and its refresh and retry intervals."""

    url: str
    refresh_ms: int
    retry_ms: int
    retry_ms_max: int


@value_class(frozen=True, slots=True, kw_only=True)
class TokenSettings:
    """The settings for validating OAUTHBEARER tokens."""

    #: None means that unsigned tokens are accepted, so a client can claim any identity. For development only.
    keys: JwksSettings | None
    #: The accepted audiences. If empty, a token must not have an audience. None accepts any.
    audiences: tuple[str, ...] | None
    issuer: str | None
    scope_claim: str
    #: The scopes that every token must have.
    required_scope: frozenset[str]
    user_claim: str
    clock_skew_ms: int


@value_class(frozen=True, slots=True, kw_only=True)
class MechanismSettings:
    """The settings of one SASL mechanism on one listener."""

    #: The time after which a client must reauthenticate; 0 means never.
    session_ms_max: int
    #: Passwords by user name, for PLAIN.
    users: Mapping[str, str] = field(default_factory=dict, repr=False)
    #: For OAUTHBEARER.
    tokens: TokenSettings | None = None
    #: The credentials from the login module, with which this node authenticates to other nodes.
    username: str | None = None
    password: str | None = field(default=None, repr=False)


@value_class(frozen=True, slots=True, kw_only=True)
class SaslSettings:
    """The SASL settings of one listener."""

    #: The enabled mechanisms by name, in the order in which they are advertised. Never empty.
    mechanisms: Mapping[str, MechanismSettings]
    #: Maximum request size before authentication.
    request_bytes_max: int


def sasl_settings(
    properties: BrokerProperties, listener: str, protocol: str, only: str | None = None
) -> SaslSettings | None:
    """Return the SASL settings of a listener, or None if `protocol` does not use SASL. Raises ConfigError.

    If `only` is given, that mechanism is used instead of `sasl.enabled.mechanisms`.
    """
    if protocol not in ("SASL_PLAINTEXT", "SASL_SSL"):
        return None
    names = (only,) if only else properties.for_listener(listener).list("sasl.enabled.mechanisms")
    for name in names:
        if name not in MECHANISMS:
            problem = "is Kafka's default and needs Kerberos" if name == "GSSAPI" else "is not supported"
            raise ConfigError(
                f"sasl.enabled.mechanisms of listener {listener}: {name} {problem}; choose from {', '.join(MECHANISMS)}"
            )
    if not names:
        raise ConfigError(f"sasl.enabled.mechanisms of listener {listener} is empty: no client could authenticate")
    return SaslSettings(
        mechanisms={name: _mechanism(properties, listener, name) for name in names},
        request_bytes_max=properties.for_listener(listener).integer("sasl.server.max.receive.size"),
    )


def _mechanism(properties: BrokerProperties, listener: str, name: str) -> MechanismSettings:
    scoped = properties.for_listener(listener, name)
    check_classes(
        scoped, listener, {"principal.builder.class": f"{_SECURITY}authenticator.DefaultKafkaPrincipalBuilder"}
    )
    handler = scoped.string("sasl.server.callback.handler.class")
    if handler and handler not in _HANDLERS[name]:
        # A built-in handler may be meant for another mechanism, so ignore it. Reject any other class.
        if any(handler in known for known in _HANDLERS.values()):
            handler = None
        else:
            cure = ", and set sasl.oauthbearer.jwks.endpoint.url to verify signatures" if name == OAUTHBEARER else ""
            raise ConfigError(
                f"sasl.server.callback.handler.class={handler} is not supported, because Java classes cannot be "
                f"loaded: {name} on listener {listener} uses the built-in handler; remove the key{cure}"
            )
    module = _login_module(scoped, listener, name)
    options = {} if module is None else module.options
    return MechanismSettings(
        session_ms_max=scoped.integer("connections.max.reauth.ms"),
        users=_users(scoped, options) if name == PLAIN else {},
        tokens=_tokens(scoped, listener, options, handler) if name == OAUTHBEARER else None,
        username=options.get("username"),
        password=options.get("password"),
    )


def _login_module(scoped: BrokerProperties, listener: str, mechanism: str) -> LoginModule | None:
    """Return the login module that is configured for `mechanism`, if any."""
    text = scoped.string("sasl.jaas.config")
    if not text:
        return None
    try:
        module = parse(text)
    except JaasError as error:
        raise ConfigError(f"sasl.jaas.config of {mechanism} on listener {listener} {error}") from None
    if module.name not in _MODULES:
        raise ConfigError(
            f"sasl.jaas.config of {mechanism} on listener {listener} names {module.name[:200]!r}, which is not "
            f"supported: use one of {', '.join(_MODULES)}"
        )
    if mechanism in _MODULES[module.name]:
        return module
    if "sasl.jaas.config" in scoped.listener_overrides(listener, mechanism):
        raise ConfigError(
            f"sasl.jaas.config of {mechanism} on listener {listener} names {module.name}, which is for "
            f"{' and '.join(_MODULES[module.name])}"
        )
    return None


def _users(scoped: BrokerProperties, options: Mapping[str, str]) -> dict[str, str]:
    users = {}
    for number, entry in enumerate((scoped.string("blumfeld.sasl.plain.users") or "").split(","), start=1):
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


def _tokens(scoped: BrokerProperties, listener: str, options: Mapping[str, str], handler: str | None) -> TokenSettings:
    validator = scoped.string("sasl.oauthbearer.jwt.validator.class")
    if validator and validator not in _VALIDATORS:
        raise ConfigError(
            f"sasl.oauthbearer.jwt.validator.class={validator} is not supported, because Java classes cannot be "
            "loaded: "
            "remove the key"
        )
    url = scoped.string("sasl.oauthbearer.jwks.endpoint.url")
    if not url and handler != _UNSECURED:
        # Kafka's login module needs an `unsecuredLogin` option also on listeners that verify signatures.
        strimzi = next((f"{name} in sasl.jaas.config" for name in options if name.startswith("oauth.")), None)
        if setting := "sasl.server.callback.handler.class" if handler else strimzi:
            raise ConfigError(
                f"OAUTHBEARER on listener {listener} needs sasl.oauthbearer.jwks.endpoint.url, with the keys that "
                f"tokens are signed with, because {setting} asks for verified tokens"
            )
    if handler == _UNSECURED or (not url and any(name.startswith("unsecured") for name in options)):
        if url:
            raise ConfigError(
                f"listener {listener} has sasl.oauthbearer.jwks.endpoint.url, but accepts unsigned tokens because of "
                "sasl.server.callback.handler.class: remove one of them"
            )
        return _unsecured_tokens(listener, options)
    if not url:
        raise ConfigError(
            f"OAUTHBEARER on listener {listener} needs sasl.oauthbearer.jwks.endpoint.url, with the keys that tokens "
            "are signed with. For development, accept unsigned tokens with the option "
            'unsecuredValidatorPrincipalClaimName="sub" of OAuthBearerLoginModule in sasl.jaas.config'
        )
    if not url.startswith(("http://", "https://", "file:")):
        raise ConfigError(f"sasl.oauthbearer.jwks.endpoint.url of listener {listener} must use http, https or file")
    issuer = scoped.string("sasl.oauthbearer.expected.issuer") or None
    if issuer is None and not scoped.boolean("sasl.oauthbearer.allow.unverified.issuer"):
        raise ConfigError(
            f"listener {listener} would accept the tokens of any issuer that shares these keys, such as another "
            "tenant: set sasl.oauthbearer.expected.issuer, or sasl.oauthbearer.allow.unverified.issuer=true"
        )
    accepts_any_audience = scoped.boolean("sasl.oauthbearer.allow.unverified.audience")
    return TokenSettings(
        keys=JwksSettings(
            url=url,
            refresh_ms=scoped.integer("sasl.oauthbearer.jwks.endpoint.refresh.ms"),
            retry_ms=scoped.integer("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms"),
            retry_ms_max=scoped.integer("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms"),
        ),
        audiences=scoped.list("sasl.oauthbearer.expected.audience") or (None if accepts_any_audience else ()),
        issuer=issuer,
        scope_claim=scoped.string("sasl.oauthbearer.scope.claim.name") or "scope",
        required_scope=frozenset(),
        user_claim=scoped.string("sasl.oauthbearer.sub.claim.name") or "sub",
        clock_skew_ms=1000 * scoped.integer("sasl.oauthbearer.clock.skew.seconds"),
    )


def _unsecured_tokens(listener: str, options: Mapping[str, str]) -> TokenSettings:
    skew = options.get("unsecuredValidatorAllowableClockSkewMs", "").strip() or "0"
    if not (skew.isascii() and skew.isdigit() and len(skew) < 10):
        raise ConfigError(
            f"unsecuredValidatorAllowableClockSkewMs of listener {listener} is not a time in milliseconds"
        )
    return TokenSettings(
        keys=None,
        audiences=(),
        issuer=None,
        scope_claim=options.get("unsecuredValidatorScopeClaimName", "").strip() or "scope",
        required_scope=frozenset(options.get("unsecuredValidatorRequiredScope", "").split()),
        user_claim=options.get("unsecuredValidatorPrincipalClaimName", "").strip() or "sub",
        clock_skew_ms=int(skew),
    )
