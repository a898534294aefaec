"""The commands `produce`, `consume` and `cat`."""
