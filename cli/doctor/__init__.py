"""`blumfeld doctor`."""
