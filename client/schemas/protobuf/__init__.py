"""Protobuf schemas: `.proto` text, descriptors, and the compatibility rules of Confluent's registry.

    text --parser--> elements --to_descriptor--> descriptor --> protobuf's pool, which checks it and decodes records
    text <--printer-- elements <--from_descriptor-- descriptor

`linker` takes a file and its imports along this path, and `schema` is the interface.
"""
