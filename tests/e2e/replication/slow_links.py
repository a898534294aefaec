"""A name server and TCP relays on loopback, which make lookups and handshakes slow."""

import asyncio
import socket
import struct
import threading
from contextlib import suppress

HOST = "127.0.0.1"
#: A controller advertises the port of its listener, so its relay needs another address.
RELAY_HOST = "::1"


class SlowLinks(asyncio.DatagramProtocol):
    """Runs in a thread until the process ends."""

    def __init__(self):
        self.lookup_s = self.handshake_s = 0
        #: The targets to which new connections stay silent.
        self.silent_ports = set()
        self._tasks = set()
        self._loop = asyncio.new_event_loop()
        threading.Thread(target=self._loop.run_forever, daemon=True).start()

    def _run(self, work):
        return asyncio.run_coroutine_threadsafe(work, self._loop).result()

    def serve_names(self):
        """Resolve every name to `HOST`. This needs a network namespace of the test's own."""
        self._names, _ = self._run(self._loop.create_datagram_endpoint(lambda: self, (HOST, 53)))

    def datagram_received(self, query, sender):
        question = query[12 : query.index(0, 12) + 5]
        wants_ipv4 = question.endswith(struct.pack("!HH", 1, 1))
        response = query[:2] + struct.pack("!5H", 0x8180, 1, wants_ipv4, 0, 0) + question
        if wants_ipv4:
            response += struct.pack("!3HIH", 0xC00C, 1, 1, 0, 4) + socket.inet_aton(HOST)
        self._loop.call_later(self.lookup_s, self._names.sendto, response, sender)

    def relay(self, target_port):
        """Relay from the same port of `RELAY_HOST`. The first bytes of each connection take `handshake_s`."""

        async def accept(reader, writer):
            self._tasks.add(asyncio.current_task())
            with suppress(OSError):
                if target_port in self.silent_ports:
                    await reader.read()
                else:
                    far_reader, far_writer = await asyncio.open_connection(HOST, target_port)
                    await asyncio.gather(_carry(reader, far_writer, self.handshake_s), _carry(far_reader, writer, 0))
            writer.close()
            self._tasks.discard(asyncio.current_task())

        self._run(asyncio.start_server(accept, RELAY_HOST, target_port))


async def _carry(reader, writer, delay_s):
    await asyncio.sleep(delay_s)
    with suppress(OSError):
        while (data := await reader.read(2**16)) and not writer.is_closing():
            writer.write(data)
    writer.close()
