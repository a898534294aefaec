"""Backups, the mirror, the registry, the console, search and replay."""
