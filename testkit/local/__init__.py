"""A cluster on this machine, as created by `blumfeld up`."""
