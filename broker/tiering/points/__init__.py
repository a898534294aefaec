"""Takes restore points, and copies the topics that are not tiered. See `cluster/bucket/points.py`."""
