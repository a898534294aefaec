"""Reports the errors of commands that manage nodes."""

from collections.abc import Iterator
from contextlib import contextmanager

import click


@contextmanager
def reporting_errors(prefix: str) -> Iterator[None]:
    """Convert config, local-cluster and OS errors to a one-line message prefixed with `prefix`, and exit code 1."""
    from cluster.config.values import ConfigError
    from node.runtime.node_lock import NodeRunning
    from testkit.local.cluster import ClusterError

    try:
        yield
    except BrokenPipeError:
        # The reader closed the pipe, which click handles.
        raise
    except (ClusterError, ConfigError, NodeRunning) as error:
        raise click.ClickException(f"{prefix}: {error}") from None
    except OSError as error:
        from cli.failures import describe_os_error

        raise click.ClickException(f"{prefix}: {describe_os_error(error)}") from None
