"""The commands and the API of the console."""
