"""Security types and parsers that controllers, brokers and clients share. No I/O."""
