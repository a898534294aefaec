"""Error responses for admin requests that need more than a top-level error code."""

from broker.api.guards.common import error_message_for
from cluster.errors import ErrorCode
from cluster.wire.messages.acls import (
    AclCreationResult,
    CreateAclsRequest,
    CreateAclsResponse,
    DeleteAclsFilterResult,
    DeleteAclsRequest,
    DeleteAclsResponse,
)
from cluster.wire.messages.cluster_admin import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
    ElectLeadersRequest,
    ElectLeadersResponse,
    PartitionResult,
    ReassignablePartitionResponse,
    ReassignableTopicResponse,
    ReplicaElectionResult,
)
from cluster.wire.messages.log_dirs import (
    AlterReplicaLogDirPartitionResult,
    AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
    AlterReplicaLogDirTopicResult,
)
from cluster.wire.messages.quotas import (
    AlterClientQuotasRequest,
    AlterClientQuotasResponse,
    AlteredQuotaEntry,
    DescribeClientQuotasRequest,
    DescribeClientQuotasResponse,
)
from cluster.wire.messages.scram import (
    AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse,
    AlterUserScramCredentialsResult,
)


def create_acls_error(request: CreateAclsRequest, code: ErrorCode) -> CreateAclsResponse:
    return CreateAclsResponse(
        results=[AclCreationResult(error_code=code, error_message=error_message_for(code)) for _ in request.creations]
    )


def delete_acls_error(request: DeleteAclsRequest, code: ErrorCode) -> DeleteAclsResponse:
    return DeleteAclsResponse(
        filter_results=[
            DeleteAclsFilterResult(error_code=code, error_message=error_message_for(code)) for _ in request.filters
        ]
    )


def elect_leaders_error(request: ElectLeadersRequest, code: ErrorCode) -> ElectLeadersResponse:
    return ElectLeadersResponse(
        error_code=code,
        replica_election_results=[
            ReplicaElectionResult(
                topic=item.topic,
                partition_result=[
                    PartitionResult(partition_id=number, error_code=code, error_message=error_message_for(code))
                    for number in item.partitions
                ],
            )
            for item in request.topic_partitions or ()
        ],
    )


def alter_reassignments_error(
    request: AlterPartitionReassignmentsRequest, code: ErrorCode
) -> AlterPartitionReassignmentsResponse:
    return AlterPartitionReassignmentsResponse(
        error_code=code,
        error_message=error_message_for(code),
        responses=[
            ReassignableTopicResponse(
                name=item.name,
                partitions=[
                    ReassignablePartitionResponse(
                        partition_index=partition.partition_index,
                        error_code=code,
                        error_message=error_message_for(code),
                    )
                    for partition in item.partitions
                ],
            )
            for item in request.topics
        ],
    )


def alter_log_dirs_error(request: AlterReplicaLogDirsRequest, code: ErrorCode) -> AlterReplicaLogDirsResponse:
    return AlterReplicaLogDirsResponse(
        results=[
            AlterReplicaLogDirTopicResult(
                topic_name=item.name,
                partitions=[
                    AlterReplicaLogDirPartitionResult(partition_index=number, error_code=code)
                    for number in item.partitions
                ],
            )
            for directory in request.dirs
            for item in directory.topics
        ]
    )


def describe_quotas_error(request: DescribeClientQuotasRequest, code: ErrorCode) -> DescribeClientQuotasResponse:
    return DescribeClientQuotasResponse(error_code=code, error_message=error_message_for(code), entries=None)


def alter_quotas_error(request: AlterClientQuotasRequest, code: ErrorCode) -> AlterClientQuotasResponse:
    return AlterClientQuotasResponse(
        entries=[
            AlteredQuotaEntry(error_code=code, error_message=error_message_for(code), entity=entry.entity)
            for entry in request.entries
        ]
    )


def alter_credentials_error(
    request: AlterUserScramCredentialsRequest, code: ErrorCode
) -> AlterUserScramCredentialsResponse:
    users = dict.fromkeys([item.name for item in request.deletions] + [item.name for item in request.upsertions])
    return AlterUserScramCredentialsResponse(
        results=[
            AlterUserScramCredentialsResult(user=user, error_code=code, error_message=error_message_for(code))
            for user in users
        ]
    )
