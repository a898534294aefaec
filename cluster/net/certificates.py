"""The certificates of a node, which may be renewed while it runs, and what other nodes would not believe.

A node has a store with its private key and its certificate, and one with the authorities that it trusts. Who makes
them is the operator's choice. Files that are renewed count from the next connection on; the log tells in time which
certificate is about to expire.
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
from cluster.net.identity import CertificateSource, NodeCertificates, node_name
from cluster.net.key_stores import file_states, read_authorities, read_file, read_key_pair

log = logging.getLogger(__name__)

#: How long before its end a certificate is told of in the log, and how often.
NOTICE: Final = timedelta(days=30)
NOTICE_INTERVAL: Final = timedelta(days=1)
#: How often the files are looked at while no connection is made.
_WATCH_S: Final = 60.0
_NODE_NAME: Final = re.compile(r"node-\d+")


class CertificateRefused(ValueError):
    """The stores cannot prove this node to others; the text says which, why, and what to do."""


def _utc_now() -> datetime:
    return datetime.now(UTC)


class RenewableCertificates:
    """Certificates as their files have them: a `CertificateSource`.

    Those of a node must not name another one. Without a `node_id` they are for clients, who judge for themselves.
    Raises like `load_certificates`.
    """

    def __init__(self, stores: CertificateStores, node_id: int | None, now: Callable[[], datetime] = _utc_now) -> None:
        self._stores = stores
        self._node_id = node_id
        self._now = now
        self._lock = threading.Lock()
        self._seen = self._state()
        self._current = self._load()
        self._ends = _ends(self._current, stores)
        self._told_at: datetime | None = None

    def current(self) -> NodeCertificates:
        """Looks at the files each time. Files that prove nothing are told of once, and what was valid before stays."""
        with self._lock:
            state = self._state()
            if state != self._seen:
                self._seen = state
                self._read_again()
            self._tell_expiry()
            return self._current

    def _state(self) -> list[tuple[int, int, int] | None]:
        """What changes whenever one of the files does."""
        stores = (self._stores.key_store, self._stores.trust_store)
        return file_states(store.path for store in stores if store is not None and store.path is not None)

    def _load(self) -> NodeCertificates:
        if self._node_id is None:
            return read_stores(self._stores)
        return load_certificates(self._stores, self._node_id, self._now)

    def _read_again(self) -> None:
        try:
            renewed = self._load()
        except ValueError as error:
            log.error("the certificates were changed and cannot be used, so the earlier ones stay: %s", error)
            return
        if renewed != self._current:
            self._current = renewed
            self._ends = _ends(renewed, self._stores)
            self._told_at = None
            files = filter(None, (self._stores.key_store, self._stores.trust_store))
            log.info("the renewed certificates in %s are used", " and ".join(map(str, files)))

    def _tell_expiry(self) -> None:
        now = self._now()
        if self._told_at is not None and now - self._told_at < NOTICE_INTERVAL:
            return
        for end, what in self._ends:
            if end - now > NOTICE:
                continue
            self._told_at = now
            if end > now:
                words = "%s expires at %s UTC: renew it in time; the node takes a new file without a restart"
                log.warning(words, what, f"{end:%Y-%m-%d %H:%M}")
            else:
                whose = "of clients" if self._node_id is None else "between nodes"
                words = "%s expired at %s UTC: no new connection %s succeeds until it is renewed"
                log.error(words, what, f"{end:%Y-%m-%d %H:%M}", whose)


class RenewableContext:
    """The `SSLContext` that `make` builds from the current certificates of `owner`. Raises ConfigError."""

    def __init__(
        self, source: CertificateSource, make: Callable[[NodeCertificates], ssl.SSLContext], owner: str
    ) -> None:
        self._source = source
        self._make = make
        self._owner = owner
        self._certificates = source.current()
        self._context = make(self._certificates)

    def current(self) -> ssl.SSLContext:
        """The context for a new connection. If OpenSSL refuses renewed certificates, the earlier ones stay."""
        certificates = self._source.current()
        if certificates is not self._certificates:
            self._certificates = certificates
            try:
                self._context = self._make(certificates)
            except ConfigError as error:
                log.error("the renewed certificates of %s cannot be used: %s", self._owner, error)
        return self._context


async def watch_expiry(source: CertificateSource) -> None:
    """Look at the certificates regularly, so that the log warns of an expiry even while no connection is made."""
    while True:
        source.current()
        await asyncio.sleep(_WATCH_S)


def _ends(certificates: NodeCertificates, stores: CertificateStores) -> list[tuple[datetime, str]]:
    """When each certificate expires, and which it is."""
    return [
        (certificate.not_valid_after_utc, f"the certificate of {_owner(certificate)} in {store}")
        for pem, store in ((certificates.chain, stores.key_store), (certificates.authorities, stores.trust_store))
        if pem
        for certificate in x509.load_pem_x509_certificates(pem)
    ]


def _owner(certificate: x509.Certificate) -> str:
    return ", ".join(dns_names(certificate)) or certificate.subject.rfc4514_string()


def read_stores(stores: CertificateStores) -> NodeCertificates:
    """What the stores hold now, decrypted. Raises ConfigError."""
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
        authorities=b"" if trusted is None else read_authorities(_content(trusted), trusted.source, trusted.password),
    )


def _content(store: Store) -> bytes:
    if store.text is not None:
        return store.text.encode()
    assert store.path is not None, "a store is a file or a text"
    return read_file(store.path, store.key)


def load_certificates(
    stores: CertificateStores, node_id: int, now: Callable[[], datetime] = _utc_now
) -> NodeCertificates:
    """Read a node's stores. Raises CertificateRefused when others would not believe them, and ConfigError."""
    found = read_stores(stores)
    own = x509.load_pem_x509_certificates(found.chain)[0]
    if not own.not_valid_before_utc <= now() <= own.not_valid_after_utc:
        raise CertificateRefused(
            f"the certificate in {stores.key_store} is valid from {own.not_valid_before_utc:%Y-%m-%d %H:%M} to "
            f"{own.not_valid_after_utc:%Y-%m-%d %H:%M} UTC, and it is {now():%Y-%m-%d %H:%M}: renew it"
        )
    if node_name(node_id) not in dns_names(own) and any(map(_NODE_NAME.fullmatch, dns_names(own))):
        raise CertificateRefused(
            f"the certificate in {stores.key_store} is for {', '.join(dns_names(own))}: node {node_id} needs "
            f"one with the alternative name DNS:{node_name(node_id)}"
        )
    return found


def dns_names(certificate: x509.Certificate) -> list[str]:
    """The DNS names among its subject alternative names."""
    try:
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return []
    return names.get_values_for_type(x509.DNSName)
