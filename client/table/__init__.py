"""A compacted topic as a read-only mapping."""
