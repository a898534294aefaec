"""The rows of docs/guarantees.md. `tests/sim` runs them on simulated nodes, and `tests/chaos` on real ones."""
