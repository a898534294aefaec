"""Programs that use the Python client."""
