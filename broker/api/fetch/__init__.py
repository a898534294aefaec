"""The APIs that read partitions: Fetch, ListOffsets and OffsetForLeaderEpoch."""
