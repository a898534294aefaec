// Draws line charts as SVG, with the values under the pointer in a label.

import { h } from "./dom.js";
import * as format from "./format.js";

export const WINDOW_MS = 120_000;
/** A longer time between two samples is drawn as a gap. */
const GAP_MS = 45_000;
const MARGIN = { left: 38, right: 8, top: 6, bottom: 20 };
const compact = new Intl.NumberFormat("en-US", { notation: "compact" });

function svg(tag, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children.flat(Infinity));
  return element;
}

/** `curves` are { name, color, points, field }. `marks` are times. */
export function drawChart(element, curves, marks, nowMs, unit) {
  const { clientWidth: width, clientHeight: height } = element;
  const [right, bottom] = [width - MARGIN.right, height - MARGIN.bottom];
  const firstMs = Math.min(nowMs - 20_000, ...curves.map((curve) => curve.points[0]?.time_ms ?? nowMs));
  const beginMs = Math.max(firstMs, nowMs - WINDOW_MS);
  const runs = curves.map((curve) => runsOf(curve, beginMs));
  const step = roundUp(Math.max(2, ...runs.flat(2).map((sample) => sample.value)) / 2);
  const x = (timeMs) => MARGIN.left + ((right - MARGIN.left) * (timeMs - beginMs)) / (nowMs - beginMs);
  const y = (value) => bottom - ((bottom - MARGIN.top) * value) / (2 * step);
  const vertical = (kind, timeMs) => svg("path", { class: kind, d: `M${x(timeMs)},${MARGIN.top}V${bottom}` });
  const level = (value) => [
    svg("path", { class: "grid", d: `M${MARGIN.left},${y(value)}H${right}` }),
    svg("text", { x: MARGIN.left - 5, y: y(value) + 4, "text-anchor": "end" }, compact.format(value)),
  ];
  const clock = (timeMs, anchor) =>
    svg("text", { x: x(timeMs), y: height - 4, "text-anchor": anchor }, new Date(timeMs).toLocaleTimeString("en-GB"));
  const line = (color, run) => {
    const d = `M${run.map((sample) => `${x(sample.timeMs)},${y(sample.value)}`).join("L")}h0`;
    const area = svg("path", { class: `area ${color}`, d: `${d}V${bottom}H${x(run[0].timeMs)}` });
    return [curves.length === 1 ? area : [], svg("path", { class: `curve ${color}`, d })];
  };
  const drawing = svg(
    "svg",
    { width, height },
    [0, step, 2 * step].map(level),
    [clock(beginMs, "start"), clock(nowMs, "end")],
    marks.filter((timeMs) => timeMs > beginMs).map((timeMs) => vertical("mark", timeMs)),
    curves.map((curve, index) => runs[index].map((run) => line(curve.color, run))),
  );

  function showValues() {
    element.replaceChildren(drawing);
    drawing.querySelector(".cursor")?.remove();
    if (element.pointerX == null) return;
    const distance = (sample) => Math.abs(x(sample.timeMs) - element.pointerX);
    const nearest = runs.map((each) => each.flat().sort((a, b) => distance(a) - distance(b))[0]);
    const timeMs = nearest.find(Boolean)?.timeMs;
    if (timeMs == null) return;
    const row = (curve, index) => h("div", `${curve.name}: ${format.number(nearest[index]?.value)} ${unit}`);
    const side = element.pointerX < width / 2 ? "right" : "left";
    drawing.append(vertical("cursor", timeMs));
    element.append(h("div.values", { class: side }, h("b", format.time(timeMs)), curves.map(row)));
  }

  element.onpointermove = element.onpointerleave = (event) => {
    element.pointerX = event.type === "pointerleave" ? null : event.clientX - element.getBoundingClientRect().left;
    showValues();
  };
  showValues();
}

/** Return the curve's samples since `beginMs`, split where a value is missing. */
function runsOf({ points, field }, beginMs) {
  const runs = [[]];
  for (const { time_ms: timeMs, [field]: value } of points.filter((point) => point.time_ms >= beginMs)) {
    if (value == null || timeMs - runs.at(-1).at(-1)?.timeMs > GAP_MS) runs.push([]);
    if (value != null) runs.at(-1).push({ timeMs, value });
  }
  return runs.filter((run) => run.length);
}

/** Return the next number that is 1, 2 or 5 times a power of ten. */
function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return [1, 2, 5, 10].map((factor) => factor * power).find((each) => each >= value);
}
