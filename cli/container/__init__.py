"""The entry point of the container image."""
