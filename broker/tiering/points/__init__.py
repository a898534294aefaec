"""Takes restore points, and the snapshots of topics that are not tiered. See `cluster/bucket/points.py`."""
