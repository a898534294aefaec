"""The invariants that every seed checks, and what the seeds must reach."""
