"""The schema of ApiVersions, the first message of every client.

Source: KIP-35, KIP-511 (client software, fallback to version 0), KIP-584 (features). Its responses have a version 0
header at every version, so that a client can read them before it knows the broker.
"""

from __future__ import annotations

from typing import Final

from cluster.wire.messages.groups import PRIVATE_TAG
from cluster.wire.schema import Api, Array, Request, Response, Struct, field, int16, int32, int64

#: The `client_software_name` of Blumfeld's client.
OWN_SOFTWARE_NAME: Final = "blumfeld-python"

#: v3 flexible, v4 features whose minimum is 0, v5 the expected broker (KIP-1242).
API_VERSIONS = Api(18, "ApiVersions", versions="0-5", flexible="3+")


class ApiVersionsRequest(Request["ApiVersionsResponse"], api=API_VERSIONS):
    client_software_name: str = field("3+")
    client_software_version: str = field("3+")
    cluster_id: str | None = field("5+", nullable="5+")
    node_id: int32 = field("5+", default=-1)


class ApiVersionsResponse(Response, api=API_VERSIONS):
    error_code: int16 = field("0+")
    api_keys: Array[ApiVersion] = field("0+")
    throttle_time_ms: int32 = field("1+")
    supported_features: Array[SupportedFeatureKey] = field("3+", tag=0)
    finalized_features_epoch: int64 = field("3+", tag=1, default=-1)
    finalized_features: Array[FinalizedFeatureKey] = field("3+", tag=2)
    zk_migration_ready: bool = field("3+", tag=3)
    #: Only for Blumfeld's client: on every broker, a share fetch acquires only a part of a large batch.
    acquires_parts_of_batches: bool = field("3+", tag=PRIVATE_TAG)


class ApiVersion(Struct):
    api_key: int16 = field("0+")
    min_version: int16 = field("0+")
    max_version: int16 = field("0+")


class SupportedFeatureKey(Struct):
    name: str = field("3+")
    min_version: int16 = field("3+")
    max_version: int16 = field("3+")


class FinalizedFeatureKey(Struct):
    name: str = field("3+")
    max_version_level: int16 = field("3+")
    min_version_level: int16 = field("3+")
