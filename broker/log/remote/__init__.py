"""Reads the part of a log that is in the object store."""
