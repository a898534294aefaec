"""Corrupted, full and lost disks, and recovery from them."""
