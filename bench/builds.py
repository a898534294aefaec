"""Compares the tuned build with the fully compiled one. `make -C bench builds` installs both."""

import clusters
from toolchain import ROOT
from variants import compare, new_parser

DIRECTORIES = {"tuned": "build/default", "compiled": "build/compiled"}


def main() -> None:
    options = new_parser(__doc__, "app-50-callers app-1-caller").parse_args()
    commands = {name: [str(ROOT / directory / "bin/blumfeld")] for name, directory in DIRECTORIES.items()}
    compare({name: (clusters.servers_of(command), {}) for name, command in commands.items()}, options)


if __name__ == "__main__":
    main()
