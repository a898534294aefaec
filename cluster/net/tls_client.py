"""The context that every TLS client starts from.

`ssl.create_default_context` and the default of urllib are stricter from Python 3.13 on. They reject a CA without a key
usage, such as one from a plain `openssl req -x509`, which Java and the Kafka clients accept.
"""

import ssl


def client_context(*, verifies_host: bool = True) -> ssl.SSLContext:
    """Return a context that verifies servers, and trusts no certificate yet."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = verifies_host
    return context


def https_context(ca_file: str | None = None) -> ssl.SSLContext:
    """Return a context that trusts a PEM file, or else the system's CAs or SSL_CERT_FILE. Raises OSError."""
    context = client_context()
    # As in Java, a certificate in the file need not be a root.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    if ca_file is None:
        context.load_default_certs()
    else:
        context.load_verify_locations(ca_file)
    return context
