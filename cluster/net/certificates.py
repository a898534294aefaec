"""Load and validate a node's certificates, and reload them when their files change.

A node has a key store with its private key and certificate, and a trust store with its CAs. Renewed files take effect
for new connections. Certificates that are about to expire are reported in the log.
"""

import asyncio
import logging
import re
import ssl
import threading
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import serialization

from cluster.config.tls import CertificateStores, Store
from cluster.config.values import ConfigError
from cluster.net.identity import (
    EXPIRY_WARNING_PERIOD,
    CertificateExpiry,
    CertificateSource,
    NodeCertificates,
    node_name,
)
from cluster.net.key_stores import file_states, read_ca_certificates, read_file, read_key_pair

log = logging.getLogger(__name__)

#: How often the warning about an expiry is repeated.
EXPIRY_WARNING_INTERVAL: Final = timedelta(days=1)
#: How often the files are checked when there are no new connections.
_WATCH_S: Final = 60.0
_NODE_NAME: Final = re.compile(r"node-\d+")


class CertificateRefused(ValueError):
    """Other nodes would reject this node's certificate. The message names the store, the cause and the fix."""


def _utc_now() -> datetime:
    return datetime.now(UTC)


class RenewableCertificates:
    """A `CertificateSource` that reloads the stores when their files change.

    With a `node_id`, the certificate must be valid now and must not name another node. Without one, it is for a client
    listener and is not checked. Raises the same errors as `load_certificates`.
    """

    def __init__(self, stores: CertificateStores, node_id: int | None, now: Callable[[], datetime] = _utc_now) -> None:
        self._stores = stores
        self._node_id = node_id
        self._now = now
        self._lock = threading.Lock()
        self._last_state = self._state()
        self._current = self._load()
        self._expiries = _expiries(self._current, stores)
        self._first_expiry = _first_expiry(self._current, stores)
        self._warned_at: datetime | None = None

    def current(self) -> NodeCertificates:
        """Return the certificates, reloading changed files. Invalid files are logged once and ignored."""
        with self._lock:
            state = self._state()
            if state != self._last_state:
                self._last_state = state
                self._reload()
            self._warn_of_expiry()
            return self._current

    def first_expiry(self) -> CertificateExpiry:
        """Return when peers begin to refuse the current certificate."""
        self.current()
        return self._first_expiry

    def _state(self) -> list[tuple[int, int, int] | None]:
        """Return a fingerprint that changes whenever one of the files changes."""
        stores = (self._stores.key_store, self._stores.trust_store)
        return file_states(store.path for store in stores if store is not None and store.path is not None)

    def _load(self) -> NodeCertificates:
        if self._node_id is None:
            return read_stores(self._stores)
        return load_certificates(self._stores, self._node_id, self._now)

    def _reload(self) -> None:
        try:
            renewed = self._load()
        except ValueError as error:
            log.error("the changed certificates cannot be used, so the previous ones stay in use: %s", error)
            return
        if renewed != self._current:
            self._current = renewed
            self._expiries = _expiries(renewed, self._stores)
            self._first_expiry = _first_expiry(renewed, self._stores)
            self._warned_at = None
            files = filter(None, (self._stores.key_store, self._stores.trust_store))
            log.info("loaded the renewed certificates from %s", " and ".join(map(str, files)))

    def _warn_of_expiry(self) -> None:
        now = self._now()
        if self._warned_at is not None and now - self._warned_at < EXPIRY_WARNING_INTERVAL:
            return
        for end, description in self._expiries:
            if end - now > EXPIRY_WARNING_PERIOD:
                continue
            self._warned_at = now
            if end > now:
                template = "%s expires at %s UTC: renew it in time; the node reloads the file without a restart"
                log.warning(template, description, f"{end:%Y-%m-%d %H:%M}")
            else:
                connection_kind = "from clients" if self._node_id is None else "between nodes"
                template = "%s expired at %s UTC: no new connection %s succeeds until it is renewed"
                log.error(template, description, f"{end:%Y-%m-%d %H:%M}", connection_kind)


class RenewableContext:
    """Builds an `SSLContext` with `build`, and rebuilds it when the certificates are renewed. Raises ConfigError."""

    def __init__(
        self, source: CertificateSource, build: Callable[[NodeCertificates], ssl.SSLContext], owner: str
    ) -> None:
        self._source = source
        self._build = build
        self._owner = owner
        self._certificates = source.current()
        self._context = build(self._certificates)

    def current(self) -> ssl.SSLContext:
        """Return the context for a new connection. If OpenSSL rejects renewed certificates, keep the old context."""
        certificates = self._source.current()
        if certificates is not self._certificates:
            self._certificates = certificates
            try:
                self._context = self._build(certificates)
            except ConfigError as error:
                log.error("the renewed certificates of %s cannot be used: %s", self._owner, error)
        return self._context


