"""Finding, counting and exporting records, for the commands and the console."""
