"""The option --pick of the scripts that run some of their workloads."""

import argparse
from collections.abc import Sequence
from typing import TypeVar

from workloads import Workload

WorkloadT = TypeVar("WorkloadT", bound=Workload)


def picked_workloads(description: str | None, workloads: Sequence[WorkloadT]) -> list[WorkloadT]:
    """Parse the command line, and return the workloads that it names. Exits if there are none."""
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pick", default="", help="beginnings of the workloads' names, with commas")
    beginnings = tuple(parser.parse_args().pick.split(","))
    picked = [each for each in workloads if each.name.startswith(beginnings)]
    if not picked:
        parser.error(f"--pick fits none of {', '.join(each.name for each in workloads)}")
    return picked
