"""Seeds in which one node keeps its faults, while the other two must go on. Start with `phase.py`."""
