"""JSON Schema, drafts 4 to 2020-12, with the verdicts of Confluent's registry."""
