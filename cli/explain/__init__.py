"""`blumfeld explain`."""
