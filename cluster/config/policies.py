"""The policies that each key of a node, a topic or a group declares. Other modules derive their tables from these."""

from enum import Enum, auto
from typing import NamedTuple

from cluster.config.values import Key
from cluster.structures.value_class import value_class


class Agreed(Enum):
    """The value that holds for a key with which one broker could remove records, or refuse a valid request with a final
    error. Each broker reads the values of all others, and uses the value that keeps or accepts the most.
    """

    LARGEST = auto()
    SMALLEST = auto()
    #: The largest value, where a negative value is no limit.
    LARGEST_LIMIT = auto()
    #: The elements that are in every broker's list.
    SHARED_ELEMENTS = auto()
    #: For a key of which no value is safer than the others.
    MOST_COMMON = auto()


class Own(Enum):
    """Why each node may use its own value of a key."""

    #: The key is another unit of an agreed key.
    OTHER_UNIT = auto()
    #: The key describes the node itself.
    NODE = auto()
    #: The key protects the node or disables a feature. No other node may weaken it, so a wrong value refuses requests.
    PROTECTION = auto()
    #: The key is used once, and the metadata then has the result.
    USED_ONCE = auto()
    #: The active controller uses its value, and no value loses a record.
    CONTROLLER = auto()
    #: The key is true only if no other voter announces that its file has false.
    VOTERS = auto()
    #: The key says how this replica stores records that the other replicas or the object store have as well.
    STORAGE = auto()
    #: The key changes only how soon or how fast something happens. Clients retry what it refuses.
    TIMING = auto()
    #: A node's file has no such key, or the key has no effect.
    UNUSED = auto()


class Copy(Enum):
    """When a topic's copy in another cluster sets a key that the original inherits from its brokers."""

    #: Another default would delete or refuse records.
    ALWAYS = auto()
    IF_DIFFERENT = auto()
    IF_LESS_SAFE = auto()
    NEVER = auto()


class Safer(Enum):
    """Which of two values of a key keeps more records."""

    LARGER = auto()
    SMALLER = auto()
    #: The larger value, where a negative value is no limit.
    LARGER_LIMIT = auto()
    #: The list that lacks an element of the other.
    FEWER_ELEMENTS = auto()
    #: The key's default is safer than each other value.
    DEFAULT = auto()
    TRUE = auto()
    NOT_EMPTY = auto()


class Loss(NamedTuple):
    """How a change of a key can lose records. `losses.py` applies this for every tool."""

    safer: Safer
    #: What a change away from the safer value can do.
    consequence: str


@value_class(frozen=True, slots=True, kw_only=True)
class NodeKey(Key):
    """A key of server.properties."""

    #: What holds if the nodes of a cluster have different values.
    differing: Agreed | Own


@value_class(frozen=True, slots=True, kw_only=True)
class TopicKey(Key):
    """A key of a topic."""

    #: The policy of `broker_key`.
    differing: Agreed | Own
    copy: Copy
    #: None if no change of the key can lose records.
    loss: Loss | None


@value_class(frozen=True, slots=True, kw_only=True)
class GroupKey(Key):
    """A key of a group."""

    #: None if no change of the key can lose records.
    loss: Loss | None
