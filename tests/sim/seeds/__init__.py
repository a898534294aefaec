"""Single seeds, and the record of long runs."""
