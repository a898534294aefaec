"""Generated applications of the client's public classes. `python -m tests.sim.applications --help` runs them."""
