"""Builds messages of PostgreSQL's wire protocol."""

STARTUP = b"\0\0\0\x13\0\3\0\0user\0shop\0\0"


def message(kind, body=b""):
    return kind + (len(body) + 4).to_bytes(4) + body


def query(sql):
    return message(b"Q", sql.encode() + b"\0")


def prepare(name, sql):
    return message(b"P", name + b"\0" + sql.encode() + bytes(3))


def execute(name):
    return message(b"B", b"\0" + name + bytes(7)) + message(b"E", bytes(5))
