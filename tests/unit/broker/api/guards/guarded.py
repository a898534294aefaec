"""A broker with an authorizer, a coordinator of groups, and users."""

import asyncio
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from broker.api.groups.consumer_groups import ConsumerGroupsApi
from broker.api.groups.protocols import PROTOCOLS_KEY, GroupProtocols
from broker.api.groups.streams_groups import StreamsGroupsApi
from broker.api.guards.access import access_control_of
from broker.api.guards.common import map_response
from broker.api.share.lazy import LazyShareGroups
from broker.api.share.setup import ShareGroups
from broker.api.transactions.handler import TransactionsApi
from broker.api.transactions.init_producer_id import ProducerIdsApi
from broker.log.config import LogConfig
from broker.metadata.producer_ids import ProducerIds
from broker.quotas.client_quotas import ClientQuotas
from broker.replication.topic_configs import TopicConfigs
from broker.requests.peers import Peers
from broker.requests.responses import RequestContext, await_response
from cluster.config.properties import BrokerProperties
from cluster.errors import ErrorCode
from cluster.metadata.image import MetadataImage
from cluster.metadata.topic_names import TRANSACTION_STATE
from cluster.security.acls import Acl, AclOperation, AclResourceType, PatternType, Permission
from cluster.security.principals import user
from cluster.wire.messages.offsets import OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic
from cluster.wire.schema import Request, Struct
from tests.unit.broker import unprotected
from tests.unit.broker.api.guards.requests import SECRET, TOPIC
from tests.unit.broker.api.rig import BROKER_ID, Nobody, cluster_image, partition_image
from tests.unit.broker.coordinator.runtime_rig import OFFSETS, Rig

AUTHORIZER = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:admin",
}
HOST = "10.0.0.9"


def entry(
    who: str,
    operation: AclOperation,
    kind: AclResourceType,
    name: str,
    *,
    pattern_type: PatternType = PatternType.LITERAL,
    permission: Permission = Permission.ALLOW,
    host: str = "*",
) -> Acl:
    return Acl(
        resource_type=kind,
        resource_name=name,
        pattern_type=pattern_type,
        principal=user(who),
        host=host,
        operation=operation,
        permission=permission,
    )


class _NoNetwork:
    def serve_call(self, method, handler):
        """Do nothing: no other broker calls."""


class GuardedBroker(Rig):
    """A broker whose `topics` have one partition each. The controller and the transaction coordinator reject all
    requests.
    """

    def __init__(self, directory: Path, topics: Iterable[str], settings: Mapping[str, str] = AUTHORIZER) -> None:
        directory.mkdir(exist_ok=True)
        super().__init__(directory, replicas=(1,))
        names = (OFFSETS, TRANSACTION_STATE, *topics)
        self.topics = {name: [partition_image(replicas=(1,))] for name in names}
        self.controller.image = replace(cluster_image(self.topics), features={"share.version": 1})
        for name in topics:
            self.replicas.add(name, 0)
        #: A response that the test has scripted takes precedence.
        self.controller.on_command = lambda command: (
            self.controller.script or self.controller.refuse(ErrorCode.NOT_CONTROLLER)
        )
        properties = BrokerProperties.of(settings)
        self.access = access = access_control_of(properties, self.clock)
        self.context.may_describe_topic = None if access is None else access.may_describe_topic
        producer_ids = ProducerIds(broker_id=BROKER_ID, controller=self.controller, spawner=self.spawner)
        share_groups = ShareGroups(
            expiry_wall_ms=lambda wall_ms: wall_ms,
            log_config=lambda image, topic: LogConfig(),
            broker_id=BROKER_ID,
            properties=properties,
            groups=self.groups,
            replicas=self.replicas,
            controller=self.controller,
            peers=Peers(net=_NoNetwork(), broker_id=BROKER_ID, images=self.controller, table=lambda: self.table),
            clock=self.clock,
            spawner=self.spawner,
            create_topic=self._create,
            unsent_bytes=lambda: 0,
            access=access,
        )
        protocols = GroupProtocols(self.controller, properties.list(PROTOCOLS_KEY))
        self.table = unprotected.apis(
            broker_id=BROKER_ID,
            replicas=self.replicas,
            controller=self.controller,
            properties=properties,
            topic_configs=TopicConfigs(properties, BROKER_ID),
            log_dir="/data",
            disk=self.replicas.disk,
            clock=self.clock,
            spawner=self.spawner,
            unsent_bytes=lambda: 0,
            txn_verifier=self.txn_verifier,
            client_quotas=ClientQuotas(),
            access=access,
            extra_handlers=(
                *self.handlers,
                *LazyShareGroups(lambda: share_groups).client_routes,
                ConsumerGroupsApi(groups=self.groups, protocols=protocols, assignors=("uniform",)),
                StreamsGroupsApi(groups=self.groups, protocols=protocols, table=lambda: self.table),
                ProducerIdsApi(producer_ids=producer_ids, transactions=Nobody()),
                TransactionsApi(
                    transactions=Nobody(), images=self.controller, clock=self.clock, create_offsets_topic=self._create
                ),
            ),
        )

    def show(self, image: MetadataImage) -> None:
        if self.access is not None:
            self.access.follow(image)
        super().show(image)

    def allow(self, *acls: Acl) -> None:
        """Replace all ACLs with `acls`."""
        self.show(replace(self.controller.image, acls=frozenset(acls)))

    def end_of(self, topic: str) -> int:
        """Return the number of records written to `topic`."""
        return self.replicas.partition(topic, 0).log.log_end_offset

    def call_as(self, who: str, request: Request[Any], version: int) -> Any:
        """Handle a request as user `who` and return the handler's immediate result."""
        context = RequestContext(version, "test", "PLAINTEXT", f"{HOST}:5000", principal=user(who), host=HOST)
        return self.table[request.api.key].handle(request, context)

    async def answer(self, who: str, request: Request[Any], version: int) -> Any:
        """Send a request as user `who`, wait for the response and return it decoded."""
        answer = self.call_as(who, request, version)
        asyncio.get_running_loop().call_soon(self._refuse_transactions)
        return await await_response(map_response(answer, lambda response: None, request, version))

    def _refuse_transactions(self) -> None:
        while self.txn_verifier.pending:
            self.txn_verifier.answer(ErrorCode.INVALID_TXN_STATE)


def codes(response: Any) -> Iterator[ErrorCode]:
    """Yield every error code in a response, at any depth."""
    if isinstance(response, Struct):
        for name in response.rows:
            value = getattr(response, name)
            if name.endswith("error_code"):
                yield ErrorCode(value)
            else:
                yield from codes(value)
    elif isinstance(response, list | tuple):
        for item in response:
            yield from codes(item)


async def guarded(directory: Path, *acls: Acl, topics: Sequence[str] = (TOPIC, SECRET)) -> GuardedBroker:
    broker = GuardedBroker(directory, topics)
    await broker.start()
    broker.allow(*acls)
    return broker


async def commit_offsets(broker: GuardedBroker, group: str, *topics: str) -> None:
    committed = OffsetCommitRequestPartition(partition_index=0, committed_offset=1)
    named = [OffsetCommitRequestTopic(name=name, partitions=[committed]) for name in topics]
    response = await broker.answer("admin", OffsetCommitRequest(group_id=group, topics=named), 8)
    assert set(codes(response)) == {ErrorCode.NONE}
