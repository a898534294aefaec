"""Quotas and throttling of clients and connections."""
