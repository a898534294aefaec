"""Which requests are served in slices when they are large, and how they are cut. See `broker.requests.slices`.

Requests that must be decided as a whole have no row. A handler whose work grows with the cluster and not with its
request pauses by itself (`cluster.tasks.steps`).
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from broker.requests.registry import ApiTable
from broker.requests.slices import Refusal, Slicer, Slicing
from cluster.seams import Clock
from cluster.wire.messages import (
    acls,
    cluster_admin,
    configs,
    consumer_groups,
    groups,
    list_offsets,
    log_dirs,
    offsets,
    produce,
    quotas,
    scram,
    share_groups,
    share_state,
    streams_groups,
    topics,
    transactions,
)
from cluster.wire.schema import Api

#: The weights of an item that changes the metadata on every node, and of a group, whose members are not counted.
_CHANGE: Final = 5
_GROUP: Final = 10
#: The weight of a deleted topic, whose logs, streams and committed offsets every broker drops in one step.
_DELETION: Final = 20


def _configs(item: Any) -> int:
    return len(item.configs)


def _new_topic(item: Any) -> int:
    """A partition weighs little, as brokers create its log later, and each slice costs a round trip to all nodes."""
    return max(int(item.num_partitions) - 1, _CHANGE * len(item.assignments)) + _configs(item)


def _resource(item: Any) -> tuple[int, str]:
    return item.resource_type, item.resource_name


def _entity(item: Any) -> frozenset[tuple[str, str | None]]:
    return frozenset((part.entity_type, part.entity_name) for part in item.entity)


_PARTITIONS: Final = (Slicing("topics.partitions", "topics.partitions"),)
_GROUP_IDS: Final = (Slicing("group_ids", "groups", _GROUP),)
_SHARE_STATE: Final = (Slicing("topics.partitions", "results.partitions", _CHANGE),)
_ALTER_CONFIGS: Final = (Slicing("resources", "responses", _CHANGE, _configs, _resource),)

SLICINGS: Final[Mapping[Api, Sequence[Slicing]]] = {
    # Records. A Produce request with this many partitions was decoded from a copy, so its records stay valid.
    produce.PRODUCE: (Slicing("topic_data.partition_data", "responses.partition_responses"),),
    list_offsets.LIST_OFFSETS: _PARTITIONS,
    list_offsets.OFFSET_FOR_LEADER_EPOCH: _PARTITIONS,
    topics.DELETE_RECORDS: (Slicing("topics.partitions", "topics.partitions", _CHANGE),),
    transactions.DESCRIBE_PRODUCERS: (Slicing("topics.partition_indexes", "topics.partitions"),),
    # Groups.
    groups.FIND_COORDINATOR: (Slicing("coordinator_keys", "coordinators"),),
    groups.DESCRIBE_GROUPS: (Slicing("groups", "groups", _GROUP),),
    groups.DELETE_GROUPS: (Slicing("groups_names", "results", _GROUP, key=str),),
    consumer_groups.CONSUMER_GROUP_DESCRIBE: _GROUP_IDS,
    streams_groups.STREAMS_GROUP_DESCRIBE: _GROUP_IDS,
    offsets.OFFSET_COMMIT: _PARTITIONS,
    offsets.OFFSET_DELETE: _PARTITIONS,
    offsets.OFFSET_FETCH: (
        Slicing("groups.topics.partition_indexes", "groups.topics.partitions", 2),
        Slicing("topics.partition_indexes", "topics.partitions"),
    ),
    # Share groups.
    share_groups.SHARE_GROUP_DESCRIBE: _GROUP_IDS,
    share_groups.DESCRIBE_SHARE_GROUP_OFFSETS: (Slicing("groups.topics.partitions", "groups.topics.partitions", 2),),
    share_groups.ALTER_SHARE_GROUP_OFFSETS: (Slicing("topics.partitions", "responses.partitions", _CHANGE),),
    share_groups.DELETE_SHARE_GROUP_OFFSETS: (Slicing("topics", "responses", _CHANGE),),
    share_state.INITIALIZE_SHARE_GROUP_STATE: _SHARE_STATE,
    share_state.READ_SHARE_GROUP_STATE: _SHARE_STATE,
    share_state.WRITE_SHARE_GROUP_STATE: _SHARE_STATE,
    share_state.DELETE_SHARE_GROUP_STATE: _SHARE_STATE,
    share_state.READ_SHARE_GROUP_STATE_SUMMARY: _SHARE_STATE,
    # Transactions.
    transactions.TXN_OFFSET_COMMIT: _PARTITIONS,
    transactions.WRITE_TXN_MARKERS: (Slicing("markers.topics.partition_indexes", "markers.topics.partitions"),),
    transactions.DESCRIBE_TRANSACTIONS: (Slicing("transactional_ids", "transaction_states", _GROUP),),
    # Topics. Names that differ only in case may collide.
    topics.CREATE_TOPICS: (Slicing("topics", "topics", _CHANGE, _new_topic, lambda item: item.name.lower()),),
    topics.CREATE_PARTITIONS: (
        Slicing("topics", "results", _CHANGE, lambda item: max(item.count, 0), lambda item: item.name),
    ),
    topics.DELETE_TOPICS: (
        Slicing("topics", "responses", _DELETION, key=lambda item: (item.name, item.topic_id)),
        Slicing("topic_names", "responses", _DELETION, key=str),
    ),
    # Configurations.
    configs.DESCRIBE_CONFIGS: (Slicing("resources", "results", _GROUP),),
    configs.ALTER_CONFIGS: _ALTER_CONFIGS,
    configs.INCREMENTAL_ALTER_CONFIGS: _ALTER_CONFIGS,
    # The cluster.
    cluster_admin.ELECT_LEADERS: (
        Slicing("topic_partitions.partitions", "replica_election_results.partition_result", _CHANGE),
    ),
    cluster_admin.ALTER_PARTITION_REASSIGNMENTS: (Slicing("topics.partitions", "responses.partitions", _CHANGE),),
    cluster_admin.LIST_PARTITION_REASSIGNMENTS: (Slicing("topics.partition_indexes", "topics.partitions"),),
    log_dirs.ALTER_REPLICA_LOG_DIRS: (Slicing("dirs.topics.partitions", "results.partitions"),),
    # Users, ACLs and quotas.
    acls.CREATE_ACLS: (Slicing("creations", "results", 2),),
    # Each filter is compared with every ACL.
    acls.DELETE_ACLS: (Slicing("filters", "filter_results", 100),),
    scram.DESCRIBE_USER_SCRAM_CREDENTIALS: (Slicing("users", "results", key=lambda item: item.name),),
    quotas.ALTER_CLIENT_QUOTAS: (Slicing("entries", "entries", _CHANGE, key=_entity),),
}


def slice_all(table: ApiTable, clock: Clock, refusals: Mapping[Api, Refusal]) -> None:
    """Let the routes in `table` serve large requests in slices."""
    for key, route in table.items():
        if route.api in SLICINGS:
            slicer = Slicer(SLICINGS[route.api], route, clock, refusals.get(route.api))
            table[key] = replace(route, split=slicer, work_per_byte=slicer.work_per_byte)
