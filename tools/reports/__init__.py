"""What the commands and the console both report: errors, groups and topics, as sentences and JSON data."""
