"""A TLS handshake in memory between a node's own contexts, which shows whether peers will accept its certificate."""

import ssl
from contextlib import suppress
from typing import Final

#: OpenSSL's X509_V_ERR_* codes.
_OUTSIDE_VALIDITY: Final = (9, 10)
_INVALID_PURPOSE: Final = 26
_HOST_MISMATCH: Final = (62, 64)


def handshake_problem(client: ssl.SSLContext, server: ssl.SSLContext, host: str | None = None) -> str | None:
    """Return why one side refuses the other's certificate, with the cure, or None if the handshake succeeds."""
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    # Each side, by the peer whose certificate it verifies.
    sides = {
        "server": client.wrap_bio(to_client, to_server, server_hostname=host),
        "client": server.wrap_bio(to_server, to_client, server_side=True),
    }
    # TLS 1.2, and TLS 1.3 after a HelloRetryRequest, take three turns of each side.
    for peer, side in (*sides.items(),) * 3:
        try:
            with suppress(ssl.SSLWantReadError):
                side.do_handshake()
        except ssl.SSLCertVerificationError as error:
            cure = _cure(error.verify_code, peer, host)
            return f"is refused as that of a TLS {peer} ({error.verify_message}): {cure}"
        except ssl.SSLError as error:
            return f"fails in a TLS handshake ({error.reason}): check its key usage and ssl.enabled.protocols"
    return None


def _cure(verify_code: int, peer: str, host: str | None) -> str:
    if verify_code == _INVALID_PURPOSE:
        return f"issue one whose extended key usage includes {peer}Auth"
    if verify_code in _HOST_MISMATCH:
        return f"issue one with the alternative name {host}"
    if verify_code in _OUTSIDE_VALIDITY:
        return "check the clock of this machine, or renew it"
    return "add its CA to the trust store, and any intermediate CA to the key store"
