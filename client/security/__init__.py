"""Client-side TLS and SASL authentication."""
