"""The input and output types of the functions that decide commands, and their shared helpers. No I/O.

A decision function takes a `Context` and a command and returns a `Decision`. It must be deterministic: it takes time,
randomness and config only from the context, and iterates only over collections with a fixed order.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import field

from cluster.config.keys import BROKER_KEYS, TOPIC_KEYS
from cluster.config.values import ConfigError
from cluster.errors import ErrorCode
from cluster.metadata.commands import Stamp
from cluster.metadata.image import BrokerImage, MetadataImage
from cluster.metadata.records import Cause, CausedRecord, MetadataRecord, ResourceType
from cluster.metadata.results import CommandFailed, CommandResult, Done
from cluster.structures.value_class import value_class

MIN_INSYNC_REPLICAS = "min.insync.replicas"
UNCLEAN_ELECTION = "unclean.leader.election.enable"
NUM_PARTITIONS = "num.partitions"
DEFAULT_REPLICATION_FACTOR = "default.replication.factor"

#: Maps a broker id to the reason why that broker cannot lead, or to None if it can.
LeaderEligibility = Callable[[int], str | None]


@value_class(frozen=True, slots=True, kw_only=True)
class Context:
    """The state against which a command is decided."""

    image: MetadataImage
    stamp: Stamp
    #: The command's index in the Raft log, which becomes the offset of the resulting entry.
    index: int

    def replace_image(self, image: MetadataImage) -> "Context":
        return Context(image=image, stamp=self.stamp, index=self.index)


@value_class(frozen=True, slots=True, kw_only=True)
class Decision:
    """The result of a command and the records to apply atomically. A rejected command has no records."""

    result: CommandResult = field(default_factory=Done)
    records: tuple[CausedRecord, ...] = ()


def reject(code: ErrorCode, message: str) -> Decision:
    return Decision(result=CommandFailed(error_code=code, message=message))


def with_cause(record: MetadataRecord, event: str, rule: str = "") -> CausedRecord:
    return CausedRecord(record=record, cause=Cause(event=event, rule=rule))


def apply_records(context: Context, records: Iterable[CausedRecord]) -> Context:
    """Return `context` with `records` applied to its image."""
    plain_records = [item.record for item in records]
    if not plain_records:
        return context
    image = context.image.apply(plain_records, context.index, context.image.controller_epoch)
    return context.replace_image(image)


def current_broker(context: Context, broker_id: int, broker_epoch: int) -> BrokerImage | Decision:
    """Return the broker if `broker_epoch` is its current epoch, otherwise a decision that rejects the command."""
    broker = context.image.brokers.get(broker_id)
    if broker is None:
        return reject(ErrorCode.BROKER_ID_NOT_REGISTERED, f"broker {broker_id} is not registered")
    if broker.broker_epoch != broker_epoch:
        return reject(
            ErrorCode.STALE_BROKER_EPOCH,
            f"broker {broker_id} has epoch {broker.broker_epoch} now; epoch {broker_epoch} is stale",
        )
    return broker


def in_replica_order(replicas: Sequence[int], members: Iterable[int]) -> tuple[int, ...]:
    """Return the `replicas` that are in `members`, keeping the order of `replicas`."""
    member_set = frozenset(members)
    return tuple([replica for replica in replicas if replica in member_set])


def cluster_config_int(image: MetadataImage, key: str, fallback: int) -> int:
    """Return a numeric cluster-wide dynamic config, or `fallback` if it is not set."""
    text = image.configs.get((ResourceType.BROKER, ""), {}).get(key)
    return fallback if text is None else _parse_int(key, text, fallback)


def min_insync_replicas(image: MetadataImage, topic: str, static_default: int) -> int:
    """Return the topic's effective min.insync.replicas, which may exceed its replication factor."""
    fallback = cluster_config_int(image, MIN_INSYNC_REPLICAS, static_default)
    text = image.topic_config(topic).get(MIN_INSYNC_REPLICAS)
    return fallback if text is None else _parse_int(MIN_INSYNC_REPLICAS, text, fallback)


def unclean_election_allowed(image: MetadataImage, topic: str, static_default: bool) -> bool:
    for values in (image.topic_config(topic), image.configs.get((ResourceType.BROKER, ""), {})):
        text = values.get(UNCLEAN_ELECTION)
        if text is not None:
            return text.strip().lower() == "true"
    return static_default


def _parse_int(key: str, text: str, fallback: int) -> int:
    """Parse a stored value. Return `fallback` if it is invalid, as another version may have stored it."""
    definition = TOPIC_KEYS.get(key) or BROKER_KEYS[key]
    try:
        value = definition.parse(text)
    except ConfigError:
        return fallback
    return value if isinstance(value, int) else fallback
