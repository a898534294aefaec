"""Sending records again: dead letters to their origins, and any selection to another topic."""
