"""Checks HTTP Basic credentials and rights by logging in to the cluster as that user. The registry keeps no users."""

import asyncio
import base64
import hmac
import re
import secrets
from dataclasses import replace
from typing import Final

from client.errors import AuthenticationError
from client.network.client import Cluster
from cluster.errors import ErrorCode
from cluster.security.acls import AclOperation
from cluster.wire.messages.metadata import MetadataRequest, MetadataRequestTopic
from node.registry import subjects
from node.registry.errors import Code, RegistryError

#: A changed password or a removed right takes effect after this time.
_REMEMBERED_MS: Final = 30_000
_REMEMBERED_MAX: Final = 10_000
_CONCURRENT_LOGINS_MAX: Final = 4
_MECHANISMS: Final = ("SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN")
_TOPIC_CHARS_MAX: Final = 249


def guarding_topic(subject: str) -> str:
    """Return the topic whose ACLs apply to a subject. The topic need not exist."""
    return re.sub(r"[^A-Za-z0-9._-]", "_", re.sub(r"(?<=.)-(key|value)\Z", "", subject))[:_TOPIC_CHARS_MAX]


class Logins:
    """The methods raise RegistryError for a refusal, and KafkaError if the cluster cannot be asked."""

    def __init__(self, cluster: Cluster, own_topic: str) -> None:
        self._cluster = cluster
        self._own_topic = own_topic
        self._key = secrets.token_bytes(32)
        #: The expiry time of each recent success, by the hash of the credentials and the right that was asked for.
        self._granted: dict[tuple[bytes, str | None, AclOperation | None], int] = {}
        self._logins = asyncio.Semaphore(_CONCURRENT_LOGINS_MAX)

    async def check(self, header: str, operation: AclOperation | None = None, scope: str | None = None) -> None:
        """Check the Authorization header, and the right to do `operation` on `scope`.

        Write on the registry's own topic allows everything, and only that right applies to contexts.
        """
        topic = guarding_topic(scope) if scope and subjects.split(scope)[1] else None
        key = (hmac.digest(self._key, header.encode(), "sha256"), topic, operation)
        if self._granted.get(key, 0) > self._cluster.clock.now_ms():
            return
        user, password = _read_basic(header)
        rights = {} if topic is None or operation is None else {topic: operation}
        rights[self._own_topic] = AclOperation.WRITE
        async with self._logins:
            allowed = await self._authorized_operations(user, password, list(rights))
        if operation is not None and not any(allowed.get(name, 0) >> right & 1 for name, right in rights.items()):
            needed = " or ".join(f"{right.name} on the topic {name}" for name, right in rights.items())
            raise RegistryError(Code.FORBIDDEN, f"User {user[:100]} is denied this operation, which needs {needed}")
        if len(self._granted) >= _REMEMBERED_MAX:
            self._granted.clear()
        self._granted[key] = self._cluster.clock.now_ms() + _REMEMBERED_MS

    async def _authorized_operations(self, user: str, password: str, topics: list[str]) -> dict[str, int]:
        own = self._cluster.config
        request = MetadataRequest(
            topics=[MetadataRequestTopic(name=name) for name in topics],
            allow_auto_topic_creation=False,
            include_topic_authorized_operations=True,
        )
        # PLAIN shows the password to the network, so without TLS it is used only if the registry itself uses it.
        mechanisms = [each for each in _MECHANISMS if each != "PLAIN" or own.uses_tls or each == own.sasl_mechanism]
        for mechanism in sorted(mechanisms, key=lambda each: each != own.sasl_mechanism):
            login = replace(
                own, sasl_mechanism=mechanism, sasl_username=user, sasl_password=password, sasl_jaas_config=""
            )
            cluster = Cluster(login)
            try:
                response = await (await cluster.any_connection()).call(request)
                # A negative value means that the user may not even describe the topic.
                return {each.name or "": max(0, each.topic_authorized_operations) for each in response.topics}
            except AuthenticationError as error:
                if error.code not in (ErrorCode.SASL_AUTHENTICATION_FAILED, ErrorCode.UNSUPPORTED_SASL_MECHANISM):
                    raise
            finally:
                await cluster.close()
        raise RegistryError(Code.UNAUTHORIZED, "Unauthorized: the cluster has no user with this name and password")


def _read_basic(header: str) -> tuple[str, str]:
    scheme, _, encoded = header.partition(" ")
    try:
        user, _, password = base64.b64decode(encoded.strip(), validate=True).decode().partition(":")
    except ValueError:
        user = password = ""
    if scheme.lower() != "basic" or not user or not password or "\0" in user + password:
        raise RegistryError(Code.UNAUTHORIZED, "Unauthorized: log in as a user of the cluster, with HTTP Basic")
    return user, password
