"""`blumfeld console`."""
