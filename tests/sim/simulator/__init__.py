"""The simulated machines, disks, network and clock, and the clusters that run on them. Start with `world.py`."""
