"""The server that stores and serves records: logs, replication, coordinators and the Kafka APIs."""

from cluster import former_names

former_names.install()
