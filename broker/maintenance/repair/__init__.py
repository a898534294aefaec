"""Finds damage in logs, and repairs it from the other replicas."""
