"""Compares Blumfeld's own HTTP/2 with grpcio between nodes, and optionally with another installed release."""

import clusters
from clusters import BlumfeldServers
from variants import Variant, compare, new_parser


def main() -> None:
    parser = new_parser(__doc__, "app-200b app-2kb app-1-caller kill")
    parser.add_argument("--beside", metavar="COMMAND", help="the blumfeld command of another release")
    options = parser.parse_args()
    variants: dict[str, Variant]
    variants = {name: (BlumfeldServers, {"blumfeld.node.transport": name}) for name in ("builtin", "grpcio")}
    if options.beside:
        variants["other release"] = (clusters.servers_of([options.beside]), {})
    compare(variants, options)


if __name__ == "__main__":
    main()
