"""`blumfeld user`. `command.py` declares the commands; `run.py` implements them and is imported lazily."""

from cluster.moved_modules import former_attributes

__getattr__ = former_attributes(__name__)
