"""The certificate authority and the server that a client's TLS is tested against."""

import ssl

from cluster.net.key_stores import read_key_pair, trust
from tests.unit.cluster.security.certificate_authority import Authority, Issued

AUTHORITY = Authority()


def server(own: Issued | None = None, *, wants_certificates: bool = False) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    pem = (own or AUTHORITY.issue("broker")).pem()
    read_key_pair(pem, pem, "broker").load_into(context)
    if wants_certificates:
        context.verify_mode = ssl.CERT_REQUIRED
        trust(context, AUTHORITY.pem, "authorities")
    return context
