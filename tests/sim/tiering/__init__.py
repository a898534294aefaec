"""Tiered topics, the object store, and restores from it."""
