"""A listening port whose clients speak TLS, by the certificates that count at the moment they come.

Owns the sockets until the two sides have shaken hands; then a connection goes to whoever `connect` makes for it, with a
transport like any other. Says in words why somebody did not get so far, and names who shows a certificate.
"""

import asyncio
import errno
import logging
import os
import socket
import ssl
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any, Final, Protocol

from cluster.config.node import BoundListener
from cluster.config.tls import CertificateStores, ClientAuth, TlsSettings
from cluster.config.values import ConfigError
from cluster.ids import Endpoint
from cluster.net.certificates import RenewableCertificates
from cluster.net.identity import CertificateSource, NodeCertificates
from cluster.net.key_stores import read_key_pair, trust
from cluster.net.loopback import stop_pacing_on_loopback
from cluster.security.distinguished_names import distinguished_name
from cluster.security.hosts import client_host
from cluster.security.principals import ANONYMOUS, user

log = logging.getLogger(__name__)

#: How long two sides may take to shake hands, and to part.
HANDSHAKE_S: Final = 30.0
GOODBYE_S: Final = 5.0
#: Pause when the process has no room for another socket.
_NO_ROOM: Final = (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM)
_NO_ROOM_S: Final = 0.5
#: How often certificates are looked at while nobody comes, so that the log tells in time of one that expires.
_CERTIFICATES_S: Final = 60.0

#: How anything in TLS begins that a client sends first.
_CLIENT_HELLO: Final = b"\x16"
#: The last word to who sends anything else: "unexpected message", from which a client can tell what is spoken here.
_ALERT: Final = b"\x15\x03\x03\x00\x02\x02\x0a"
_ALERT_AFTER_MAX: Final = 64 * 1024
_VERSIONS: Final = {"TLSv1.2": ssl.TLSVersion.TLSv1_2, "TLSv1.3": ssl.TLSVersion.TLSv1_3}
_NOT_BELIEVED: Final = "it does not believe the certificate of this node, or that it is for this host"
#: What OpenSSL says, and what it means.
_REASONS: Final = {
    "PEER_DID_NOT_RETURN_A_CERTIFICATE": "it shows no certificate, and ssl.client.auth=required",
    "UNSUPPORTED_PROTOCOL": "it speaks no version of TLS that ssl.enabled.protocols has",
    "NO_SHARED_CIPHER": "it has no cipher that fits the certificate of this node",
    "TLSV1_ALERT_UNKNOWN_CA": _NOT_BELIEVED,
    "SSLV3_ALERT_BAD_CERTIFICATE": _NOT_BELIEVED,
    "SSLV3_ALERT_CERTIFICATE_UNKNOWN": _NOT_BELIEVED,
    "SSLV3_ALERT_CERTIFICATE_EXPIRED": "it says that the certificate of this node has expired",
}


class Guests(Protocol):
    """Who counts those that shake hands, and hears of those that could not."""

    def on_handshake(self, client: str, listener: str, host: str) -> bool:
        """Whether there is room for one more. It is kept until `on_handshake_failure`, or the end of the connection."""
        ...

    def on_handshake_failure(self, listener: str, host: str) -> None: ...

    def complain(self, text: str) -> None:
        """Log one line, or keep quiet when there are too many."""
        ...


class TlsPorts:
    """Makes the ports of a broker. Listeners with the same certificates share them, and what the log says of them."""

    def __init__(self) -> None:
        self._sources: dict[CertificateStores, RenewableCertificates] = {}

    def __call__(self, listener: BoundListener) -> "TlsPort":
        """Raises ConfigError when the certificates cannot be used."""
        settings, told = listener.tls, listener.advertised
        assert settings is not None, "asked for where there is TLS"
        source = self._sources.get(settings.stores)
        if source is None:
            source = self._sources[settings.stores] = RenewableCertificates(settings.stores, None)
        return TlsPort(told.name, told.security_protocol, settings, source)


