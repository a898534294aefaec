"""Consumer groups, whose partitions the coordinator assigns (KIP-848). Start with `group`."""
