"""`blumfeld run`."""