class TlsPort:
    """The port of a listener. Raises ConfigError when its certificates cannot be used."""

    def __init__(self, name: str, protocol: str, settings: TlsSettings, source: CertificateSource) -> None:
        self._name = name
        self._protocol = protocol
        self._settings = settings
        self._source = source
        self._certificates = self._source.current()
        #: Made of `_certificates`.
        self._context = _context(self._certificates, settings)
        #: What holds the addresses; it never accepts.
        self._server: asyncio.AbstractServer | None = None
        self._sockets: list[socket.socket] = []
        self._backlog = 0
        self._tasks: set[asyncio.Task[None]] = set()

    async def bind(self, bind: Endpoint, backlog: int) -> int:
        """Take the port without accepting yet; returns it. Raises OSError."""
        loop = asyncio.get_running_loop()
        server = await loop.create_server(asyncio.Protocol, bind.host or None, bind.port, start_serving=False)
        self._server = server
        # Event loops hand out a connection only when its handshake is over. So these accept on the same sockets.
        self._sockets = [socket.socket(fileno=os.dup(each.fileno())) for each in server.sockets]
        for each in self._sockets:
            each.setblocking(False)
            stop_pacing_on_loopback(each)
        self._backlog = backlog
        port: int = self._sockets[0].getsockname()[1]
        return port

    def start(self, connect: Callable[[], asyncio.BaseProtocol], guests: Guests) -> None:
        """Accept connections; `connect` makes the protocol of each that has shaken hands."""
        for each in self._sockets:
            # Not before: who looks whether a node is in service tries to connect.
            each.listen(self._backlog)
            self._run(self._accept(each, connect, guests))
        self._run(self._watch_certificates())

    def stop(self) -> None:
        """Accept no more, and let those go that have not shaken hands."""
        for task in tuple(self._tasks):
            task.cancel()
        for each in self._sockets:
            each.close()
        self._sockets.clear()
        if self._server is not None:
            self._server.close()
            self._server = None

    def principal(self, transport: asyncio.BaseTransport) -> str | None:
        """Who the certificate of a client says that it is; None when no rule knows a name for it."""
        side = transport.get_extra_info("ssl_object")
        shown = side.getpeercert(binary_form=True)
        if shown is None:
            return ANONYMOUS
        from cryptography.x509 import load_der_x509_certificate

        name = self._settings.principal_rules.name(
            distinguished_name(load_der_x509_certificate(shown).subject.public_bytes())
        )
        return None if name is None else user(name)

    def _run(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.ensure_future(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _accept(
        self, listening: socket.socket, connect: Callable[[], asyncio.BaseProtocol], guests: Guests
    ) -> None:
        loop = asyncio.get_running_loop()
        while True:
            try:
                client, address = await loop.sock_accept(listening)
            except OSError as error:
                if error.errno in _NO_ROOM:
                    await asyncio.sleep(_NO_ROOM_S)
                continue
            client.setblocking(False)
            self._run(self._receive(client, address, connect, guests))

    async def _receive(
        self,
        client: socket.socket,
        address: tuple[str, int],
        connect: Callable[[], asyncio.BaseProtocol],
        guests: Guests,
    ) -> None:
        host = client_host(address[0])
        name = f"client {host}:{address[1]} on {self._name}"
        if not guests.on_handshake(name, self._name, host):
            client.close()
            return
        is_connected = False
        try:
            is_connected = await self._shake_hands(client, connect)
        except _Stranger as error:
            guests.complain(f"{name}: {error}")
        except OSError as error:
            guests.complain(f"{name}: no TLS connection: {_words(error)}")
        finally:
            if not is_connected:
                guests.on_handshake_failure(self._name, host)

    async def _shake_hands(self, client: socket.socket, connect: Callable[[], asyncio.BaseProtocol]) -> bool:
        """Whether there is a connection now. Raises OSError, and _Stranger for what is no TLS."""
        try:
            first = await _first_bytes(client)
            if not first:
                # Whoever looks whether the port is open.
                client.close()
                return False
            if not first.startswith(_CLIENT_HELLO):
                with suppress(OSError):
                    # What is left unread resets the connection, and the alert could be lost with it.
                    client.recv(_ALERT_AFTER_MAX)
                    client.send(_ALERT)
                raise _Stranger(
                    f"a client without TLS on a port with TLS: it needs security.protocol={self._protocol}; the first "
                    f"bytes are {first!r}"
                )
        except BaseException:
            client.close()
            raise
        await asyncio.get_running_loop().connect_accepted_socket(
            connect,
            client,
            ssl=self._current_context(),
            ssl_handshake_timeout=HANDSHAKE_S,
            ssl_shutdown_timeout=GOODBYE_S,
        )
        return True

    def _current_context(self) -> ssl.SSLContext:
        """By the certificates as they are now."""
        current = self._source.current()
        if current is not self._certificates:
            self._certificates = current
            try:
                self._context = _context(current, self._settings)
            except ConfigError as error:
                log.error("the renewed certificates of listener %s cannot be used: %s", self._name, error)
        return self._context

    async def _watch_certificates(self) -> None:
        while True:
            self._source.current()
            await asyncio.sleep(_CERTIFICATES_S)


class _Stranger(Exception):
    """Who speaks no TLS."""


async def _first_bytes(client: socket.socket) -> bytes:
    """What a client has sent first; it stays to be read. Empty when the client has gone."""
    loop = asyncio.get_running_loop()
    readable: asyncio.Future[None] = loop.create_future()
    loop.add_reader(client.fileno(), _arrived, readable)
    try:
        async with asyncio.timeout(HANDSHAKE_S):
            await readable
    finally:
        loop.remove_reader(client.fileno())
    return client.recv(8, socket.MSG_PEEK)


def _arrived(readable: "asyncio.Future[None]") -> None:
    # Called again and again until somebody reads.
    if not readable.done():
        readable.set_result(None)


def _context(certificates: NodeCertificates, settings: TlsSettings) -> ssl.SSLContext:
    """Raises ConfigError."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    versions = [_VERSIONS[version] for version in sorted(settings.versions)]
    context.minimum_version, context.maximum_version = versions[0], versions[-1]
    store = str(settings.stores.key_store)
    read_key_pair(certificates.private_key, certificates.chain, store).load_into(context)
    if settings.client_auth is not ClientAuth.NONE:
        is_required = settings.client_auth is ClientAuth.REQUIRED
        context.verify_mode = ssl.CERT_REQUIRED if is_required else ssl.CERT_OPTIONAL
        trust(context, certificates.authorities, str(settings.stores.trust_store))
    return context


def _words(error: OSError) -> str:
    """Why two sides could not shake hands."""
    if isinstance(error, TimeoutError) or "is taking longer" in str(error):
        return f"no handshake within {HANDSHAKE_S:g} s"
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"its certificate is not believed: {error.verify_message}"
    if isinstance(error, ssl.SSLError) and error.reason:
        return _REASONS.get(error.reason, error.reason.replace("_", " ").lower())
    return f"it went away in the middle of the handshake, perhaps as {_NOT_BELIEVED}"
