"""`blumfeld rest-proxy`."""
