"""The user as whom a client authenticates. No I/O."""

from contextlib import suppress

from client.security.settings import SecurityConfig
from cluster.security import jaas


def user_name_of(config: SecurityConfig) -> str | None:
    """Return None unless the client uses a password."""
    if not config.sasl_username and config.sasl_jaas_config.strip():
        with suppress(jaas.JaasError):
            return jaas.parse(config.sasl_jaas_config).options.get("username")
    return config.sasl_username or None
