"""Share groups and their dead letters."""
