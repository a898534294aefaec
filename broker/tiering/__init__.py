"""Tiered storage: uploads, eviction, retention over both tiers, and the cache of objects."""
