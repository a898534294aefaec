"""The schemas of all Kafka requests and responses, one module for each family of APIs."""
