"""Chaos tests: real nodes under real process, network, disk and clock faults."""
