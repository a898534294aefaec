"""The client settings of the service and the worker, from the variables that `blumfeld run --secure` also sets."""

import os

_KEYS = (
    "bootstrap.servers",
    "security.protocol",
    "sasl.mechanism",
    "sasl.username",
    "sasl.password",
    "ssl.ca.location",
)


def settings() -> dict[str, str]:
    given = {key: os.environ.get(f"KAFKA_{key.upper().replace('.', '_')}") for key in _KEYS}
    local = {"bootstrap.servers": "127.0.0.1:19092,127.0.0.1:19093,127.0.0.1:19094"}
    return local | {key: value for key, value in given.items() if value}
