"""Process management: runs controllers and brokers as nodes, and nodes as a local cluster.

This is the composition root, the only package that combines `controller`, `broker` and `client`.
"""

from cluster import former_names

former_names.install()
