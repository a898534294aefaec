"""What a broker may answer for each API while its metadata may be stale. `redirects` applies this table.

Such a broker is either cut off, or it is among the last survivors. It cannot tell which, so it serves what it has,
gives no final error that newer metadata could disprove, and sends away only the clients that it cannot serve.
A broker does not start with an API that has no row.
"""

from collections.abc import Mapping
from enum import Enum, auto
from typing import Final

from broker.api.share.lazy import SHARE_APIS
from cluster.errors import ErrorCode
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
    streams_groups,
    topic_partitions,
    topics,
    transactions,
)
from cluster.wire.schema import Api


class Answer(Enum):
    """How a request is answered. "Sent away" means that the connection is closed once it has had its time.

    From `FROM_REPLICA` on, a broker that is cut off sends a client away after a response with one of `REFUSALS`.
    """

    #: As always, because the response is about this broker or this connection.
    AS_ALWAYS = auto()
    #: An isolated partition refuses the write, and its producer is sent away.
    WRITE = auto()
    #: The records that this broker has. A consumer that has read an isolated partition to its end is sent away.
    RECORDS = auto()
    #: From this broker's replica, without final errors.
    FROM_REPLICA = auto()
    #: A coordinator whose partition is isolated responds NOT_COORDINATOR. Any other has followers, so its errors stand.
    FROM_COORDINATOR = auto()
    #: From the last known metadata, without final errors.
    FROM_METADATA = auto()
    #: From the last known metadata, with its errors. After any other error for a missing topic, kafkajs requests that
    #: topic for ever, and all its calls fail.
    ROUTES = auto()
    #: Like ROUTES, for what a client must ask before it can start. It is also sent away if the response waits.
    WITHOUT_WAITING = auto()
    #: The controllers decide, and there are no final errors without them.
    BY_CONTROLLERS = auto()


#: The retriable error that replaces final errors.
RETRY_CODES: Final[Mapping[Answer, ErrorCode]] = {
    Answer.RECORDS: ErrorCode.NOT_LEADER_OR_FOLLOWER,
    Answer.FROM_REPLICA: ErrorCode.NOT_LEADER_OR_FOLLOWER,
    Answer.FROM_METADATA: ErrorCode.LEADER_NOT_AVAILABLE,
    Answer.BY_CONTROLLERS: ErrorCode.NOT_CONTROLLER,
}

#: The protocol calls these errors retriable, but admin clients and consumers take them for "does not exist".
_MISSING_TOPIC_ERRORS: Final = frozenset((ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.UNKNOWN_TOPIC_ID))
#: The errors with which this broker refuses a request that another broker may serve.
REFUSALS: Final[frozenset[int]] = frozenset(
    (
        *_MISSING_TOPIC_ERRORS,
        *RETRY_CODES.values(),
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        ErrorCode.NOT_COORDINATOR,
        ErrorCode.REQUEST_TIMED_OUT,
        ErrorCode.UNKNOWN_LEADER_EPOCH,
    )
)
#: The codes that are passed on. All others may come from stale metadata.
STANDING_CODES: Final[frozenset[int]] = frozenset(
    (
        ErrorCode.NONE,
        *(code for code in ErrorCode if code.retriable and code not in _MISSING_TOPIC_ERRORS),
        # The request itself is wrong, or the feature is switched off.
        ErrorCode.INVALID_REQUEST,
        ErrorCode.INVALID_TOPIC_EXCEPTION,
        ErrorCode.UNSUPPORTED_VERSION,
        ErrorCode.SECURITY_DISABLED,
        # The last known ACLs decide, as the last known passwords do at a login.
        ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
        ErrorCode.GROUP_AUTHORIZATION_FAILED,
        ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    )
)

