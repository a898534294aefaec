"""A node as a process: its start, its logs, its ports and its metrics."""
