"""Blumfeld and Apache Kafka clusters that require authentication, with the same settings and users."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from confluent_kafka.admin import AdminClient

from tests.e2e.security.logins import CERTIFICATE, MECHANISMS, Login, librdkafka
from tests.e2e.security.secured import secured_cluster
from tests.e2e.security.token_issuer import AUDIENCE, ISSUER, TokenIssuer, token_issuer
from tests.interop.apache_kafka import running_kafka
from tests.unit.cluster.security.certificate_authority import Authority

#: admin is a super user; the others need ACLs.
USERS = ("admin", "alice", "bob")

_LISTENERS = {"PLAINTEXT": "PLAINTEXT", "SECURE": "SASL_SSL", "MUTUAL": "SSL"}
_SASL = [name for name in MECHANISMS if name != CERTIFICATE]
_SECURITY = "org.apache.kafka.common.security"


@dataclass(frozen=True)
class Secured:
    #: The bootstrap servers of the SASL listener and of the mTLS listener.
    by_login: str
    by_certificate: str
    folder: Path
    issuer: TokenIssuer

    def login(self, name: str, mechanism: str) -> Login:
        return Login(
            mechanism=mechanism,
            username=name,
            password=_password(name),
            token=self.issuer.token(name),
            token_endpoint=self.issuer.endpoint(),
            authority=str(self.folder / "authority.pem"),
            own=str(self.folder / f"{name}.pem"),
        )

    def servers(self, login: Login) -> str:
        return self.by_certificate if login.mechanism == CERTIFICATE else self.by_login

    def admin(self, name: str = "admin") -> AdminClient:
        login = self.login(name, "SCRAM-SHA-512")
        return AdminClient(librdkafka(login) | {"bootstrap.servers": self.servers(login)})


@contextmanager
def secured_blumfeld(directory: Path, nodes: int = 3) -> Iterator[Secured]:
    with token_issuer() as issuer:
        settings = _settings(directory, issuer) | {"blumfeld.first.users": ";".join(_scram_credentials())}
        with secured_cluster(directory / "nodes", _LISTENERS, settings, nodes) as cluster:
            yield Secured(cluster.servers("SECURE"), cluster.servers("MUTUAL"), directory, issuer)


@contextmanager
def secured_kafka(directory: Path) -> Iterator[Secured]:
    """Run a secured single-node Apache Kafka. Skips the test if Kafka or Java is missing."""
    with token_issuer() as issuer:
        # Kafka's broker and controller connect to each other as ANONYMOUS.
        settings = _settings(directory, issuer) | {"super.users": "User:admin;User:ANONYMOUS"}
        with running_kafka(directory, settings, _LISTENERS, _scram_credentials(), issuer.keys) as places:
            yield Secured(places["SECURE"], places["MUTUAL"], directory, issuer)


def _settings(directory: Path, issuer: TokenIssuer) -> dict[str, str]:
    """Return the settings that both clusters share."""
    authority = Authority()
    (directory / "authority.pem").write_bytes(authority.pem)
    for name in ("broker", *USERS):
        (directory / f"{name}.pem").write_bytes(authority.issue(name).pem())
    of_plain = " ".join(f'user_{name}="{_password(name)}"' for name in USERS)
    return {
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:admin",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": str(directory / "broker.pem"),
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": str(directory / "authority.pem"),
        "listener.name.mutual.ssl.client.auth": "required",
        "ssl.principal.mapping.rules": "RULE:^CN=(.*?)$/$1/,DEFAULT",
        "sasl.enabled.mechanisms": ",".join(_SASL),
        "listener.name.secure.plain.sasl.jaas.config": f"{_SECURITY}.plain.PlainLoginModule required {of_plain};",
        **{
            f"listener.name.secure.scram-sha-{size}.sasl.jaas.config": f"{_SECURITY}.scram.ScramLoginModule required;"
            for size in (256, 512)
        },
        "listener.name.secure.oauthbearer.sasl.jaas.config":
            f"{_SECURITY}.oauthbearer.OAuthBearerLoginModule required;",
        "listener.name.secure.oauthbearer.sasl.server.callback.handler.class":
            f"{_SECURITY}.oauthbearer.OAuthBearerValidatorCallbackHandler",
        "sasl.oauthbearer.jwks.endpoint.url": issuer.keys,
        "sasl.oauthbearer.expected.audience": AUDIENCE,
        "sasl.oauthbearer.expected.issuer": ISSUER,
    }  # fmt: skip


def _scram_credentials() -> list[str]:
    return [f"SCRAM-SHA-{size}=[name={name},password={_password(name)}]" for name in USERS for size in (256, 512)]


def _password(name: str) -> str:
    return f"secret of {name}"
