"""`blumfeld verify`."""
