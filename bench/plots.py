"""Renders the results as SVG charts: the ratio of each figure, and the latency distributions. No I/O."""

import math
import re
from collections.abc import Iterator, Mapping, Sequence
from html import escape
from itertools import pairwise
from statistics import median

from results import UNITS, Results, Row, all_rows

_COLOURS = ("#1f6feb", "#d1742f")
_GREY = "#8b949e"
#: Matches the name of a latency figure and captures its percentile.
_QUANTILE = re.compile(r"acknowledged_p([\d.]+)_ms")


def better(results: Results) -> str:
    """Draw the bars of all figures that have a ratio."""
    return bars({f"{row.workload}: {UNITS[row.figure]}": row for row in all_rows(results) if row.ratio})


def bars(found: Mapping[str, Row]) -> str:
    """Draw one bar for each label, on a logarithmic axis. A bar to the right shows how much better Blumfeld is."""
    left, width, line = 330, 380, 20
    times = [row.advantage for row in found.values()]
    low, high = min([0.7, *times]), max([4.0, *times])

    def x(value: float) -> float:
        return left + width * math.log(min(max(value, low), high) / low) / math.log(high / low)

    height = line * (len(found) + 2)
    parts = [
        _text(x(1), 14, "Apache Kafka", "middle", _GREY),
        _line((x(1), 20), (x(1), height - line / 2), _GREY),
    ]
    for place, (label, row) in enumerate(found.items()):
        y, value = line * (place + 1.5), row.advantage
        begin, end = sorted((x(1), x(value)))
        colour = _GREY if row.is_about_equal or row.ranges_overlap else _COLOURS[1] if row.is_worse else _COLOURS[0]
        parts.append(_text(left - 10, y + 4, label, "end"))
        parts.append(f'<rect x="{begin:.1f}" y="{y - 6:.1f}" width="{end - begin:.1f}" height="12" fill="{colour}"/>')
        parts.append(_text(end + 6, y + 4, row.verdict))
    return _picture(left + width + 120, height, parts)


def latencies(results: Results) -> str:
    """Draw the acknowledgement latency at each rate, from the median to p99.99."""
    panels = [(workload, _curves(results, workload)) for workload in results.rounds]
    panels = [(workload, curves) for workload, curves in panels if any(curves.values())]
    values = [value for _, curves in panels for curve in curves.values() for _, value in curve]
    if not values:
        return _picture(10, 10, [])
    low, high = math.floor(math.log10(min(values))), math.ceil(math.log10(max(values)))
    side, gap, top = 260, 60, 40

    def y(value: float) -> float:
        return top + side * (1 - (math.log10(value) - low) / max(1, high - low))

    parts: list[str] = []
    for place, (workload, curves) in enumerate(panels):
        left = gap + place * (side + gap)

        def x(percent: float, left: int = left) -> float:
            """Use a logarithmic axis on which p90, p99 and p99.9 are equally far apart."""
            return left + side * (-math.log10(1 - percent / 100) - 0.3) / 3.7

        parts.append(_text(left, 18, f"{workload}: ms until acknowledged"))
        for power in range(low, high + 1):
            parts.append(_line((left, y(10**power)), (left + side, y(10**power)), "#d0d7de"))
            parts.append(_text(left - 6, y(10**power) + 4, f"{10.0**power:g}", "end", _GREY))
        below = top + side + 18
        parts += [_text(x(each), below, f"p{each:g}", "middle", _GREY) for each in (50, 90, 99, 99.9, 99.99)]
        for (cluster, curve), colour in zip(curves.items(), _COLOURS, strict=True):
            for (one, value), (other, later) in pairwise(curve):
                parts.append(_line((x(one), y(value)), (x(other), y(later)), colour, 2))
            if curve:
                parts.append(_text(left + side, y(curve[-1][1]) - 6, cluster, "end", colour))
    return _picture(gap + len(panels) * (side + gap), top + side + 30, parts)


def _curves(results: Results, workload: str) -> Mapping[str, Sequence[tuple[float, float]]]:
    """Return cluster -> [(percentile, median of the rounds in ms)], from p50 upwards."""
    return {cluster: sorted(_points(results, workload, cluster)) for cluster in results.clusters}


def _points(results: Results, workload: str, cluster: str) -> Iterator[tuple[float, float]]:
    for figure in (results.rounds[workload].get(cluster) or [{}])[0]:
        found = _QUANTILE.fullmatch(figure)
        if found and 50 <= float(found[1]) <= 99.99:
            yield float(found[1]), median(results.values(workload, cluster, figure))


def _text(x: float, y: float, words: str, anchor: str = "start", colour: str = "black") -> str:
    return f'<text x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}" fill="{colour}">{escape(words)}</text>'


def _line(begin: tuple[float, float], end: tuple[float, float], colour: str, width: float = 1) -> str:
    ends = f'x1="{begin[0]:.1f}" y1="{begin[1]:.1f}" x2="{end[0]:.1f}" y2="{end[1]:.1f}"'
    return f'<line {ends} stroke="{colour}" stroke-width="{width:g}"/>'


def _picture(width: float, height: float, parts: Sequence[str]) -> str:
    size = f'width="{width:.0f}" height="{height:.0f}" viewBox="0 0 {width:.0f} {height:.0f}"'
    head = f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="12">'
    return "\n".join([head, '<rect width="100%" height="100%" fill="white"/>', *parts, "</svg>"]) + "\n"
