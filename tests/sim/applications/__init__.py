"""Generated applications of the client's public classes. `python -m tests.sim.applications --help` runs them.

The programs have tiny limits, cancellations by asyncio and anyio, shared consumers, recreated topics, acknowledgements
in random order, failing and slow handlers, rebalances and kills. These rules must hold:

- Records arrive once and in order, and none overtakes an earlier record of its key.
- No commit passes an unhandled record.
- A program that ends without an error repeats nothing, and commits everything.
- Every call ends.

`watched` has the model of `Consumer.trouble`, and tests/sim/client/test_consumer_health.py runs it.
"""
