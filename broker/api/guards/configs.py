"""Guards of the config APIs. They check the topic or group, and the cluster for every other resource type."""

from typing import Any, Final

from broker.api.admin.configs import BROKER_LOGGER
from broker.api.guards.common import error_message_for, require_on_each
from broker.security.authorizer import CLUSTER, Resource
from cluster.errors import ErrorCode
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import ResourceType
from cluster.security.acls import AclOperation, AclResourceType
from cluster.wire.messages.configs import (
    AlterConfigsResource,
    AlterConfigsResourceResponse,
    DescribeConfigsResource,
    DescribeConfigsResult,
    IncrementalAlterConfigsResource,
)

_CLUSTER_RESOURCE_TYPES: Final = (ResourceType.BROKER, BROKER_LOGGER, ResourceType.CLIENT_METRICS)


def _resource(_image: MetadataImage, item: Any) -> Resource | None:
    """Return the resource to authorize, or None for a resource type without configs."""
    if item.resource_type == ResourceType.TOPIC:
        return AclResourceType.TOPIC, item.resource_name
    if item.resource_type == ResourceType.GROUP:
        return AclResourceType.GROUP, item.resource_name
    return CLUSTER if item.resource_type in _CLUSTER_RESOURCE_TYPES else None


def _describe_error(item: DescribeConfigsResource, code: ErrorCode) -> DescribeConfigsResult:
    return DescribeConfigsResult(
        error_code=code,
        error_message=error_message_for(code),
        resource_type=item.resource_type,
        resource_name=item.resource_name,
    )


describe_configs: Final = require_on_each(
    AclOperation.DESCRIBE_CONFIGS, _resource, "resources", "results", _describe_error
)


def _alter_error(
    item: AlterConfigsResource | IncrementalAlterConfigsResource, code: ErrorCode
) -> AlterConfigsResourceResponse:
    return AlterConfigsResourceResponse(
        error_code=code,
        error_message=error_message_for(code),
        resource_type=item.resource_type,
        resource_name=item.resource_name,
    )


alter_configs: Final = require_on_each(AclOperation.ALTER_CONFIGS, _resource, "resources", "responses", _alter_error)
