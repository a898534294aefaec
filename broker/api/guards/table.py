"""The permissions that each API requires.

The guards of a row run in order. An API without a row is not served, and one with an empty row is open to all clients.
Source: the checks of Apache Kafka and their order, most of which its documentation lists.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from broker.api.guards import (
    configs,
    coordinators,
    error_responses,
    groups,
    metadata,
    offsets,
    records,
    share,
    streams_groups,
    topics,
    transactions,
)
from broker.api.guards.access import AccessControl
from broker.api.guards.common import Guard, guarded, require, require_on_cluster
from broker.requests.registry import Handle
from cluster.security.acls import AclOperation, AclResourceType
from cluster.wire.messages import backup, share_fetch, share_groups, share_state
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
from cluster.wire.messages.quorum import ADD_RAFT_VOTER, DESCRIBE_QUORUM, REMOVE_RAFT_VOTER, UNREGISTER_CONTROLLER
from cluster.wire.messages.quotas import ALTER_CLIENT_QUOTAS, DESCRIBE_CLIENT_QUOTAS
from cluster.wire.messages.sasl import SASL_AUTHENTICATE, SASL_HANDSHAKE
from cluster.wire.messages.scram import ALTER_USER_SCRAM_CREDENTIALS, DESCRIBE_USER_SCRAM_CREDENTIALS
from cluster.wire.messages.streams_groups import (
    STREAMS_GROUP_DESCRIBE,
    STREAMS_GROUP_HEARTBEAT,
    TOPOLOGY_DESCRIPTION_UPDATE,
)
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
#: Kafka, too, shows stored credentials and hands out blocks of producer ids only with CLUSTER_ACTION.
_BACKUP: Final = (require_on_cluster(_ALTER), require_on_cluster(AclOperation.CLUSTER_ACTION))
_DESCRIBE: Final = AclOperation.DESCRIBE
_READ_GROUP: Final = require(AclOperation.READ, AclResourceType.GROUP, "group_id")
_WRITE_IN_TRANSACTION: Final = require(AclOperation.WRITE, AclResourceType.TRANSACTIONAL_ID, "transactional_id")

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
    PRODUCE: (records.produce,),
    FETCH: (records.fetch,),
    LIST_OFFSETS: (records.list_offsets,),
    OFFSET_FOR_LEADER_EPOCH: (records.offset_for_leader_epoch,),
    DELETE_RECORDS: (records.delete_records,),
    DESCRIBE_PRODUCERS: (records.describe_producers,),
    # Metadata.
    METADATA: (metadata.add_authorized_operations, metadata.topics),
    DESCRIBE_TOPIC_PARTITIONS: (metadata.partitions,),
    DESCRIBE_CLUSTER: (metadata.cluster,),
    FIND_COORDINATOR: (coordinators.find_coordinator,),
    # Groups.
    JOIN_GROUP: (groups.join_group,),
    SYNC_GROUP: (groups.sync_group,),
    HEARTBEAT: (_READ_GROUP,),
    LEAVE_GROUP: (_READ_GROUP,),
    CONSUMER_GROUP_HEARTBEAT: (_READ_GROUP, groups.check_subscription),
    DESCRIBE_GROUPS: (groups.describe_groups, groups.add_authorized_operations),
    CONSUMER_GROUP_DESCRIBE: (groups.describe_consumer_groups, groups.hide_topics, groups.add_authorized_operations),
    STREAMS_GROUP_HEARTBEAT: (_READ_GROUP, streams_groups.check_topology),
    TOPOLOGY_DESCRIPTION_UPDATE: (_READ_GROUP,),
    STREAMS_GROUP_DESCRIBE: (
        streams_groups.describe_groups,
        streams_groups.hide_topics,
        groups.add_authorized_operations,
    ),
    LIST_GROUPS: (groups.list_groups,),
    DELETE_GROUPS: groups.delete_groups,
    OFFSET_COMMIT: (offsets.commit_group, offsets.commit_topics),
    OFFSET_FETCH: (offsets.fetch_group, offsets.fetch_topics),
    OFFSET_DELETE: (offsets.delete_group, offsets.delete_topics),
    # Share groups.
    share_groups.SHARE_GROUP_HEARTBEAT: (_READ_GROUP, groups.check_subscription),
    share_groups.SHARE_GROUP_DESCRIBE: (*share.describe, groups.add_authorized_operations),
    share_groups.DESCRIBE_SHARE_GROUP_OFFSETS: share.describe_offsets,
    share_groups.ALTER_SHARE_GROUP_OFFSETS: share.alter_offsets,
    share_groups.DELETE_SHARE_GROUP_OFFSETS: share.delete_offsets,
    share_fetch.SHARE_FETCH: (share.read_group,),
    share_fetch.SHARE_ACKNOWLEDGE: (share.read_group,),
    share_state.INITIALIZE_SHARE_GROUP_STATE: share.state,
    share_state.READ_SHARE_GROUP_STATE: share.state,
    share_state.WRITE_SHARE_GROUP_STATE: share.state,
    share_state.DELETE_SHARE_GROUP_STATE: share.state,
    share_state.READ_SHARE_GROUP_STATE_SUMMARY: share.state,
    # Transactions.
    INIT_PRODUCER_ID: (transactions.producer_id,),
    ADD_PARTITIONS_TO_TXN: (transactions.add_partitions,),
    ADD_OFFSETS_TO_TXN: (_WRITE_IN_TRANSACTION, _READ_GROUP),
    TXN_OFFSET_COMMIT: transactions.txn_offset_commit,
    END_TXN: (_WRITE_IN_TRANSACTION,),
    WRITE_TXN_MARKERS: (transactions.write_markers,),
    DESCRIBE_TRANSACTIONS: (transactions.describe_transactions, transactions.hide_topics),
    LIST_TRANSACTIONS: (transactions.list_transactions,),
    # Topics.
    CREATE_TOPICS: (topics.hide_configs, topics.create_topics),
    CREATE_PARTITIONS: (topics.create_partitions,),
    DELETE_TOPICS: (topics.delete_topics,),
    # Configurations.
    DESCRIBE_CONFIGS: (configs.describe_configs,),
    ALTER_CONFIGS: (configs.alter_configs,),
    INCREMENTAL_ALTER_CONFIGS: (configs.alter_configs,),
    LIST_CONFIG_RESOURCES: (require_on_cluster(AclOperation.DESCRIBE_CONFIGS),),
    # The cluster.
    ELECT_LEADERS: (require_on_cluster(_ALTER, error_responses.elect_leaders_error),),
    ALTER_PARTITION_REASSIGNMENTS: (require_on_cluster(_ALTER, error_responses.alter_reassignments_error),),
    LIST_PARTITION_REASSIGNMENTS: (require_on_cluster(_DESCRIBE),),
    ALTER_REPLICA_LOG_DIRS: (require_on_cluster(_ALTER, error_responses.alter_log_dirs_error),),
    DESCRIBE_LOG_DIRS: (require_on_cluster(_DESCRIBE),),
    DESCRIBE_QUORUM: (require_on_cluster(_DESCRIBE),),
    ADD_RAFT_VOTER: (require_on_cluster(_ALTER),),
    REMOVE_RAFT_VOTER: (require_on_cluster(_ALTER),),
    UPDATE_FEATURES: (require_on_cluster(_ALTER),),
    UNREGISTER_BROKER: (require_on_cluster(_ALTER),),
    UNREGISTER_CONTROLLER: (require_on_cluster(_ALTER),),
    # Backup and restore.
    backup.EXPORT_METADATA: _BACKUP,
    backup.HOLD_COMMITS: _BACKUP,
    backup.RESTORE_METADATA: _BACKUP,
    backup.RESTORE_BATCHES: (*_BACKUP, records.restore_batches),
    backup.RESTORE_REMOTE_LOG: (*_BACKUP, records.restore_remote_log),
    # Users, ACLs and quotas.
    DESCRIBE_ACLS: (require_on_cluster(_DESCRIBE),),
    CREATE_ACLS: (require_on_cluster(_ALTER, error_responses.create_acls_error),),
    DELETE_ACLS: (require_on_cluster(_ALTER, error_responses.delete_acls_error),),
    DESCRIBE_USER_SCRAM_CREDENTIALS: (require_on_cluster(_DESCRIBE),),
    ALTER_USER_SCRAM_CREDENTIALS: (require_on_cluster(_ALTER, error_responses.alter_credentials_error),),
    DESCRIBE_CLIENT_QUOTAS: (require_on_cluster(AclOperation.DESCRIBE_CONFIGS, error_responses.describe_quotas_error),),
    ALTER_CLIENT_QUOTAS: (require_on_cluster(AclOperation.ALTER_CONFIGS, error_responses.alter_quotas_error),),
}


def with_guards(api: Api, handle: Handle, access: AccessControl | None) -> Handle:
    """Wrap `handle` in the guards of `api`. Without an authorizer too, the API must have a row."""
    assert api in GUARDS, f"{api.name} has no row in broker/api/guards/table.py"
    return handle if access is None else guarded(access, GUARDS[api], handle)
