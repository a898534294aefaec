"""The certificates of a broker and of its client."""

import ssl

from cluster.net.key_stores import read_key_pair, trust
from tests.unit.cluster.security.certificate_authority import Authority

AUTHORITY = Authority()
ALICE = AUTHORITY.issue("alice")
BROKER = AUTHORITY.issue("broker")


def server() -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.verify_mode = ssl.CERT_OPTIONAL
    trust(context, AUTHORITY.pem, "authorities")
    read_key_pair(BROKER.pem(), BROKER.pem(), "broker").load_into(context)
    return context
