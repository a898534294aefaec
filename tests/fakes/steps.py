"""Runs a computation of several steps without an event loop."""


def result_of(steps):
    try:
        while True:
            next(steps)
    except StopIteration as end:
        return end.value
