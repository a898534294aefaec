"""One node: its configuration, its processes, and their supervisor."""
