"""Checks a cluster for lost, duplicated and reordered records: a workload, and a checker for its history."""
