"""Keys and values that carry a schema id: the wire format, a codec for each format, and the serializers."""
