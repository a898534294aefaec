"""`blumfeld mirror`."""
