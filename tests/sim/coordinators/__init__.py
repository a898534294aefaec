"""Groups, committed offsets and transactions."""
