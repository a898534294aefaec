"""Failover, changes of the voters, and moving replicas."""
