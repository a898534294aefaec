"""The producer."""

from cluster.former_names import add_former_names

add_former_names(__name__)
