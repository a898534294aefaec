"""Backup of a running Blumfeld cluster into a folder, and its restore into a new cluster."""
