"""Load and validate a node's certificates, and reload them when their files change.

A node has a key store with its private key and certificate, and a trust store with its CAs. Renewed files take effect
for new connections, unless peers would refuse them. Certificates that are about to expire are reported in the log.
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
from cluster.net.key_stores import file_states, read_ca_certificates, read_file, read_key_pair, trust
from cluster.net.tls_client import client_context
from cluster.net.trial_handshake import handshake_problem

log = logging.getLogger(__name__)

#: How often the warning about an expiry is repeated.
EXPIRY_WARNING_INTERVAL: Final = timedelta(days=1)
#: How often the files are checked when there are no new connections.
_WATCH_S: Final = 60.0
#: The delay before refused files are tried again, because they may have been early. It doubles up to the maximum.
_RETRY_DELAY_MIN: Final = timedelta(seconds=1)
_RETRY_DELAY_MAX: Final = timedelta(minutes=1)
_NODE_NAME: Final = re.compile(r"node-\d+")


class CertificateRefused(ValueError):
    """Other nodes would reject this node's certificate. The message names the store, the cause and the fix."""


def _utc_now() -> datetime:
    return datetime.now(UTC)


#: Returns why peers would refuse the certificate, as the rest of a sentence about it, or None. Raises ConfigError.
Trial = Callable[[NodeCertificates], str | None]


def try_as_server(certificates: NodeCertificates) -> str | None:
    """The `Trial` of a certificate for clients, whose CAs and host names this node does not know."""
    server, client = key_pair_context(certificates), client_context(verifies_host=False)
    trust(client, certificates.chain, "the key store")
    return handshake_problem(client, server)


