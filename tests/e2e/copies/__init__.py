"""Backups and the mirror."""
