"""Finds and reads batches by offset and by time."""
