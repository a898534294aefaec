"""The settings with which tokens are validated."""

from cluster.config.sasl import JwksSettings, TokenSettings

SETTINGS = TokenSettings(
    keys=JwksSettings(url="file:keys", refresh_ms=1000, retry_ms=1, retry_ms_max=1),
    audiences=("events", "logs"),
    issuer="https://issuer.example",
    scope_claim="scope",
    required_scope=frozenset(),
    user_claim="sub",
    clock_skew_ms=30_000,
)
