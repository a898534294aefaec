"""Background work on logs: checkpoints, retention, compaction, scrubbing and repair."""
