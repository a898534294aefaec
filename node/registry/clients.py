"""The clients that need special handling of a Protobuf file with a map before a nested message."""

from collections.abc import Mapping
from enum import Enum, auto
from typing import Final


class Client(Enum):
    #: Sends the same descriptor as Python's serializer, but its indexes skip the entries of maps.
    JAVASCRIPT = auto()
    #: Its indexes count the entries of maps, but the text that it sends does not show their places.
    GO = auto()
    #: A Go client that fetches the version of the id that it has registered, and writes with the id in that response.
    FRANZ_GO = auto()
    #: Checks compatibility itself when it writes a record that it has read. That check rejects placeholders.
    JAVA = auto()
    PYTHON = auto()
    OTHER = auto()

    @property
    def renumbers_when_normalizing(self) -> bool:
        """Java's indexes skip the entries of maps with `normalize.schemas`. An unknown client may be Java."""
        return self in (Client.JAVA, Client.OTHER)


#: The beginnings of `Confluent-Client-Version`, and of `User-Agent` for the clients that send only that header.
_NAMES: Final = {
    Client.JAVASCRIPT: ("javascript/", "axios/"),
    Client.GO: ("go/", "Go-http-client/"),
    Client.FRANZ_GO: ("franz-go",),
    Client.JAVA: ("java/", "Java/", "Apache-HttpClient/"),
    Client.PYTHON: ("python/",),
}


def client_of(headers: Mapping[str, str]) -> Client:
    name = headers.get("confluent-client-version") or headers.get("user-agent", "")
    return next((client for client, names in _NAMES.items() if name.startswith(names)), Client.OTHER)
