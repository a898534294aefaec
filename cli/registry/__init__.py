"""`blumfeld registry`."""
