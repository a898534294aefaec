"""The cluster's DNS server, in which a name may have several addresses."""

import ipaddress
import socket
import struct
import threading

_VERSIONS = {1: 4, 28: 6}
_RESPONSE, _NO_SUCH_NAME = 0x8580, 3


class Dns:
    """Serves `addresses`, a dict of lists, on port 53 of the given addresses of this network namespace."""

    def __init__(self, hosts):
        self.addresses, self._has_ended = {}, False
        self._threads = [threading.Thread(target=self._serve, args=(host,)) for host in hosts]
        for thread in self._threads:
            thread.start()

    def close(self):
        self._has_ended = True
        for thread in self._threads:
            thread.join()

    def _serve(self, host):
        with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM) as server:
            server.bind((host, 53))
            server.settimeout(0.5)
            while not self._has_ended:
                try:
                    query, client = server.recvfrom(512)
                    server.sendto(self._respond(query), client)
                except OSError:
                    continue

    def _respond(self, query):
        labels, position = [], 12
        while length := query[position]:
            labels.append(query[position + 1 : position + 1 + length].decode().lower())
            position += 1 + length
        (kind,) = struct.unpack_from(">H", query, position + 1)
        known = [ipaddress.ip_address(each) for each in self.addresses.get(".".join(labels), ())]
        answers = [
            struct.pack(">HHHIH", 0xC00C, kind, 1, 0, len(each.packed)) + each.packed
            for each in known
            if each.version == _VERSIONS.get(kind)
        ]
        header = struct.pack(">5H", _RESPONSE | (0 if known else _NO_SUCH_NAME), 1, len(answers), 0, 0)
        return query[:2] + header + query[12 : position + 5] + b"".join(answers)
