"""`blumfeld watch`."""
