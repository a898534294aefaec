"""Checks HTTP Basic credentials and rights by logging in to the cluster as that user. The registry keeps no users."""

import hmac
import re
import secrets
from typing import Final

from client.network.client import Cluster
from cluster.security.acls import AclOperation
from cluster.wire.messages.metadata import MetadataRequest, MetadataRequestTopic
from node.registry import subjects
from node.registry.errors import Code, RegistryError
from tools.http.logins import NO_LOGIN, REMEMBERED_MS, WRONG_LOGIN, LoginQueue, log_in, read_basic

_LOGIN_TIMEOUT_S: Final = 10
_REMEMBERED_MAX: Final = 10_000
_TOPIC_CHARS_MAX: Final = 249


def guarding_topic(subject: str) -> str:
    """Return the topic whose ACLs apply to a subject. The topic need not exist."""
    return re.sub(r"[^A-Za-z0-9._-]", "_", re.sub(r"(?<=.)-(key|value)\Z", "", subject))[:_TOPIC_CHARS_MAX]


class Logins:
    """The methods raise RegistryError for a refusal, and KafkaError or TimeoutError if the cluster cannot be asked."""

    def __init__(self, cluster: Cluster, own_topic: str) -> None:
        self._cluster = cluster
        self._own_topic = own_topic
        self._key = secrets.token_bytes(32)
        #: The expiry time of each recent success, by the hash of the credentials and the right that was asked for.
        self._granted: dict[tuple[bytes, str | None, AclOperation | None], int] = {}
        self._logins: LoginQueue[dict[str, int]] = LoginQueue()

    async def check(self, header: str, operation: AclOperation | None = None, scope: str | None = None) -> None:
        """Check the Authorization header, and the right to do `operation` on `scope`.

        Write on the registry's own topic allows everything, and only that right applies to contexts.
        """
        topic = guarding_topic(scope) if scope and subjects.split(scope)[1] else None
        login = hmac.digest(self._key, header.encode(), "sha256")
        key, for_everything = (login, topic, operation), (login, self._own_topic, AclOperation.WRITE)
        if max(self._granted.get(each, 0) for each in (key, for_everything)) > self._cluster.clock.now_ms():
            return
        if (credentials := read_basic(header)) is None:
            raise RegistryError(Code.UNAUTHORIZED, NO_LOGIN)
        user, password = credentials
        rights = {} if topic is None or operation is None else {topic: operation}
        rights[self._own_topic] = AclOperation.WRITE
        allowed = await self._logins.run(
            lambda: self._authorized_operations(user, password, list(rights)),
            key,
            user,
            is_known=(login, None, None) in self._granted,
            timeout_s=_LOGIN_TIMEOUT_S,
        )
        if operation is not None and not any(allowed.get(name, 0) >> right & 1 for name, right in rights.items()):
            needed = " or ".join(f"{right.name} on the topic {name}" for name, right in rights.items())
            raise RegistryError(Code.FORBIDDEN, f"User {user[:100]} is denied this operation, which needs {needed}")
        if len(self._granted) >= _REMEMBERED_MAX:
            self._granted.clear()
        may_do_everything = allowed.get(self._own_topic, 0) >> AclOperation.WRITE & 1
        for each in (key, for_everything) if may_do_everything else (key,):
            self._granted[each] = self._cluster.clock.now_ms() + REMEMBERED_MS

    async def _authorized_operations(self, user: str, password: str, topics: list[str]) -> dict[str, int]:
        request = MetadataRequest(
            topics=[MetadataRequestTopic(name=name) for name in topics],
            allow_auto_topic_creation=False,
            include_topic_authorized_operations=True,
        )
        login = await log_in(self._cluster.config, user, password, request)
        if login is None:
            raise RegistryError(Code.UNAUTHORIZED, WRONG_LOGIN)
        # A negative value means that the user may not even describe the topic.
        return {each.name or "": max(0, each.topic_authorized_operations) for each in login.response.topics}
