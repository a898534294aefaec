"""The data of every release, upgrades and rollbacks."""
