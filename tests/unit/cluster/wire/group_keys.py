"""Decodes the keys of records in `__consumer_offsets`, whatever their type."""

from cluster.wire.codec import decode_versioned, peek_version
from cluster.wire.messages.internal_records import CONSUMER_GROUP_KEYS, GroupMetadataKey, OffsetCommitKey

KEYS = {0: OffsetCommitKey, 1: OffsetCommitKey, 2: GroupMetadataKey, **CONSUMER_GROUP_KEYS}


def decode_group_key(key):
    """Return None for an unknown record type."""
    schema = KEYS.get(peek_version(key))
    return None if schema is None else decode_versioned(schema, key)
