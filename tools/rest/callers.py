"""The Kafka clients of each caller. With logins they connect as that user, so the user's ACLs and quotas apply."""

import asyncio
import hmac
import secrets
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Final

from client.admin.admin import Admin
from client.config import Setting, client_config, producer_config
from client.consumer.consumer import Consumer
from client.network.client import Cluster
from client.producer.closing import close_quietly
from client.producer.producer import Producer
from cluster.wire.messages.metadata import MetadataRequest
from tools.http.logins import NO_LOGIN, REMEMBERED_MS, WRONG_LOGIN, LoginQueue, log_in, read_basic
from tools.registry_target import RegistryTarget
from tools.rest.errors import Code, RestError
from tools.rest.schemas import Schemas
from tools.rest.settings import RestSettings, admin_settings, consumer_settings, producer_settings
from tools.rest.topic_limits import TopicLimitsCache

CALLERS_MAX: Final = 100
IDLE_S: Final = 300.0
#: Includes the wait for other logins, which pile up while the brokers do not respond.
LOGIN_TIMEOUT_S: Final = 30


class Caller:
    """The clients of one login. `user` is "" on a proxy without logins."""

    def __init__(self, user: str, registry: RegistryTarget, protobuf_names: str) -> None:
        self.user = user
        self._target = target = registry.target
        cluster = Cluster(client_config(admin_settings(target)))
        self.admin = Admin(cluster=cluster)
        settings = producer_settings(target)
        self.producer: Producer = Producer(settings)
        #: Whether the proxy chooses the partitions of records without a key, which the client settings may take over.
        self.spreads_records = target.settings.keys().isdisjoint(("partitioner", "batch.size"))
        self.limits = TopicLimitsCache(cluster, producer_config(settings).max_request_size)
        self.schemas = Schemas(registry, protobuf_names)
        #: When the cluster has last accepted the password, and when the last request ended.
        self.checked_s = self.used_s = time.monotonic()
        self.requests = 0

    def consumer_settings(self, own: dict[str, Setting]) -> dict[str, Setting]:
        return consumer_settings(self._target) | own

    def new_consumer(self, settings: dict[str, Setting]) -> Consumer:
        """Raises ConfigError."""
        return Consumer(self.consumer_settings(settings))

    @contextmanager
    def in_use(self) -> Iterator[None]:
        self.requests += 1
        try:
            yield
        finally:
            self.requests, self.used_s = self.requests - 1, time.monotonic()

    async def close(self) -> None:
        # Each request has reported its own failed records.
        await close_quietly(self.producer, 0)
        await self.admin.close()


class Callers:
    def __init__(self, settings: RestSettings, *, needs_login: bool) -> None:
        self._settings = settings
        self._needs_login = needs_login
        self._key = secrets.token_bytes(32)
        #: By the hash of the user and the password.
        self._callers: dict[bytes, Caller] = {}
        self._logins: LoginQueue[None] = LoginQueue()

    async def find(self, authorization: str) -> Caller:
        """Return the caller with this Authorization header. Raises RestError and KafkaError."""
        if not self._needs_login:
            if not self._callers:
                self._callers[b""] = Caller("", self._settings.registry, self._settings.protobuf_names)
            return self._callers[b""]
        if (credentials := read_basic(authorization)) is None:
            raise RestError(Code.NOT_LOGGED_IN, NO_LOGIN)
        key = hmac.digest(self._key, ":".join(credentials).encode(), "sha256")
        # A caller without a request in progress may be closed between its check and this task's next turn.
        while not self._is_checked(key):
            try:
                await self._logins.run(
                    lambda: self._log_in(key, *credentials),
                    key,
                    credentials[0],
                    is_known=key in self._callers,
                    timeout_s=LOGIN_TIMEOUT_S,
                )
            except TimeoutError:
                message = f"the cluster has not checked the password within {LOGIN_TIMEOUT_S} s -> try again later"
                raise RestError(Code.KAFKA_RETRIABLE, message) from None
        return self._callers[key]

    def _is_checked(self, key: bytes) -> bool:
        return key in self._callers and time.monotonic() < self._callers[key].checked_s + REMEMBERED_MS / 1000

    async def _log_in(self, key: bytes, user: str, password: str) -> None:
        request = MetadataRequest(topics=[], allow_auto_topic_creation=False)
        login = await log_in(self._settings.client(), user, password, request)
        if login is None:
            raise RestError(Code.NOT_LOGGED_IN, WRONG_LOGIN)
        if len(self._callers) >= CALLERS_MAX:
            await self.close_idle(idle_s=0)
        if key not in self._callers:
            if len(self._callers) >= CALLERS_MAX:
                raise RestError(Code.TOO_MANY, f"{CALLERS_MAX} users have requests in progress -> try again later")
            registry = self._settings.registry
            own = {"sasl.mechanism": login.mechanism, "sasl.username": user, "sasl.password": password}
            settings = registry.target.settings | own | {"sasl.jaas.config": ""}
            registry = replace(registry, target=replace(registry.target, settings=settings))
            self._callers[key] = Caller(user, registry, self._settings.protobuf_names)
        self._callers[key].checked_s = time.monotonic()

    async def close_idle(self, idle_s: float = IDLE_S) -> None:
        """Close the clients of the callers that have had no request for so long."""
        since_s = time.monotonic() - idle_s
        idle = [key for key, each in self._callers.items() if not each.requests and each.used_s <= since_s]
        await asyncio.gather(*[self._callers.pop(key).close() for key in idle])
