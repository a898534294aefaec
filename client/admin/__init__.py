"""The admin client."""

from cluster.moved_modules import former_attributes

__getattr__ = former_attributes(__name__)
