"""The seed that kills each mutant of the simulation. Pre-merge CI runs these seeds, and `make mutants` chooses them."""

from pathlib import Path

PATH = Path(__file__).with_suffix(".tsv")


def read():
    return {name: int(seed) for name, seed in map(str.split, PATH.read_text().splitlines())}


def record(name, seed):
    PATH.write_text("".join(f"{each}\t{number}\n" for each, number in sorted({**read(), name: seed}.items())))
