"""Compares this broker's clock and settings with those of the others, so that no broker decides alone."""
