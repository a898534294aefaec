"""`blumfeld backup` and `blumfeld restore`."""
