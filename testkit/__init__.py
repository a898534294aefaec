"""Clusters for tests, and their faults."""
