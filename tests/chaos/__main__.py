"""Runs one fault schedule on real nodes: `python -m tests.chaos --seed N`, or `--schedule FILE`.

Prints the schedule, the results and any anomalies in the history. The topic flushes before it acknowledges, so no
schedule may lose an acknowledged record.
"""

import argparse
import shutil
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from tests.chaos.experiment import ROWS, TOPIC, experiment, table
from tests.chaos.lab import Lab
from tests.chaos.machine import NotAllowed
from tests.chaos.schedules import generate_faults, run_schedule
from tests.sim.injection.schedule import format_schedule, parse_schedule

FLUSH_BEFORE_ACK = {"flush.messages": "1"}


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.chaos", description="Run a fault schedule on real nodes.")
    what = parser.add_mutually_exclusive_group(required=True)
    what.add_argument("--seed", type=int, help="the schedule that the simulation draws from this number")
    what.add_argument("--schedule", type=Path, help="a file with a schedule")
    parser.add_argument("--duration", type=float, default=60.0, help="seconds with faults, for a seed")
    options = parser.parse_args(arguments)
    if options.schedule is None:
        faults, name = generate_faults(options.seed, options.duration), f"seed {options.seed}"
    else:
        faults, name = parse_schedule(options.schedule.read_text()), str(options.schedule)
    print(f"{name}:\n{format_schedule(faults)}", end="", flush=True)
    directory = Path(tempfile.mkdtemp(prefix="blumfeld-chaos-"))
    try:
        with Lab(directory) as lab, experiment(lab, f"{name}, {len(faults)} faults", configs=FLUSH_BEFORE_ACK):
            run_schedule(lab, faults, TOPIC)
    except NotAllowed as reason:
        print(f"not on this machine: {reason}")
        return 0
    except AssertionError as error:
        print(f"VIOLATION, see {directory}: {error}")
        return 1
    finally:
        print("\n".join(table(ROWS)))
    shutil.rmtree(directory)
    return 0


if __name__ == "__main__":
    sys.exit(main())
