"""What a cluster keeps in its object store: names and formats, which brokers write and `blumfeld restore` reads."""
