"""Settings and clocks that are extreme, or differ between nodes."""
