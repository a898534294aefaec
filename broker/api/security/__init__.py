"""The APIs for logins, ACLs, quotas and credentials."""
