"""The commands that run nodes and local clusters."""
