"""The routes of the REST proxy. The OpenAPI description is made from this table."""

from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Final, NamedTuple

from tools.http.routing import Paths
from tools.rest import consume, events, produce, produce_v3, reads, topics, topics_v3
from tools.rest.call import Call
from tools.rest.errors import Code, RestError


class Route(NamedTuple):
    """`request` and `response` name schemas in `openapi.py`, and `query` its parameters. No response means 204."""

    method: str
    path: str
    handle: Callable[[Call], Awaitable[Any]]
    summary: str
    request: str | None = None
    response: str | None = None
    query: str = ""
    #: The statuses with which `response` comes.
    statuses: str = "200"


_TOPIC: Final = "/topics/{topic}"
_PARTITION: Final = f"{_TOPIC}/partitions/{{partition}}"
_INSTANCE: Final = "/consumers/{group}/instances/{instance}"
_CLUSTER: Final = "/v3/clusters/{cluster}"
_READ: Final = "timeout max_bytes count undecodable"
_FORMATS: Final = "format key_format isolation_level"

ROUTES: Final = (
    Route("POST", _TOPIC, produce.produce, "Produce records", "Records", "Offsets"),
    Route("POST", _PARTITION, produce.produce, "Produce records to one partition", "Records", "Offsets"),
    Route("POST", f"{_TOPIC}/records", produce.produce_body, "Produce the body as one record", "Any", "Written",
          "key partition timestamp header"),
    Route("POST", f"{_CLUSTER}{_TOPIC}/records", produce_v3.produce_v3,
          "Produce records that follow each other", "RecordV3", "WrittenV3"),
    Route("GET", f"{_PARTITION}/records", reads.read_partition, "Read a partition without an instance", None,
          "RecordList", f"offset {_READ} {_FORMATS}"),
    Route("GET", f"{_TOPIC}/events", events.follow, "Follow a topic as server-sent events", None, "Events",
          f"from last_event_id {_FORMATS}"),
    Route("GET", "/brokers", topics.list_brokers, "List the brokers", None, "Brokers"),
    Route("GET", "/topics", topics.list_topics, "List the topics", None, "Names"),
    Route("GET", _TOPIC, topics.describe_topic, "Describe a topic", None, "Topic"),
    Route("GET", f"{_TOPIC}/partitions", topics.list_partitions, "Describe all partitions", None, "PartitionList"),
    Route("GET", _PARTITION, topics.describe_partition, "Describe a partition", None, "Partition"),
    Route("GET", f"{_PARTITION}/offsets", topics.describe_offsets, "Get a partition's offsets", None, "OffsetRange"),
    Route("GET", "/v3/clusters", topics_v3.list_clusters, "Get the id of the cluster", None, "ListV3"),
    Route("GET", _CLUSTER, topics_v3.describe_cluster, "Describe the cluster", None, "ResourceV3"),
    Route("GET", f"{_CLUSTER}/topics", topics_v3.list_topics, "Describe all topics", None, "ListV3"),
    Route("POST", f"{_CLUSTER}/topics", topics_v3.create_topic, "Create a topic, with --allow-topic-creation",
          "NewTopicV3", "ResourceV3", statuses="200 201"),
    Route("GET", _CLUSTER + _TOPIC, topics_v3.describe_topic, "Describe a topic", None, "ResourceV3"),
    Route("GET", f"{_CLUSTER}{_TOPIC}/partitions", topics_v3.list_partitions, "Describe all partitions", None,
          "ListV3"),
    Route("GET", _CLUSTER + _PARTITION, topics_v3.describe_partition, "Describe a partition", None, "ResourceV3"),
    Route("GET", f"{_CLUSTER}{_PARTITION}/replicas", topics_v3.list_replicas, "Describe all replicas", None, "ListV3"),
    Route("GET", f"{_CLUSTER}{_PARTITION}/replicas/{{broker}}", topics_v3.describe_replica, "Describe a replica", None,
          "ResourceV3"),
    Route("POST", "/consumers/{group}", consume.create_instance, "Create an instance", "NewInstance", "Instance"),
    Route("DELETE", _INSTANCE, consume.delete_instance, "Delete an instance"),
    Route("POST", f"{_INSTANCE}/subscription", consume.subscribe, "Subscribe to topics", "Subscription"),
    Route("GET", f"{_INSTANCE}/subscription", consume.get_subscription, "Get the topics", None, "Subscription"),
    Route("DELETE", f"{_INSTANCE}/subscription", consume.unsubscribe, "End the subscription or the assignments"),
    Route("POST", f"{_INSTANCE}/assignments", consume.assign, "Assign partitions", "Partitions"),
    Route("GET", f"{_INSTANCE}/assignments", consume.get_assignments, "Get the partitions", None, "Partitions"),
    Route("GET", f"{_INSTANCE}/records", consume.read, "Read the next records", None, "RecordList", _READ),
    Route("POST", f"{_INSTANCE}/offsets", consume.commit, "Commit these records, or all that were sent", "Positions",
          "Empty"),
    Route("GET", f"{_INSTANCE}/offsets", consume.get_offsets, "Get the committed offsets", None, "Positions"),
    Route("POST", f"{_INSTANCE}/positions", consume.seek, "Continue at these offsets or times", "Seek"),
    Route("POST", f"{_INSTANCE}/positions/beginning", consume.seek_to_beginning, "Go to the start", "Partitions"),
    Route("POST", f"{_INSTANCE}/positions/end", consume.seek_to_end, "Go to the end", "Partitions"),
)  # fmt: skip
_PATHS: Final = Paths((route.path, route) for route in ROUTES)


def find_route(method: str, segments: Sequence[str]) -> tuple[Route, dict[str, str]]:
    """Return the route, and the variable parts of its path. Raises RestError."""
    methods = []
    for route, variables in _PATHS.matching(segments):
        if route.method == method:
            return route, variables
        methods.append(route.method)
    if methods:
        raise RestError(Code.METHOD_NOT_ALLOWED, f"this path takes {' and '.join(methods)}", methods=methods)
    raise RestError(Code.NOT_FOUND, "the REST proxy has no such path -> /openapi.json lists the paths")
