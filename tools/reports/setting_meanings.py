"""Asks a broker what its settings mean. The same key can mean something else in Blumfeld and in Apache Kafka."""

import html
import re
from typing import Final

from client.admin.admin import Admin, ConfigResource, ResourceType
from client.admin.calls import cluster_of
from cluster.errors import KafkaError
from cluster.wire.messages.configs import DescribeConfigsRequest, DescribeConfigsResource
from cluster.wire.primitives import EncodeError

#: Apache Kafka writes HTML. Other text in angle brackets, such as `<name>`, is a placeholder.
_INLINE_TAG: Final = re.compile(r"</?(?:a|b|code|em|i|strong)(?:\s[^<>]*)?>", re.IGNORECASE)
_BLOCK_TAG: Final = re.compile(r"</?(?:br|li|ol|p|pre|ul)\s*/?>", re.IGNORECASE)


async def read_meanings(admin: Admin, resource: ConfigResource) -> dict[str, str]:
    """Return each key's description as plain text. A failure returns none, as settings are useful without them."""
    wanted = DescribeConfigsResource(resource_type=resource.type, resource_name=resource.name, configuration_keys=None)
    request = DescribeConfigsRequest(resources=[wanted], include_documentation=True)
    node_id = int(resource.name) if resource.type is ResourceType.BROKER else None
    cluster = cluster_of(admin)
    try:
        response = await cluster.request(node_id, request, cluster.deadline())
    except (KafkaError, EncodeError):
        return {}
    entries = (entry for result in response.results for entry in result.configs)
    return {entry.name: _plain_text(entry.documentation) for entry in entries if entry.documentation}


def _plain_text(markup: str) -> str:
    return " ".join(html.unescape(_BLOCK_TAG.sub(" ", _INLINE_TAG.sub("", markup))).split())
