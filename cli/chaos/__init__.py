"""`blumfeld chaos`."""
