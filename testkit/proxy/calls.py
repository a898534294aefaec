"""What the proxy reads from a request: its API, client, groups and topics. No I/O."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from cluster.ids import Uuid
from cluster.wire.codec import read_message
from cluster.wire.registry import APIS, api_name
from cluster.wire.requests import RequestHeader, decode_request_header

#: The APIs that a fault can select by topic, and the field of the request that lists the topics.
TOPIC_FIELDS: Final = {
    "Produce": "topic_data",
    "AddPartitionsToTxn": "v3_and_below_topics",
    **dict.fromkeys(("Fetch", "ListOffsets", "Metadata", "OffsetCommit", "TxnOffsetCommit", "CreateTopics"), "topics"),
}


@dataclass(slots=True)
class Call:
    """A decoded request, with the groups and topics by which a fault can select it."""

    api: str
    header: RequestHeader
    #: None if the codec lacks the version, which the broker then refuses.
    body: Any
    groups: tuple[str, ...]
    #: The name and the entry of each topic in the request.
    entries: list[tuple[str, Any]]
    #: For an incremental fetch, these include the topics of its session.
    topics: set[str]

    @property
    def has_response(self) -> bool:
        return getattr(self.body, "acks", None) != 0

    @property
    def is_incremental_fetch(self) -> bool:
        return self.api == "Fetch" and self.body is not None and self.body.session_epoch > 0


def read_call(frame: bytes, topic_names: Mapping[Uuid, str]) -> Call:
    """Raises DecodeError."""
    header = decode_request_header(frame)
    api = APIS.get(header.api_key)
    name = api_name(header.api_key)
    body = None
    # Clients try versions of ApiVersions that the broker may not know.
    if api is not None and header.api_version in api.versions and name != "ApiVersions":
        # Like a broker, ignore bytes after the body: librdkafka sends some when it lists all topics.
        body, _ = read_message(api.request, header.api_version, frame, header.body_offset)
    groups = tuple(group for each in (body, *getattr(body, "groups", ())) if (group := getattr(each, "group_id", "")))
    entries = [(topic_of(each, topic_names), each) for each in getattr(body, TOPIC_FIELDS.get(name, ""), None) or ()]
    return Call(name, header, body, groups, entries, {topic for topic, _ in entries})


def topic_of(entry: Any, topic_names: Mapping[Uuid, str]) -> str:
    """Return the topic of an entry in a request or a response. Newer versions have only its id."""
    name: str = getattr(entry, "name", "") or getattr(entry, "topic", "")
    return name or (topic_names.get(entry.topic_id, "") if hasattr(entry, "topic_id") else "")
