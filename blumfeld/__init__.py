"""The public Python API: `Producer`, `Consumer`, `ShareConsumer`, `Table` and `Admin` on asyncio, for any cluster.

`blumfeld.sync` has blocking versions of these classes, and `blumfeld.testing` starts a cluster for a test.
"""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from client import *  # noqa: F403

    __version__: str
else:

    def __getattr__(name):
        """Import each public name on first use."""
        from client import VERSION, __all__
        from client import __getattr__ as find

        return {"__version__": VERSION, "__all__": __all__}.get(name) or find(name)
