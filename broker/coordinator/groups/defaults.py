"""The values of a group's keys that have no broker key, if the group does not set them. No I/O."""

from broker.coordinator.groups.settings import group_override
from broker.security.authorizer import Authorizer, access_rules
from cluster.config.properties import BrokerProperties
from cluster.config.share_defaults import DEAD_LETTER_COPY, DEAD_LETTER_TOPIC, group_default
from cluster.metadata.image import MetadataImage
from cluster.security.acls import AclResourceType


class GroupDefaults:
    def __init__(self, properties: BrokerProperties) -> None:
        self._properties = properties
        self._rules = access_rules(properties)
        #: The ACLs of an image, and their authorizer.
        self._acls: object = None
        self._authorizer: Authorizer | None = None

    def text(self, image: MetadataImage, group_id: str, name: str) -> str | None:
        if name == DEAD_LETTER_COPY and self._has_open_dead_letter_topic(image, group_id):
            return "false"
        return group_default(self._properties, group_id, name)

    def _has_open_dead_letter_topic(self, image: MetadataImage, group_id: str) -> bool:
        """Return whether a copy would show a job to everybody, although ACLs may protect its queue."""
        if self._rules is None or not self._rules.allow_if_no_acl:
            return False
        if self._authorizer is None or self._acls is not image.acls:
            self._authorizer, self._acls = Authorizer(image.acls, self._rules), image.acls
        own = group_override(image, group_id, DEAD_LETTER_TOPIC)
        topic = group_default(self._properties, group_id, DEAD_LETTER_TOPIC) if own is None else own
        return self._authorizer.is_allowed_by_default((AclResourceType.TOPIC, topic or ""))
