"""Builds the parts of a broker in stages: process, listeners, replication, maintenance, services.

A stage receives only earlier stages. Where an earlier part must call a later one, the later one subscribes.
"""
