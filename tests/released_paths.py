"""The import paths of all released commits. Run as a program, it imports them all below the prefix that it is given."""

import subprocess
import sys
import warnings
from importlib import import_module
from pathlib import Path

#: 0.1.0 twice, 0.3.0, 0.5.4, 0.6.0, 0.7.0, 0.8.0, 0.9.0, 0.10.0, 0.11.0 and 0.12.0.
RELEASES = (
    *("66422b8", "a4c0d31", "e3d6442", "9b8756b", "8479bed"),
    *("7c1be59", "7130bec7", "f6b735bd", "73d47057", "f2b0ca7b", "a23feafb"),
)
#: Every release has installed these packages only below `blumfeld`.
_NEVER_AT_TOP_LEVEL = ("cli", "testkit", "tools")
_PACKAGES = ("blumfeld", "broker", "client", "cluster", "controller", "node", *_NEVER_AT_TOP_LEVEL)

#: Internal modules whose mechanism no longer exists, so that no module can take their name.
REMOVED = {
    # The catalog has replaced these files of a log, and their repair.
    *(f"broker.log.{name}" for name in ("clean_stop", "cleaner.swap", "cleaner_swap", "history", "inventory")),
    *(f"broker.log.{name}" for name in ("manifest", "rebuild", "removal", "replaced_logs", "splice", "state_file")),
    *(f"broker.log.{name}" for name in ("summaries", "txn_check")),
    *(f"broker.maintenance.{name}" for name in ("checkpointer", "missing_segments", "segment_access")),
    "broker.replication.segment_access",
    # The table of peers has replaced these.
    "broker.metadata.pings",
    "broker.replication.streamless",
    # Earlier forms of `cluster.former_names`.
    "blumfeld.former_names",
    "cluster.moved_modules",
    # The checks of values are part of the Avro codec.
    "client.schemas.records.avro_values",
    # The consumer no longer looks for the tasks that wait for a task.
    "client.consumer.waiting_tasks",
    # Only tests used it, and it is one of their modules.
    "controller.invariants",
    # A node no longer links the directories of its further brokers.
    "node.runtime.broker_links",
}


def modules_of(release):
    """Return the modules of a commit, or None if this checkout lacks the commit."""
    command = ["git", "ls-tree", "-r", "--name-only", release, "--", *_PACKAGES]
    listing = subprocess.run(command, cwd=Path(__file__).parents[1], capture_output=True, text=True)
    if listing.returncode:
        return None
    files = (name for name in listing.stdout.split() if name.endswith(".py"))
    return {name.removesuffix(".py").removesuffix("/__init__").replace("/", ".") for name in files}


def unimportable(modules, prefix=""):
    failed = set()
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)
        for name in sorted(modules):
            try:
                import_module(name if name.startswith("blumfeld") else prefix + name)
            except ImportError as error:
                # A plain installation lacks the library of the extra `s3`.
                if error.name != "obstore":
                    failed.add(name)
    return failed


if __name__ == "__main__":
    prefix = sys.argv[1]
    released = {name for release in RELEASES for name in modules_of(release) or ()}
    if not prefix:
        released = {name for name in released if name.partition(".")[0] not in _NEVER_AT_TOP_LEVEL}
    print(f"{len(released)} paths; missing: {sorted(unimportable(released - REMOVED, prefix))}")
