"""Producing, replication and failover."""