async def watch_expiry(source: CertificateSource) -> None:
    """Check the certificates periodically, so that expiry warnings appear even without new connections."""
    while True:
        source.current()
        await asyncio.sleep(_WATCH_S)


def _expiries(certificates: NodeCertificates, stores: CertificateStores) -> list[tuple[datetime, str]]:
    """Return the expiry time and a description of each certificate."""
    return [
        (certificate.not_valid_after_utc, _describe(certificate, store))
        for pem, store in ((certificates.chain, stores.key_store), (certificates.ca_certificates, stores.trust_store))
        if pem
        for certificate in x509.load_pem_x509_certificates(pem)
    ]


def _first_expiry(certificates: NodeCertificates, stores: CertificateStores) -> CertificateExpiry:
    """Return the first expiry in the node's chain and its CAs. A trust store may also have unrelated or former CAs."""
    trusted = x509.load_pem_x509_certificates(certificates.ca_certificates) if certificates.ca_certificates else []
    newest = {each.subject: each for each in sorted(trusted, key=lambda each: each.not_valid_after_utc)}
    chain = x509.load_pem_x509_certificates(certificates.chain)
    path = [chain[-1]]
    while path[-1].issuer in newest:
        path.append(newest.pop(path[-1].issuer))
    first = min(*chain, *path, key=lambda each: each.not_valid_after_utc)
    store = stores.key_store if first in chain else stores.trust_store
    return CertificateExpiry(int(first.not_valid_after_utc.timestamp()) * 1000, _describe(first, store))


def _describe(certificate: x509.Certificate, store: Store | None) -> str:
    return f"the certificate of {', '.join(dns_names(certificate)) or certificate.subject.rfc4514_string()} in {store}"


def read_stores(stores: CertificateStores) -> NodeCertificates:
    """Read and decrypt the stores. Raises ConfigError."""
    store = stores.key_store
    content = _content(store)
    pair = read_key_pair(
        content, content, store.source, store_password=store.password, key_password=stores.key_password
    )
    key = serialization.load_pem_private_key(pair.key, pair.password)
    trusted = stores.trust_store
    return NodeCertificates(
        private_key=key.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        ),
        chain=pair.chain,
        ca_certificates=b""
        if trusted is None
        else read_ca_certificates(_content(trusted), trusted.source, trusted.password),
    )


def _content(store: Store) -> bytes:
    if store.text is not None:
        return store.text.encode()
    assert store.path is not None, "a store has either a path or inline text"
    return read_file(store.path, store.key)


def load_certificates(
    stores: CertificateStores, node_id: int, now: Callable[[], datetime] = _utc_now
) -> NodeCertificates:
    """Read a node's stores. Raises CertificateRefused if other nodes would reject them, and ConfigError."""
    certificates = read_stores(stores)
    own = x509.load_pem_x509_certificates(certificates.chain)[0]
    if not own.not_valid_before_utc <= now() <= own.not_valid_after_utc:
        raise CertificateRefused(
            f"the certificate in {stores.key_store} is valid from {own.not_valid_before_utc:%Y-%m-%d %H:%M} to "
            f"{own.not_valid_after_utc:%Y-%m-%d %H:%M} UTC, but it is now {now():%Y-%m-%d %H:%M}: renew it"
        )
    if node_name(node_id) not in dns_names(own) and any(map(_NODE_NAME.fullmatch, dns_names(own))):
        raise CertificateRefused(
            f"the certificate in {stores.key_store} is for {', '.join(dns_names(own))}: node {node_id} needs "
            f"one with the alternative name DNS:{node_name(node_id)}"
        )
    return certificates


def dns_names(certificate: x509.Certificate) -> list[str]:
    """Return the DNS names among the certificate's subject alternative names."""
    try:
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return []
    return names.get_values_for_type(x509.DNSName)


def host_names(certificate: x509.Certificate) -> frozenset[str]:
    """Return the DNS names, in lower case, and the IP addresses among the subject alternative names."""
    try:
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return frozenset()
    return frozenset(str(each.value).lower() for each in names if isinstance(each, x509.DNSName | x509.IPAddress))
