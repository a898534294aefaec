"""The transaction coordinator: a `runtime.Coordinator` with transaction shards, on `__transaction_state`."""

from broker.coordinator.runtime import Coordinator, CoordinatorLogs
from broker.coordinator.shard import Event, Query
from broker.coordinator.transactions.shard import TransactionContext, TransactionShard
from cluster.errors import KafkaError
from cluster.metadata.topic_names import TRANSACTION_STATE
from cluster.seams import Clock, Spawner

TransactionCoordinator = Coordinator[TransactionShard]
#: The requests that a transaction shard accepts; see `coordinator.shard`.
TransactionEvent = Event[TransactionShard]
TransactionQuery = Query[TransactionShard]

#: How long a response may wait for its records to be replicated.
_COMMIT_TIMEOUT_MS = 5000


def transaction_coordinator(
    *, replicas: CoordinatorLogs, clock: Clock, spawner: Spawner, context: TransactionContext
) -> TransactionCoordinator:
    def uses_reserve(transactional_id: str) -> bool:
        try:
            return coordinator.partition_of_key(transactional_id).leading().uses_reserve
        except KafkaError:
            return False

    coordinator = Coordinator(
        topic=TRANSACTION_STATE,
        entity_name="transactions",
        replicas=replicas,
        clock=clock,
        spawner=spawner,
        context=context,
        make_shard=lambda: TransactionShard(context, uses_reserve),
        shard_size=lambda shard: shard.transaction_count,
        commit_timeout_ms=_COMMIT_TIMEOUT_MS,
    )
    return coordinator
