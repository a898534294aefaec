"""A cluster on this machine, as `blumfeld up` makes it."""
