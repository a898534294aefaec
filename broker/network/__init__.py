"""Client listeners and connections: reading requests, writing responses, and SASL sessions."""
