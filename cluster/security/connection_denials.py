"""Why a client's authentication or TLS handshake has failed. No I/O."""

from enum import StrEnum, auto
from typing import NamedTuple


class AuthenticationCause(StrEnum):
    WRONG_PASSWORD = auto()
    UNKNOWN_USER = auto()
    OTHER_AUTHENTICATION = auto()


class TlsCause(StrEnum):
    #: The client does not trust the node's certificate.
    UNTRUSTED_NODE = auto()
    #: The client has presented no certificate, or one that the node does not trust.
    UNTRUSTED_CLIENT = auto()
    DISCONNECTED = auto()
    OTHER_TLS = auto()


class ConnectionDenial(NamedTuple):
    cause: AuthenticationCause | TlsCause
    #: For people. It has no secrets, and nothing that differs between the attempts of one client.
    reason: str
    #: None unless the user exists, because an unknown name may be a mistyped password.
    user: str | None = None
