"""Waiting, waking, retrying and taking turns: what the tasks on an event loop share."""
