"""TLS, authentication, ACLs and quotas."""
