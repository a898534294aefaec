"""Opens a log from its entry in the catalog, and infers an entry where there is none."""
