"""Groups, committed offsets, transactions and queues."""