_APIS: Final[Mapping[Answer, tuple[Api, ...]]] = {
    Answer.AS_ALWAYS: (
        api_versions.API_VERSIONS,
        sasl.SASL_HANDSHAKE,
        sasl.SASL_AUTHENTICATE,
        delegation_tokens.CREATE_DELEGATION_TOKEN,
        delegation_tokens.RENEW_DELEGATION_TOKEN,
        delegation_tokens.EXPIRE_DELEGATION_TOKEN,
        delegation_tokens.DESCRIBE_DELEGATION_TOKEN,
        log_dirs.DESCRIBE_LOG_DIRS,
        log_dirs.ALTER_REPLICA_LOG_DIRS,
        # An operator asks every broker what it knows of the controllers.
        quorum.DESCRIBE_QUORUM,
    ),
    Answer.WRITE: (produce.PRODUCE,),
    Answer.RECORDS: (fetch.FETCH,),
    Answer.FROM_REPLICA: (
        list_offsets.LIST_OFFSETS,
        list_offsets.OFFSET_FOR_LEADER_EPOCH,
        topics.DELETE_RECORDS,
        transactions.DESCRIBE_PRODUCERS,
        transactions.WRITE_TXN_MARKERS,
        backup.RESTORE_BATCHES,
        backup.RESTORE_REMOTE_LOG,
    ),
    Answer.FROM_COORDINATOR: (
        groups.JOIN_GROUP,
        groups.SYNC_GROUP,
        groups.HEARTBEAT,
        groups.LEAVE_GROUP,
        groups.DESCRIBE_GROUPS,
        groups.LIST_GROUPS,
        groups.DELETE_GROUPS,
        offsets.OFFSET_COMMIT,
        offsets.OFFSET_FETCH,
        offsets.OFFSET_DELETE,
        consumer_groups.CONSUMER_GROUP_HEARTBEAT,
        consumer_groups.CONSUMER_GROUP_DESCRIBE,
        streams_groups.STREAMS_GROUP_HEARTBEAT,
        streams_groups.STREAMS_GROUP_DESCRIBE,
        streams_groups.TOPOLOGY_DESCRIPTION_UPDATE,
        # This includes ShareFetch: a leader confirms an acknowledgement only after the coordinator has stored it.
        *SHARE_APIS,
        transactions.ADD_PARTITIONS_TO_TXN,
        transactions.ADD_OFFSETS_TO_TXN,
        transactions.TXN_OFFSET_COMMIT,
        transactions.END_TXN,
        transactions.DESCRIBE_TRANSACTIONS,
        transactions.LIST_TRANSACTIONS,
        backup.HOLD_COMMITS,
    ),
    Answer.ROUTES: (metadata.METADATA,),
    Answer.FROM_METADATA: (
        topic_partitions.DESCRIBE_TOPIC_PARTITIONS,
        cluster_admin.DESCRIBE_CLUSTER,
        cluster_admin.LIST_PARTITION_REASSIGNMENTS,
        configs.DESCRIBE_CONFIGS,
        configs.LIST_CONFIG_RESOURCES,
        acls.DESCRIBE_ACLS,
        scram.DESCRIBE_USER_SCRAM_CREDENTIALS,
        quotas.DESCRIBE_CLIENT_QUOTAS,
        backup.EXPORT_METADATA,
    ),
    # These two wait for the controllers if the internal topic or a block of producer ids is missing.
    Answer.WITHOUT_WAITING: (groups.FIND_COORDINATOR, transactions.INIT_PRODUCER_ID),
    Answer.BY_CONTROLLERS: (
        topics.CREATE_TOPICS,
        topics.CREATE_PARTITIONS,
        topics.DELETE_TOPICS,
        configs.ALTER_CONFIGS,
        configs.INCREMENTAL_ALTER_CONFIGS,
        cluster_admin.ELECT_LEADERS,
        cluster_admin.ALTER_PARTITION_REASSIGNMENTS,
        cluster_admin.UNREGISTER_BROKER,
        quorum.ADD_RAFT_VOTER,
        quorum.REMOVE_RAFT_VOTER,
        quorum.UNREGISTER_CONTROLLER,
        features.UPDATE_FEATURES,
        acls.CREATE_ACLS,
        acls.DELETE_ACLS,
        scram.ALTER_USER_SCRAM_CREDENTIALS,
        quotas.ALTER_CLIENT_QUOTAS,
        backup.RESTORE_METADATA,
    ),
}

ISOLATED_ANSWERS: Final[Mapping[Api, Answer]] = {api: answer for answer, apis in _APIS.items() for api in apis}
