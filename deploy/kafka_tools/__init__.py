"""Stand-ins for the tools of Kafka's images that compose files and tutorials call. Only the image has them."""
