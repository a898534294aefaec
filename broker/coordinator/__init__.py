"""The coordinators of this broker. Each keeps its state in an internal topic, and serves the partitions led here.

The shared runtime is in this package. The state machines are in `groups` and `transactions`.
"""
