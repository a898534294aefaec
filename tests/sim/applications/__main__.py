"""Runs generated applications of the client. A single seed shows its log and its traceback."""

import argparse
import asyncio
import gc
import logging
import sys
import time
from functools import partial

from tests.sim.applications import seeds, threads
from tests.sim.applications.planted import FAULTS, THREAD_FAULTS


def failures(run_seed, chosen):
    for seed in chosen:
        try:
            run_seed(seed)
        except (Exception, asyncio.CancelledError) as error:
            yield f"seed {seed}: {error!r:.150}"


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.sim.applications", description=__doc__)
    parser.add_argument("first", type=int, help="the first seed")
    parser.add_argument("count", type=int, nargs="?", default=1)
    parser.add_argument("--only", metavar="NAME", help="run only this application")
    parser.add_argument(
        "--planted", nargs="?", const="", metavar="TEXT", help="plant the faults with this in their name"
    )
    parser.add_argument(
        "--threads", metavar="BOOTSTRAP", help="run the blocking classes; leaves topics in that cluster"
    )
    given = parser.parse_args()
    run_seed, name_of, faults = seeds.run_seed, seeds.name_of, FAULTS
    if given.threads:
        run_seed, name_of, faults = partial(threads.run_seed, given.threads), threads.name_of, THREAD_FAULTS
    chosen = [each for each in range(given.first, given.first + given.count) if given.only in (None, name_of(each))]
    if not chosen:
        parser.error(f"none of these seeds runs {given.only}")
    if given.count == 1 and given.planted is None:
        return run_seed(given.first)
    logging.disable(logging.CRITICAL)
    # The collection after each seed would otherwise look at all modules.
    gc.freeze()
    problems = 0
    if given.planted is None:
        for failure in failures(run_seed, chosen):
            problems += 1
            print(failure, flush=True)
    else:
        planted = [(name, each) for name in faults for each in faults[name] if given.planted in each.name]
        for name, fault in planted:
            with fault.planted():
                failure = next(failures(run_seed, [each for each in chosen if name_of(each) == name]), None)
            problems += failure is None
            print(f"{fault.name}: {failure or 'NOT CAUGHT'}", flush=True)
    print(f"{problems} problems in {len(chosen)} seeds, after {time.process_time():.0f} s of processor time")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
