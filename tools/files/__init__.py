"""Turns lines, JSON and CSV into records, for `produce` and the console."""
