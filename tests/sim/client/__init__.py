"""The Python client in chosen scenarios. `tests/sim/applications` has the generated ones."""
