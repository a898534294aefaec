"""`blumfeld salvage`."""