def key_pair_context(certificates: NodeCertificates) -> ssl.SSLContext:
    """Return a server's context with OpenSSL's defaults. Raises ConfigError."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    read_key_pair(certificates.private_key, certificates.chain, "the key store").load_into(context)
    return context


class RenewableCertificates:
    """A `CertificateSource` that reloads the stores when their files change.

    With a `node_id`, the certificate must be valid now and must not name another node. Without one, it is for a client
    listener. Certificates that fail the `trial` never replace ones that have passed it. Raises the same errors as
    `load_certificates`.
    """

    def __init__(
        self,
        stores: CertificateStores,
        node_id: int | None,
        now: Callable[[], datetime] = _utc_now,
        trial: Trial = try_as_server,
    ) -> None:
        self.stores: Final = stores
        self._node_id = node_id
        self._now = now
        self._trial = trial
        self._lock = threading.Lock()
        self._last_state = self._state()
        self._current = self._load()
        #: Why the current certificates have failed the trial, or None.
        self.problem = self._try(self._current)
        self._expiries = _expiries(self._current, stores)
        self._warned_at: datetime | None = None
        #: When the changed files were last refused; None if they are in use.
        self._refused_at: datetime | None = None
        self._retry_delay = _RETRY_DELAY_MIN
        self._reloading: asyncio.Future[NodeCertificates] | None = None

    @property
    def in_use(self) -> NodeCertificates:
        """The certificates that were last loaded. This does not look at the files."""
        return self._current

    async def renewed(self) -> NodeCertificates:
        """Like `current`, but changed files are loaded in a thread, because decrypting a store can take seconds."""
        reloading = self._reload_in_thread()
        return self._current if reloading is None else await asyncio.shield(reloading)

    def current(self) -> NodeCertificates:
        """Return the certificates, reloading changed files. Unusable files are logged once, and tried again later."""
        with self._lock:
            state = self._state()
            if state != self._last_state:
                self._last_state = state
                self._retry_delay = _RETRY_DELAY_MIN
                if (refusal := self._reload()) is not None:
                    log.error("the changed certificates cannot be used, so the previous ones stay in use: %s", refusal)
            elif self._is_retry_due():
                self._retry_delay = min(2 * self._retry_delay, _RETRY_DELAY_MAX)
                self._reload()
            self._warn_of_expiry()
            return self._current

    def expiries(self) -> list[CertificateExpiry]:
        """Return when the certificates in use and their CAs expire. On an event loop, this only starts a reload."""
        try:
            asyncio.get_running_loop()
        except RuntimeError:
            self.current()
        else:
            self._reload_in_thread()
        return self._expiries

    def _reload_in_thread(self) -> "asyncio.Future[NodeCertificates] | None":
        """Return the reload that is running or due, if there is one."""
        if self._reloading is None or self._reloading.done():
            if self._state() == self._last_state and not self._is_retry_due():
                self._warn_of_expiry()
                return None
            self._reloading = asyncio.get_running_loop().run_in_executor(None, self.current)
        return self._reloading

    def _is_retry_due(self) -> bool:
        return self._refused_at is not None and abs(self._now() - self._refused_at) >= self._retry_delay

    def _state(self) -> list[tuple[int, int, int] | None]:
        """Return a fingerprint that changes whenever one of the files changes."""
        stores = (self.stores.key_store, self.stores.trust_store)
        return file_states(store.path for store in stores if store is not None and store.path is not None)

    def _load(self) -> NodeCertificates:
        if self._node_id is None:
            return read_stores(self.stores)
        return load_certificates(self.stores, self._node_id, self._now)

    def _try(self, certificates: NodeCertificates) -> str | None:
        problem = self._trial(certificates)
        return None if problem is None else f"the certificate in {self.stores.key_store} {problem}"

    def _reload(self) -> str | None:
        """Use the files, or return why they are refused."""
        self._refused_at = self._now()
        try:
            renewed = self._load()
            problem = self._try(renewed)
        except ValueError as error:
            return str(error)
        if problem is not None and self.problem is None:
            return problem
        self._refused_at = None
        if renewed != self._current:
            self._current, self.problem = renewed, problem
            self._expiries = _expiries(renewed, self.stores)
            self._warned_at = None
            files = filter(None, (self.stores.key_store, self.stores.trust_store))
            log.info("loaded the renewed certificates from %s", " and ".join(map(str, files)))
        return None

    def _warn_of_expiry(self) -> None:
        now = self._now()
        if self._warned_at is not None and now - self._warned_at < EXPIRY_WARNING_INTERVAL:
            return
        for expiry in self._expiries:
            if now.timestamp() * 1000 < expiry.warning_at_ms:
                continue
            self._warned_at = now
            end = datetime.fromtimestamp(expiry.at_ms // 1000, UTC)
            if end > now:
                template = "%s expires at %s UTC: renew it in time; the node reloads the file without a restart"
                log.warning(template, expiry.description, f"{end:%Y-%m-%d %H:%M}")
            else:
                connection_kind = "from clients" if self._node_id is None else "between nodes"
                template = "%s expired at %s UTC: no new connection %s succeeds until it is renewed"
                log.error(template, expiry.description, f"{end:%Y-%m-%d %H:%M}", connection_kind)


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
        return self._context_for(self._source.current())

    async def renewed(self) -> ssl.SSLContext:
        """Like `current`, but the event loop goes on while changed files are loaded."""
        return self._context_for(await self._source.renewed())

    def _context_for(self, certificates: NodeCertificates) -> ssl.SSLContext:
        if certificates is not self._certificates:
            self._certificates = certificates
            try:
                self._context = self._build(certificates)
            except ConfigError as error:
                log.error("the renewed certificates of %s cannot be used: %s", self._owner, error)
        return self._context


async def watch_expiry(source: CertificateSource) -> None:
    """Warn of a failed trial, and check the certificates periodically, even without new connections."""
    if source.problem is not None:
        log.warning("%s", source.problem)
    while True:
        await source.renewed()
        await asyncio.sleep(_WATCH_S)


def _expiries(certificates: NodeCertificates, stores: CertificateStores) -> list[CertificateExpiry]:
    """Return the expiries of the node's chain and its CAs. A trust store may also have unrelated or former CAs."""
    trusted = x509.load_pem_x509_certificates(certificates.ca_certificates) if certificates.ca_certificates else []
    newest = {each.subject: each for each in sorted(trusted, key=lambda each: each.not_valid_after_utc)}
    chain = x509.load_pem_x509_certificates(certificates.chain)
    expiries = [_expiry(each, stores.key_store) for each in chain]
    last = chain[-1]
    while last.issuer in newest:
        last = newest.pop(last.issuer)
        if last not in chain:
            expiries.append(_expiry(last, stores.trust_store))
    return expiries


def _expiry(certificate: x509.Certificate, store: Store | None) -> CertificateExpiry:
    end = certificate.not_valid_after_utc
    warning_period = min(EXPIRY_WARNING_PERIOD, (end - certificate.not_valid_before_utc) / 4)
    names = ", ".join(dns_names(certificate)) or certificate.subject.rfc4514_string()
    return CertificateExpiry(
        at_ms=int(end.timestamp()) * 1000,
        description=f"the certificate of {names} in {store}",
        warning_at_ms=int((end - warning_period).timestamp()) * 1000,
    )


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
        cure = "wait, or correct the clock" if now() < own.not_valid_before_utc else "renew it"
        raise CertificateRefused(
            f"the certificate in {stores.key_store} is valid from {own.not_valid_before_utc:%Y-%m-%d %H:%M:%S} to "
            f"{own.not_valid_after_utc:%Y-%m-%d %H:%M} UTC, but it is now {now():%Y-%m-%d %H:%M:%S}: {cure}"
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
