"""The admin APIs for topics, configs and the cluster."""
