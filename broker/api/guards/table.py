"""The permissions that each API requires.

The guards of a row run in order. An API without a row is not served, and one with an empty row is open to all clients.
Source: the checks of Apache Kafka and their order, most of which its documentation lists.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

from broker.api.guards import (
    configs,
    coordinators,
    groups,
    metadata,
    offsets,
    records,
    refusals,
    topics,
    transactions,
)
from broker.api.guards.forms import Guard, guarded, on, on_cluster
from broker.api.guards.gate import Gate
from broker.requests.registry import ApiTable
from cluster.security.acls import AclOperation, AclResourceType
from cluster.wire.messages.acls import CREATE_ACLS, DELETE_ACLS, DESCRIBE_ACLS
from cluster.wire.messages.api_versions import API_VERSIONS
from cluster.wire.messages.cluster_admin import (
    ALTER_PARTITION_REASSIGNMENTS,
    DESCRIBE_CLUSTER,
    ELECT_LEADERS,
    LIST_PARTITION_REASSIGNMENTS,
    UNREGISTER_BROKER,
)
from cluster.wire.messages.configs import (
    ALTER_CONFIGS,
    DESCRIBE_CONFIGS,
    INCREMENTAL_ALTER_CONFIGS,
    LIST_CONFIG_RESOURCES,
)
from cluster.wire.messages.consumer_groups import CONSUMER_GROUP_DESCRIBE, CONSUMER_GROUP_HEARTBEAT
from cluster.wire.messages.delegation_tokens import (
    CREATE_DELEGATION_TOKEN,
    DESCRIBE_DELEGATION_TOKEN,
    EXPIRE_DELEGATION_TOKEN,
    RENEW_DELEGATION_TOKEN,
)
from cluster.wire.messages.features import UPDATE_FEATURES
from cluster.wire.messages.fetch import FETCH
from cluster.wire.messages.groups import (
    DELETE_GROUPS,
    DESCRIBE_GROUPS,
    FIND_COORDINATOR,
    HEARTBEAT,
    JOIN_GROUP,
    LEAVE_GROUP,
    LIST_GROUPS,
    SYNC_GROUP,
)
from cluster.wire.messages.list_offsets import LIST_OFFSETS, OFFSET_FOR_LEADER_EPOCH
from cluster.wire.messages.log_dirs import ALTER_REPLICA_LOG_DIRS, DESCRIBE_LOG_DIRS
from cluster.wire.messages.metadata import METADATA
from cluster.wire.messages.offsets import OFFSET_COMMIT, OFFSET_DELETE, OFFSET_FETCH
from cluster.wire.messages.produce import PRODUCE
from cluster.wire.messages.quorum import DESCRIBE_QUORUM
from cluster.wire.messages.quotas import ALTER_CLIENT_QUOTAS, DESCRIBE_CLIENT_QUOTAS
from cluster.wire.messages.sasl import SASL_AUTHENTICATE, SASL_HANDSHAKE
from cluster.wire.messages.scram import ALTER_USER_SCRAM_CREDENTIALS, DESCRIBE_USER_SCRAM_CREDENTIALS
from cluster.wire.messages.topic_partitions import DESCRIBE_TOPIC_PARTITIONS
from cluster.wire.messages.topics import CREATE_PARTITIONS, CREATE_TOPICS, DELETE_RECORDS, DELETE_TOPICS
from cluster.wire.messages.transactions import (
    ADD_OFFSETS_TO_TXN,
    ADD_PARTITIONS_TO_TXN,
    DESCRIBE_PRODUCERS,
    DESCRIBE_TRANSACTIONS,
    END_TXN,
    INIT_PRODUCER_ID,
    LIST_TRANSACTIONS,
    TXN_OFFSET_COMMIT,
    WRITE_TXN_MARKERS,
)
from cluster.wire.schema import Api

_ALTER: Final = AclOperation.ALTER
_DESCRIBE: Final = AclOperation.DESCRIBE
_READ_GROUP: Final = on(AclOperation.READ, AclResourceType.GROUP, "group_id")
_WRITE_IN_TRANSACTION: Final = on(AclOperation.WRITE, AclResourceType.TRANSACTIONAL_ID, "transactional_id")

GUARDS: Final[Mapping[Api, Sequence[Guard]]] = {
    API_VERSIONS: (),
    SASL_HANDSHAKE: (),
    SASL_AUTHENTICATE: (),
    # Delegation tokens are not supported, so there is nothing to protect.
    CREATE_DELEGATION_TOKEN: (),
    RENEW_DELEGATION_TOKEN: (),
    EXPIRE_DELEGATION_TOKEN: (),
    DESCRIBE_DELEGATION_TOKEN: (),
    # Records.
    PRODUCE: (records.producing,),
    FETCH: (records.fetching,),
    LIST_OFFSETS: (records.offsets_listed,),
    OFFSET_FOR_LEADER_EPOCH: (records.ends_of_epochs,),
    DELETE_RECORDS: (records.deleted,),
    DESCRIBE_PRODUCERS: (records.producers_described,),
    # Metadata.
    METADATA: (metadata.with_operations, metadata.topics),
    DESCRIBE_TOPIC_PARTITIONS: (metadata.partitions,),
    DESCRIBE_CLUSTER: (metadata.cluster,),
    FIND_COORDINATOR: (coordinators.found,),
    # Groups.
    JOIN_GROUP: (groups.joining,),
    SYNC_GROUP: (groups.syncing,),
    HEARTBEAT: (_READ_GROUP,),
    LEAVE_GROUP: (_READ_GROUP,),
    CONSUMER_GROUP_HEARTBEAT: (_READ_GROUP, groups.subscribing),
    DESCRIBE_GROUPS: (groups.described, groups.with_operations),
    CONSUMER_GROUP_DESCRIBE: (groups.consumer_groups_described, groups.with_known_topics, groups.with_operations),
    LIST_GROUPS: (groups.listed,),
    DELETE_GROUPS: groups.deleted,
    OFFSET_COMMIT: (offsets.committing, offsets.committed),
    OFFSET_FETCH: (offsets.fetching, offsets.fetched),
    OFFSET_DELETE: (offsets.deleting, offsets.deleted),
    # Transactions.
    INIT_PRODUCER_ID: (transactions.producer_id,),
    ADD_PARTITIONS_TO_TXN: (transactions.joining,),
    ADD_OFFSETS_TO_TXN: (_WRITE_IN_TRANSACTION, _READ_GROUP),
    TXN_OFFSET_COMMIT: transactions.committing,
    END_TXN: (_WRITE_IN_TRANSACTION,),
    WRITE_TXN_MARKERS: (transactions.marking,),
    DESCRIBE_TRANSACTIONS: (transactions.described, transactions.with_known_topics),
    LIST_TRANSACTIONS: (transactions.listed,),
    # Topics.
    CREATE_TOPICS: (topics.with_known_configs, topics.created),
    CREATE_PARTITIONS: (topics.extended,),
    DELETE_TOPICS: (topics.deleted,),
    # Configurations.
    DESCRIBE_CONFIGS: (configs.described,),
    ALTER_CONFIGS: (configs.altered,),
    INCREMENTAL_ALTER_CONFIGS: (configs.altered,),
    LIST_CONFIG_RESOURCES: (on_cluster(AclOperation.DESCRIBE_CONFIGS),),
    # The cluster.
    ELECT_LEADERS: (on_cluster(_ALTER, refusals.no_leaders_elected),),
    ALTER_PARTITION_REASSIGNMENTS: (on_cluster(_ALTER, refusals.nothing_reassigned),),
    LIST_PARTITION_REASSIGNMENTS: (on_cluster(_DESCRIBE),),
    ALTER_REPLICA_LOG_DIRS: (on_cluster(_ALTER, refusals.nothing_moved),),
    DESCRIBE_LOG_DIRS: (on_cluster(_DESCRIBE),),
    DESCRIBE_QUORUM: (on_cluster(_DESCRIBE),),
    UPDATE_FEATURES: (on_cluster(_ALTER),),
    UNREGISTER_BROKER: (on_cluster(_ALTER),),
    # Users, ACLs and quotas.
    DESCRIBE_ACLS: (on_cluster(_DESCRIBE),),
    CREATE_ACLS: (on_cluster(_ALTER, refusals.no_acls_created),),
    DELETE_ACLS: (on_cluster(_ALTER, refusals.no_acls_deleted),),
    DESCRIBE_USER_SCRAM_CREDENTIALS: (on_cluster(_DESCRIBE),),
    ALTER_USER_SCRAM_CREDENTIALS: (on_cluster(_ALTER, refusals.no_credentials_altered),),
    DESCRIBE_CLIENT_QUOTAS: (on_cluster(AclOperation.DESCRIBE_CONFIGS, refusals.quotas_not_described),),
    ALTER_CLIENT_QUOTAS: (on_cluster(AclOperation.ALTER_CONFIGS, refusals.no_quotas_altered),),
}


def check_guards(table: ApiTable) -> None:
    """Assert that every API has a row, so that none is left unprotected by accident."""
    for route in table.values():
        assert route.api in GUARDS, f"{route.api.name} has no row in broker/api/guards/table.py"


def guard_all(table: ApiTable, gate: Gate) -> None:
    """Wrap every handler in `table` in its guards."""
    for key, route in table.items():
        table[key] = replace(route, handle=guarded(gate, GUARDS[route.api], route.handle))
