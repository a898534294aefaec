"""Clusters for test suites."""
