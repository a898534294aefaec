"""Background work on logs: the catalog, retention, compaction, scrubbing and repair."""
