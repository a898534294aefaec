"""`blumfeld fault`."""
