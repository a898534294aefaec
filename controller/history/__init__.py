"""The history of decisions that `blumfeld explain` and the console show."""
