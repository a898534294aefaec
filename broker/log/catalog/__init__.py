"""The one record of what the logs of a directory hold."""
