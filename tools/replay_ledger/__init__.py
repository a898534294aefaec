"""The format of the replay ledger, and its copy into another cluster."""
