"""Schemas of records: the three formats, and what programs need to use a schema registry."""
