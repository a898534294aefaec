"""The mutants of Streams groups, which `mutants.py` lists."""

from broker.coordinator.effects import Effects
from broker.coordinator.groups.streams.group import StreamsGroup
from broker.coordinator.groups.streams.requests import StreamsRequests
from broker.coordinator.groups.streams.state import StreamsGroupState


def tasks_are_assigned_before_they_are_revoked(patch):
    patch.setattr(StreamsGroupState, "available_to", lambda self, member_id, tasks: tasks)


def a_removed_streams_member_may_commit(patch):
    patch.setattr(StreamsGroup, "check_commit", lambda self, commit: None)


def a_new_coordinator_loads_no_streams_groups(patch):
    patch.setattr(StreamsRequests, "replay", lambda self, key, value: None)


def loaded_streams_members_never_expire(patch):
    patch.setattr(StreamsGroup, "on_loaded", lambda self, now: Effects())
