"""The schema registry, and records with schemas."""
