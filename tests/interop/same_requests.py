"""Sends the same requests to two clusters and records their responses for comparison.

A scenario is a function that sends requests through a `Recorder` and may use values from the responses, such as a
member id. Values that always differ between clusters (random ids, times, ports, error messages) are not recorded.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Any

from cluster.ids import ZERO_UUID
from cluster.wire.messages import quotas
from cluster.wire.messages.api_versions import ApiVersionsRequest
from cluster.wire.messages.metadata import MetadataRequest, MetadataRequestTopic
from cluster.wire.schema import Request, Struct, columns
from tests.e2e.harness import wait_for
from tests.e2e.raw import Raw

#: Fields that differ between any two clusters.
_CLUSTER_SPECIFIC = frozenset(
    (
        "throttle_time_ms",
        "error_message",
        "documentation",
        "host",
        "port",
        "cluster_id",
        "client_host",
        "log_dir",
        "usable_bytes",
        "authorized_operations",
        "topic_authorized_operations",
        "cluster_authorized_operations",
        "last_fetch_timestamp",
        "last_caught_up_timestamp",
        "history",
        "machine",
        "acknowledge_error_message",
        "counts",
        "given_up_count",
        "delayed_count",
        "at_risk_count",
        "delivery_count_limit",
        "held_back",
        "has_uninitialized",
    )
)
#: Fields with random values. Only their presence is compared.
_RANDOM_FIELDS = frozenset(
    ("member_id", "leader", "leader_id", "producer_id", "voter_directory_id", "replica_directory_id")
)
#: The APIs whose changes Apache Kafka applies to its brokers only after the response.
_CHANGES = frozenset(
    (
        "CreateTopics",
        "CreatePartitions",
        "DeleteTopics",
        "AlterConfigs",
        "IncrementalAlterConfigs",
        "AlterPartitionReassignments",
        "ElectLeaders",
        "UpdateFeatures",
    )
)


class Recorder:
    """A connection to one cluster that records each response under the name given to its request.

    After a request that changes the metadata, the recorder waits until the broker has applied the change. That needs
    the right to alter quotas; `waits=False` is for users without it. `source` is the local address to connect from.
    """

    def __init__(self, bootstrap: str, source: str = "", *, waits: bool = True) -> None:
        host, port = bootstrap.split(",")[0].rsplit(":", 1)
        self._raw = Raw(int(port), host, source)
        self._waits = waits
        self.responses: dict[str, Any] = {}
        self._scenario = ""
        served = self._raw.ask(ApiVersionsRequest(client_software_name="scenario", client_software_version="1"), 3)
        #: API key -> the versions that this cluster supports.
        self.served = {api.api_key: range(api.min_version, api.max_version + 1) for api in served.api_keys}
        #: API key -> the versions that all compared clusters support.
        self.common = self.served

    def limit_versions_to(self, other: "Recorder") -> None:
        """Use only the API versions that `other` also supports."""
        self.common = {
            key: range(max(ours.start, theirs.start), min(ours.stop, theirs.stop))
            for key, ours in self.served.items()
            if (theirs := other.served.get(key)) is not None
        }

    def begin(self, scenario: str) -> None:
        self._scenario = scenario

    def ask(self, name: str, request: Request[Any], version: int | None = None) -> Any:
        """Send a request, and record and return the response. `version` defaults to the highest common version."""
        version = max(self.versions(request)) if version is None else version
        label = f"{self._scenario}: {name} ({type(request).__name__.removesuffix('Request')} v{version})"
        assert label not in self.responses, f"two requests are named {label}"
        response = self.send_unrecorded(request, version)
        self.responses[label] = plain(response)
        return response

    def ask_all(self, name: str, request: Request[Any], versions: Iterable[int] = range(100)) -> Any:
        """Send a request in every common version, and return the last response."""
        response = None
        for version in self.versions(request):
            if version in versions:
                response = self.ask(name, request, version)
        return response

    def send_unrecorded(self, request: Request[Any], version: int) -> Any:
        """Send a request and return the response without recording it."""
        response = self._raw.ask(request, version)
        if self._waits and request.api.name in _CHANGES and not getattr(request, "validate_only", False):
            self._wait_for_metadata()
        return response

    def record(self, name: str, value: Any) -> None:
        self.responses[f"{self._scenario}: {name}"] = plain(value)

    def until(self, request: Request[Any], predicate: Callable[[Any], bool], version: int | None = None) -> None:
        """Repeat a request until its response satisfies `predicate`, without recording it."""
        chosen = max(self.versions(request)) if version is None else version
        wait_for(lambda: predicate(self.send_unrecorded(request, chosen)) or None, type(request).__name__)

    def _wait_for_metadata(self) -> None:
        """Wait until the broker has applied all earlier changes.

        Changes are applied in order, so it is enough to set and remove a quota, and to see each take effect.
        """
        entity = [quotas.QuotaEntity(entity_type="client-id", entity_name="marker")]
        component = quotas.QuotaComponent(entity_type="client-id", match="marker")
        for remove in (False, True):
            change = quotas.QuotaOp(key="producer_byte_rate", value=1e9, remove=remove)
            entry = quotas.AlterQuotaEntry(entity=entity, ops=[change])
            self.send_unrecorded(quotas.AlterClientQuotasRequest(entries=[entry]), 1)
            self.until(
                quotas.DescribeClientQuotasRequest(components=[component]),
                lambda response, remove=remove: bool(response.entries) != remove,
            )

    def metadata(self, topic: str) -> Any:
        request = MetadataRequest(topics=[MetadataRequestTopic(name=topic)], allow_auto_topic_creation=False)
        return self.send_unrecorded(request, 12).topics[0]

    def versions(self, request: Request[Any]) -> Sequence[int]:
        common = self.common.get(request.api.key, range(0))
        return [version for version in request.api.versions if version in common]


def plain(value: Any, name: str = "") -> Any:
    """Convert a message to numbers, strings, lists and dicts, without its cluster-specific values."""
    if isinstance(value, Struct):
        return {
            column.name: plain(getattr(value, column.name), column.name)
            for column in columns(type(value))
            if column.name not in _CLUSTER_SPECIFIC
        }
    if name == "topic_id":
        return "random" if value != ZERO_UUID else None
    if name in _RANDOM_FIELDS:
        return "random" if value not in ("", -1, None) else value
    if isinstance(value, list | tuple):
        return sorted((plain(item) for item in value), key=repr)
    if isinstance(value, bytes | bytearray | memoryview):
        return bytes(value).hex()
    return value


def differences(ours: Any, theirs: Any, path: str = "") -> Iterable[tuple[str, Any, Any]]:
    """Yield (path, ours, theirs) for every value that differs. Lists of named items are compared by name."""
    if isinstance(ours, dict) and isinstance(theirs, dict):
        codes = ours.get("error_code"), theirs.get("error_code")
        if codes[0] != codes[1]:
            # Any other differences follow from the different error codes.
            yield f"{path}/error_code", *codes
            return
        for key in sorted({*ours, *theirs}, key=str):
            yield from differences(ours.get(key, "missing"), theirs.get(key, "missing"), f"{path}/{key}")
    elif isinstance(ours, list) and isinstance(theirs, list):
        one, other = _by_name(ours), _by_name(theirs)
        if one is not None and other is not None:
            yield from differences(one, other, path)
        elif len(ours) == len(theirs):
            for at, (left, right) in enumerate(zip(ours, theirs, strict=True)):
                yield from differences(left, right, f"{path}/{at}")
        else:
            yield path, ours, theirs
    elif ours != theirs:
        yield path, ours, theirs


def _by_name(items: list[Any]) -> dict[str, Any] | None:
    """Index items by name. Return None unless each has a unique name."""
    named = {}
    for item in items:
        if not isinstance(item, dict):
            return None
        name = next(
            (item[key] for key in ("name", "api_key", "topic", "partition_index", "index") if key in item), None
        )
        if name is None:
            return None
        named[str(name)] = item
    return named if len(named) == len(items) else None
