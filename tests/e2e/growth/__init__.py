"""The work of each command, client call and console route, on a cluster and on one of ten times its size."""
