"""Classic groups, whose members assign the partitions themselves. Start with `group`."""
