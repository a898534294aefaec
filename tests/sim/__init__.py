"""Deterministic simulation: the production servers on a virtual clock, with a faulty network and faulty disks."""
