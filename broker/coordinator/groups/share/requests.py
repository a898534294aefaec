"""Routes the requests and records of share groups (KIP-932) to the groups of one shard. No I/O."""

from collections.abc import Callable
from typing import Final, NamedTuple, get_args

from broker.coordinator.effects import Caller, Effects, Now, Reply, Waiter
from broker.coordinator.groups.directory import GroupDirectory
from broker.coordinator.groups.member_epochs import JOIN_EPOCH
from broker.coordinator.groups.share.group import ShareGroup, ShareGroupKey
from broker.coordinator.groups.share.topics import GroupTopics
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.image import TopicImage
from cluster.wire.codec import decode_versioned, peek_version
from cluster.wire.messages.share_groups import ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse
from cluster.wire.messages.share_records import ShareGroupMetadataKey

_KEYS: Final[dict[int, type[ShareGroupKey]]] = {key.versions[0]: key for key in get_args(ShareGroupKey)}

TopicsChange = Callable[[GroupTopics], GroupTopics]


class HeartbeatResult(NamedTuple):
    response: ShareGroupHeartbeatResponse
    #: Whether the share coordinator has work to do before the group can assign all subscribed partitions.
    is_unsettled: bool = False
    needs_comparison: bool = False


class TopicsSnapshot(NamedTuple):
    """A group's topics, and its epoch at that time."""

    topics: GroupTopics
    epoch: int
    needs_comparison: bool = False


class ShareRequests:
    """Creates share groups and passes requests to them. All methods except `heartbeat` raise KafkaError."""

    record_types: Final = frozenset(_KEYS)

    def __init__(self, groups: GroupDirectory) -> None:
        self._groups = groups

    def replay(self, key: bytes, value: bytes | None) -> None:
        parsed = decode_versioned(_KEYS[peek_version(key)], key)
        group = self._groups.get(parsed.group_id)
        if not isinstance(group, ShareGroup):
            if value is None:
                return
            group = ShareGroup(parsed.group_id, self._groups.context)
            self._groups.put(group)
        if value is None and isinstance(parsed, ShareGroupMetadataKey):
            self._groups.remove(parsed.group_id)
        else:
            group.replay(parsed, value)

    def heartbeat(self, now: Now, caller: Caller, request: ShareGroupHeartbeatRequest, waiter: Waiter) -> Effects:
        """Reply with a HeartbeatResult."""
        effects = Effects()
        try:
            group = self._get(request.group_id, create=request.member_epoch == JOIN_EPOCH)
            response = group.heartbeat(now, effects, caller, request)
        except KafkaError as error:
            assert not effects.records, "a rejected request must not write records"
            response = ShareGroupHeartbeatResponse(error_code=error.code, error_message=error.message)
            return Effects(replies=[Reply(waiter, HeartbeatResult(response))])
        self._groups.put(group)
        is_unsettled = response.member_epoch > 0 and not group.topics.is_settled
        effects.replies.append(Reply(waiter, HeartbeatResult(response, is_unsettled, group.needs_comparison)))
        return self._groups.finish_event(group, effects)

    def describe(self, group_id: str, waiter: Waiter) -> Effects:
        """Reply with a DescribedShareGroup."""
        return Effects(replies=[Reply(waiter, self._get(group_id).describe_share_group())])

    def has_state(self, group_id: str) -> bool:
        """Return whether this is a share group that may have state in the share coordinator."""
        group = self._groups.get(group_id)
        return isinstance(group, ShareGroup) and bool(group.topics.topic_ids())

    def change_topics(self, group_id: str, change: TopicsChange, waiter: Waiter) -> Effects:
        """Apply `change`, and reply with a TopicsSnapshot."""
        group, effects = self._get(group_id), Effects()
        group.set_topics(effects, change(group.topics))
        effects.replies.append(Reply(waiter, TopicsSnapshot(group.topics, group.epoch)))
        return effects

    def begin_admin_change(
        self, group_id: str, change: TopicsChange, waiter: Waiter, *, create: bool, state_epoch: int = 0
    ) -> Effects:
        """Like `change_topics`, for a group that must be empty. A new epoch fences the leaders of its partitions.

        That epoch also exceeds `state_epoch`, which is ahead if the group's log has lost records.
        """
        group, effects = self._get(group_id, create=create), Effects()
        group.check_empty()
        group.set_topics(effects, change(group.topics))
        group.bump_epoch(effects, state_epoch)
        self._groups.put(group)
        effects.replies.append(Reply(waiter, TopicsSnapshot(group.topics, group.epoch)))
        return effects

    def topics(self, group_id: str, waiter: Waiter) -> Effects:
        """Reply with a TopicsSnapshot."""
        group = self._get(group_id)
        return Effects(replies=[Reply(waiter, TopicsSnapshot(group.topics, group.epoch, group.needs_comparison))])

    def on_compared(self, group_id: str, state_topic: TopicImage | None, waiter: Waiter) -> Effects:
        self._get(group_id).compared_with = state_topic
        return Effects(replies=[Reply(waiter, None)])

    def _get(self, group_id: str, *, create: bool = False) -> ShareGroup:
        """Return the share group. With `create`, return a new one if the id is unused; the caller stores it."""
        group = self._groups.get(group_id)
        if isinstance(group, ShareGroup):
            return group
        if group is not None:
            raise KafkaError(ErrorCode.GROUP_ID_NOT_FOUND, f"Group {group_id} is not a share group.")
        if not create:
            raise KafkaError(ErrorCode.GROUP_ID_NOT_FOUND, f"Share group {group_id} not found.")
        self._groups.check_limit(group_id)
        return ShareGroup(group_id, self._groups.context)
