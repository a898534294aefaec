"""`blumfeld transaction`. `command.py` declares the options; `run.py` does the work and is imported only then."""

from cluster.moved_modules import former_attributes

__getattr__ = former_attributes(__name__)
