"""Lists the groups that have configs of their own, for backups and exports. Apache Kafka can list them since 4.1."""

from client.admin.admin import ResourceType
from client.errors import failure
from client.network.client import Cluster
from client.network.retry import Deadline
from cluster.errors import ErrorCode
from cluster.wire.messages.configs import ListConfigResourcesRequest


async def configured_groups(cluster: Cluster, deadline: Deadline) -> list[str]:
    """Send one request, without retries. Raises KafkaError."""
    response = await cluster.request(None, ListConfigResourcesRequest(resource_types=[ResourceType.GROUP]), deadline)
    if response.error_code != ErrorCode.NONE:
        raise failure(response.error_code, "the configs of groups")
    return [each.resource_name for each in response.config_resources if each.resource_type == ResourceType.GROUP]
