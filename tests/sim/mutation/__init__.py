"""Mutation tests, and the seeds that detect each mutant. Start with `mutants.py`."""
