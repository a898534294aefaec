"""Segments with their indexes: reading, verifying, writing and syncing their files."""
