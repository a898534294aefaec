"""Builds a broker's group, transaction and share coordinators.

This is only the wiring: their internal topics, their request handlers, and the connections to other brokers.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from broker.api.discovery.find_coordinator import CoordinatorsApi
from broker.api.groups.classic_groups import GroupsApi
from broker.api.groups.committed_offsets import CommittedOffsetsApi
from broker.api.groups.consumer_groups import ConsumerGroupsApi
from broker.api.groups.protocols import PROTOCOLS_KEY, GroupProtocols
from broker.api.groups.streams_groups import StreamsGroupsApi
from broker.api.guards.access import AccessControl
from broker.api.produce.verification_queue import VerificationQueue
from broker.api.share.lazy import LazyShareGroups
from broker.api.transactions.handler import TransactionsApi
from broker.api.transactions.init_producer_id import ProducerIdsApi
from broker.api.transactions.txn_offsets import TxnOffsetsApi
from broker.coordinator.groups.consumer.config import consumer_config
from broker.coordinator.groups.coordinator import group_coordinator
from broker.coordinator.groups.group import GroupConfig, GroupContext
from broker.coordinator.groups.share.config import share_config
from broker.coordinator.groups.streams.config import streams_config
from broker.coordinator.internal_topics import InternalTopic, offsets_topic, share_state_topic, transactions_topic
from broker.coordinator.runtime import CoordinatorLogs
from broker.coordinator.transactions.coordinator import transaction_coordinator
from broker.coordinator.transactions.markers import MarkerSender
from broker.coordinator.transactions.shard import TransactionConfig, TransactionContext
from broker.coordinator.transactions.txn_verifier import CoordinatorTxnVerifier
from broker.maintenance.notices import Notice
from broker.metadata.commands import Controller
from broker.metadata.producer_ids import ProducerIds
from broker.replication.topic_configs import TopicConfigs
from broker.requests.peers import Peers
from broker.requests.registry import ApiTable
from cluster.config.differences import NO_COORDINATOR_LIMITS
from cluster.config.node import NodeConfig
from cluster.config.properties import BrokerProperties
from cluster.metadata.commands import NewTopic
from cluster.metadata.image import MetadataImage
from cluster.metadata.topic_names import CONSUMER_OFFSETS, SHARE_GROUP_STATE, TRANSACTION_STATE
from cluster.seams import Clock, Net, Rng, Spawner

if TYPE_CHECKING:
    from broker.api.share.setup import ShareGroups


class BrokerCoordinators:
    """The coordinators of a broker, and their request handlers.

    `table` returns this broker's APIs, some of which other brokers call. `access` authorizes clients.
    """

    def __init__(
        self,
        *,
        config: NodeConfig,
        topic_configs: TopicConfigs,
        replicas: CoordinatorLogs,
        controller: Controller,
        net: Net,
        clock: Clock,
        rng: Rng,
        spawner: Spawner,
        table: Callable[[], ApiTable],
        access: AccessControl | None,
        unsent_bytes: Callable[[], int],
        expiry_wall_ms: Callable[[int], int],
        slowest_sync_ms: Callable[[], float],
    ) -> None:
        properties = config.properties
        peers = Peers(net=net, broker_id=config.node_id, images=controller, table=table)
        producer_ids = ProducerIds(broker_id=config.node_id, controller=controller, spawner=spawner)
        #: Used by partition leaders and groups to verify that a partition belongs to a transaction.
        self.txn_verifier = CoordinatorTxnVerifier(peers=peers, images=controller, clock=clock, spawner=spawner)
        self._topic_configs = topic_configs
        self._properties = properties
        agreed = topic_configs.agreed.own_file
        self._group_context = GroupContext(
            _group_config(properties, agreed),
            rng,
            may_describe_topic=None if access is None else access.may_describe_topic,
            expiry_wall_ms=expiry_wall_ms,
            consumer=consumer_config(properties),
            share=share_config(properties),
            streams=streams_config(properties),
        )
        self._groups = group_coordinator(
            topic=CONSUMER_OFFSETS,
            replicas=replicas,
            clock=clock,
            spawner=spawner,
            context=self._group_context,
            commit_timeout_ms=properties.integer("offsets.commit.timeout.ms"),
        )
        markers = MarkerSender(broker_id=config.node_id, peers=peers, images=controller, clock=clock, spawner=spawner)
        self._transaction_context = TransactionContext(
            _transaction_config(properties, agreed),
            producer_ids.fresh,
            markers,
            expiry_wall_ms=expiry_wall_ms,
            slowest_sync_ms=slowest_sync_ms,
        )
        self._transactions = markers.coordinator = transaction_coordinator(
            replicas=replicas,
            clock=clock,
            spawner=spawner,
            context=self._transaction_context,
        )

        def internal_topic(spec: NewTopic) -> InternalTopic:
            topic = InternalTopic(
                spec=spec,
                broker_id=config.node_id,
                controller=controller,
                clock=clock,
                spawner=spawner,
                nodes_expected=len(config.voters or config.bootstrap_servers),
            )
            spawner.spawn(topic.keep_replicated(), f"replicas of {spec.name}")
            return topic

        offsets = internal_topic(offsets_topic(CONSUMER_OFFSETS, properties))
        transactions = internal_topic(transactions_topic(properties))
        share_state = internal_topic(share_state_topic(properties))

        def build_share_groups() -> "ShareGroups":
            from broker.api.share.setup import ShareGroups

            share_groups = ShareGroups(
                broker_id=config.node_id,
                properties=properties,
                groups=self._groups,
                replicas=replicas,
                controller=controller,
                peers=peers,
                clock=clock,
                spawner=spawner,
                create_topic=share_state.create,
                unsent_bytes=unsent_bytes,
                access=access,
                expiry_wall_ms=expiry_wall_ms,
                log_config=topic_configs.log_config,
            )
            spawner.spawn(share_groups.find_expired_jobs(), "expired-jobs")
            spawner.spawn(share_groups.remind_leaders(), "dead-letter-reminders")
            return share_groups

        self._share_groups = LazyShareGroups(build_share_groups)
        peers.serve_privately(self._share_groups.broker_route)
        protocols = GroupProtocols(controller, properties.list(PROTOCOLS_KEY))
        self.handlers = (
            *self._share_groups.client_routes,
            CoordinatorsApi(
                images=controller,
                create={
                    CONSUMER_OFFSETS: offsets.create,
                    TRANSACTION_STATE: transactions.create,
                    SHARE_GROUP_STATE: share_state.create,
                },
                find_replica=replicas.update_and_get,
            ),
            CommittedOffsetsApi(groups=self._groups),
            TxnOffsetsApi(groups=self._groups, verification=VerificationQueue(self.txn_verifier, replicas, clock)),
            GroupsApi(groups=self._groups, delete_share_group=self._share_groups.delete_group),
            ConsumerGroupsApi(
                groups=self._groups, protocols=protocols, assignors=properties.list("group.consumer.assignors")
            ),
            StreamsGroupsApi(groups=self._groups, protocols=protocols, table=table),
            ProducerIdsApi(producer_ids=producer_ids, transactions=self._transactions),
            TransactionsApi(
                transactions=self._transactions,
                images=controller,
                clock=clock,
                create_offsets_topic=offsets.create,
            ),
        )

    def on_image(self, image: MetadataImage) -> None:
        """Apply `image`. The replicas must have applied it already."""
        log_config, context = self._topic_configs.log_config(image, CONSUMER_OFFSETS), self._group_context
        agreed, properties = self._topic_configs.agreed.values(image), self._properties
        if self._topic_configs.agreed.awaits_another_file(image):
            agreed = {**agreed, **NO_COORDINATOR_LIMITS}
        context.config = replace(_group_config(properties, agreed), batch_bytes_max=log_config.max_message_bytes)
        self._transaction_context.config = _transaction_config(properties, agreed)
        self._groups.on_image(image)
        self._transactions.on_image(image)
        self._share_groups.on_image(image)

    def load_failures(self) -> list[str]:
        return self._groups.load_failures() + self._transactions.load_failures() + self._share_groups.load_failures()

    def share_notices(self) -> list[Notice]:
        return self._share_groups.notices()

    def find_leaderships(self) -> None:
        """Load the shards of replicas that were opened after their image was applied."""
        self._groups.find_leaderships()
        self._transactions.find_leaderships()
        self._share_groups.find_leaderships()


def _transaction_config(properties: BrokerProperties, agreed: Mapping[str, str]) -> TransactionConfig:
    return TransactionConfig(
        timeout_ms_max=int(agreed["transaction.max.timeout.ms"]),
        expiration_ms=int(agreed["transactional.id.expiration.ms"]),
        expiration_check_interval_ms=properties.integer("transaction.remove.expired.transaction.cleanup.interval.ms"),
    )


def _group_config(properties: BrokerProperties, agreed: Mapping[str, str]) -> GroupConfig:
    return GroupConfig(
        session_timeout_ms_min=int(agreed["group.min.session.timeout.ms"]),
        session_timeout_ms_max=int(agreed["group.max.session.timeout.ms"]),
        initial_rebalance_delay_ms=properties.integer("group.initial.rebalance.delay.ms"),
        single_partition_delay_ms=properties.integer("blumfeld.group.single.partition.delay.ms"),
        size_max=int(agreed["group.max.size"]),
        offset_metadata_bytes_max=int(agreed["offset.metadata.max.bytes"]),
        offsets_retention_ms=max(int(agreed["offsets.retention.minutes"]) * 60_000, -1),
        offsets_retention_check_interval_ms=properties.integer("offsets.retention.check.interval.ms"),
    )
