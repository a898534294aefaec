"""Where a broker decides what a client may do: every question comes here, with who asks.

Owns the authorizer of the newest entries. Never knows an API: guards do, which ask before a request is handled.
"""

from collections.abc import Iterable
from typing import Final

from broker.coordinator.effects import Caller
from broker.requests.responses import RequestContext
from broker.security.audit_log import Refusals
from broker.security.authorizer import AccessRules, Authorizer, Resource, Subject, access_rules
from cluster.config.properties import BrokerProperties
from cluster.errors import ErrorCode
from cluster.metadata.image import MetadataImage
from cluster.seams import Clock
from cluster.security.acls import AclOperation, AclResourceType

#: How clients are told that they may not.
REFUSED: Final = {
    AclResourceType.TOPIC: ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    AclResourceType.GROUP: ErrorCode.GROUP_AUTHORIZATION_FAILED,
    AclResourceType.CLUSTER: ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
    AclResourceType.TRANSACTIONAL_ID: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
    AclResourceType.USER: ErrorCode.DELEGATION_TOKEN_AUTHORIZATION_FAILED,
}


def gate_of(properties: BrokerProperties, clock: Clock) -> "Gate | None":
    """None where no authorizer is configured: nobody needs to be asked."""
    rules = access_rules(properties)
    if rules is None:
        return None
    return Gate(
        rules=rules,
        refusals=Refusals(clock),
        creates_topics=properties.boolean("auto.create.topics.enable"),
        deletes_topics=properties.boolean("delete.topic.enable"),
    )


class Gate:
    """`creates_topics` is auto.create.topics.enable, `deletes_topics` is delete.topic.enable.

    Whoever owns it tells of every new image: `follow`.
    """

    def __init__(self, *, rules: AccessRules, refusals: Refusals, creates_topics: bool, deletes_topics: bool) -> None:
        self._rules = rules
        self._refusals = refusals
        self.creates_topics: Final = creates_topics
        self.deletes_topics: Final = deletes_topics
        #: The metadata that answers are made of.
        self.image = MetadataImage()
        self._authorizer = Authorizer(self.image.acls, rules)
        #: The same as of `subject`, as far as it is known, for those who cannot wait for a call.
        self.subjects = self._authorizer.subjects

    def follow(self, image: MetadataImage) -> None:
        """Everything that is decided from now on is decided by this image."""
        if image.acls is not self.image.acls:
            self._authorizer = Authorizer(image.acls, self._rules)
            self.subjects = self._authorizer.subjects
        self.image = image

    def subject(self, context: RequestContext) -> Subject:
        """Whoever asks. What is asked of it is not told in the log."""
        return self._authorizer.subject(context.principal, context.host)

    def may_know(self, caller: Caller, topic: str) -> bool:
        """Whether a member of a group may know of a topic."""
        subject = self._authorizer.subject(caller.principal, caller.host.removeprefix("/"))
        return subject.may(AclOperation.DESCRIBE, (AclResourceType.TOPIC, topic))

    def allows(self, context: RequestContext, operation: AclOperation, resource: Resource) -> bool:
        """Whether the client may do what it wants to. The log tells of it if not."""
        if self.subject(context).may(operation, resource):
            return True
        self.tell_refused(context, operation, resource)
        return False

    def hidden(self, context: RequestContext, topics: Iterable[str]) -> set[str]:
        """Those of `topics` that the client may not know of. The log tells of them."""
        return {
            name for name in topics if not self.allows(context, AclOperation.DESCRIBE, (AclResourceType.TOPIC, name))
        }

    def tell_refused(self, context: RequestContext, operation: AclOperation, resource: Resource) -> None:
        self._refusals.tell(context.principal, context.host, operation, *resource)
