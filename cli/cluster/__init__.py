"""`blumfeld cluster`. `command.py` declares the commands; `run.py` implements them and is imported lazily."""

from cluster.former_names import add_former_names

add_former_names(__name__)
