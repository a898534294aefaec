"""What this broker knows of the other nodes: one pure table, and one shell that fills it."""
