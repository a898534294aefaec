"""All APIs that have a schema, by API key.

The versions listed are those that the codec supports. The broker's handlers determine which ones it advertises.
"""

from types import MappingProxyType
from typing import Final

from cluster.wire.messages import (
    acls,
    api_versions,
    backup,
    cluster_admin,
    configs,
    consumer_groups,
    delegation_tokens,
    features,
    fetch,
    groups,
    list_offsets,
    log_dirs,
    metadata,
    offsets,
    produce,
    quorum,
    quotas,
    sasl,
    scram,
    share_fetch,
    share_groups,
    share_state,
    streams_groups,
    topic_partitions,
    topics,
    transactions,
)

#: Every API, ascending by key. `api.request` and `api.response` are its messages.
APIS: Final = MappingProxyType(
    {
        api.key: api
        for api in (
            produce.PRODUCE,
            fetch.FETCH,
            list_offsets.LIST_OFFSETS,
            metadata.METADATA,
            offsets.OFFSET_COMMIT,
            offsets.OFFSET_FETCH,
            groups.FIND_COORDINATOR,
            groups.JOIN_GROUP,
            groups.HEARTBEAT,
            groups.LEAVE_GROUP,
            groups.SYNC_GROUP,
            groups.DESCRIBE_GROUPS,
            groups.LIST_GROUPS,
            sasl.SASL_HANDSHAKE,
            api_versions.API_VERSIONS,
            topics.CREATE_TOPICS,
            topics.DELETE_TOPICS,
            topics.DELETE_RECORDS,
            transactions.INIT_PRODUCER_ID,
            list_offsets.OFFSET_FOR_LEADER_EPOCH,
            transactions.ADD_PARTITIONS_TO_TXN,
            transactions.ADD_OFFSETS_TO_TXN,
            transactions.END_TXN,
            transactions.WRITE_TXN_MARKERS,
            transactions.TXN_OFFSET_COMMIT,
            acls.DESCRIBE_ACLS,
            acls.CREATE_ACLS,
            acls.DELETE_ACLS,
            configs.DESCRIBE_CONFIGS,
            configs.ALTER_CONFIGS,
            log_dirs.ALTER_REPLICA_LOG_DIRS,
            log_dirs.DESCRIBE_LOG_DIRS,
            sasl.SASL_AUTHENTICATE,
            topics.CREATE_PARTITIONS,
            delegation_tokens.CREATE_DELEGATION_TOKEN,
            delegation_tokens.RENEW_DELEGATION_TOKEN,
            delegation_tokens.EXPIRE_DELEGATION_TOKEN,
            delegation_tokens.DESCRIBE_DELEGATION_TOKEN,
            groups.DELETE_GROUPS,
            cluster_admin.ELECT_LEADERS,
            configs.INCREMENTAL_ALTER_CONFIGS,
            cluster_admin.ALTER_PARTITION_REASSIGNMENTS,
            cluster_admin.LIST_PARTITION_REASSIGNMENTS,
            offsets.OFFSET_DELETE,
            quotas.DESCRIBE_CLIENT_QUOTAS,
            quotas.ALTER_CLIENT_QUOTAS,
            scram.DESCRIBE_USER_SCRAM_CREDENTIALS,
            scram.ALTER_USER_SCRAM_CREDENTIALS,
            quorum.DESCRIBE_QUORUM,
            features.UPDATE_FEATURES,
            cluster_admin.DESCRIBE_CLUSTER,
            transactions.DESCRIBE_PRODUCERS,
            cluster_admin.UNREGISTER_BROKER,
            transactions.DESCRIBE_TRANSACTIONS,
            transactions.LIST_TRANSACTIONS,
            consumer_groups.CONSUMER_GROUP_HEARTBEAT,
            consumer_groups.CONSUMER_GROUP_DESCRIBE,
            configs.LIST_CONFIG_RESOURCES,
            topic_partitions.DESCRIBE_TOPIC_PARTITIONS,
            share_groups.SHARE_GROUP_HEARTBEAT,
            share_groups.SHARE_GROUP_DESCRIBE,
            share_fetch.SHARE_FETCH,
            share_fetch.SHARE_ACKNOWLEDGE,
            share_state.INITIALIZE_SHARE_GROUP_STATE,
            share_state.READ_SHARE_GROUP_STATE,
            share_state.WRITE_SHARE_GROUP_STATE,
            share_state.DELETE_SHARE_GROUP_STATE,
            share_state.READ_SHARE_GROUP_STATE_SUMMARY,
            streams_groups.STREAMS_GROUP_HEARTBEAT,
            streams_groups.STREAMS_GROUP_DESCRIBE,
            share_groups.DESCRIBE_SHARE_GROUP_OFFSETS,
            share_groups.ALTER_SHARE_GROUP_OFFSETS,
            share_groups.DELETE_SHARE_GROUP_OFFSETS,
            backup.EXPORT_METADATA,
            backup.HOLD_COMMITS,
            backup.RESTORE_METADATA,
            backup.RESTORE_BATCHES,
        )
    }
)


def api_name(api_key: int) -> str:
    """Return Kafka's name for an API, or a placeholder with its key if the API is unknown."""
    api = APIS.get(api_key)
    return api.name if api is not None else f"ApiKey({api_key})"
