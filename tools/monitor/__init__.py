"""Samples a cluster continuously, for the console and `blumfeld watch`."""
