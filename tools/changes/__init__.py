"""The changes that both the commands and the console make: what each refuses, and what it would do."""
