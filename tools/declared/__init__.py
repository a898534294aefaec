"""One file declares topics, services, queues and subjects; `apply` gives any Kafka cluster that state.

`file.py` reads a `Declaration`, `state.py` reads a cluster, `planner.py` and `subjects.py` compare the two, and
`applier.py` carries out the `Plan`. `export.py` goes the other way.
"""
