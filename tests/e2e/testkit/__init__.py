"""Test clusters for users: the fixtures, `blumfeld run`, and fault injection."""
