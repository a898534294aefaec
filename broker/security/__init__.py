"""Authentication (SASL mechanisms) and authorization (ACLs) of clients."""
