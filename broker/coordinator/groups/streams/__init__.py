"""Streams groups (KIP-1071): the coordinator assigns the tasks of a Kafka Streams application.

The broker creates the internal topics of a Streams application with the member's permissions and quotas
(`topology.py`). It rejects patterns, warm-up tasks and changes of the topology, and converts a classic group
only while it is empty. Unlike in Kafka, a waiting member sends a heartbeat every 500 ms, and the members of one
`application.server` share an entry in the list of endpoints, so that queries find the tasks of all its threads.
"""
