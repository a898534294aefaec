// The card of the test load, which shows how long writes stall in a failover and whether any are lost.

import { h } from "./dom.js";
import * as format from "./format.js";
import { card, notice, stat } from "./widgets.js";

const LANE_MS = 30_000;

/** `act` sends a request. On a cluster whose nodes the console cannot control, the card is folded away. */
export function loadCard(load, act, isFolded) {
  const isActive = ["starting", "running", "checking"].includes(load.state);
  const acks = h(
    "select",
    { id: "acks", "data-key": `acks ${load.acks}`, "aria-label": "Acknowledgements", disabled: isActive },
    ["all", "1"].map((value) => h("option", { value, selected: value === load.acks }, `acks=${value}`)),
  );
  const onclick = () =>
    isActive ? act("load/stop") : act("load/start", { acks: document.getElementById("acks").value });
  const label =
    { starting: "Starting…", running: "Stop and check", checking: load.error ? "Give up the check" : "Checking…" }[
      load.state
    ] ?? "Start test load";
  const tools = h("div.tools", acks, h("button", { class: isActive || isFolded ? "" : "primary", onclick }, label));
  const frame = (...content) =>
    isFolded
      ? h(
          "details.card.folded",
          { "data-key": "Test load", open: isActive },
          h("summary", "Test load"),
          h("div.stack", tools, content),
        )
      : card("Test load", tools, content);
  if (load.acknowledged == null) {
    const fault = isFolded ? "restart a node" : "kill a node";
    const text = `Writes ${load.rate} numbered records a second to the topic ${load.topic} and reads them back. Start it, ${fault}, and see how long writes stall and whether any are lost.`;
    return frame(load.error && notice("bad", load.error), h("p.muted", text));
  }
  const { report } = load;
  const violations = Object.keys(report?.violations ?? {});
  return frame(
    load.error && notice("bad", load.error),
    h(
      "dl.stats",
      stat("Acknowledged", format.number(load.acknowledged), null, `with acks=${load.acks}`),
      stat("Read back", format.number(load.read_back)),
      load.error && !load.lost
        ? stat("Lost", "unknown", "warn")
        : stat(report ? "Lost" : "Lost so far", format.number(load.lost), load.lost ? "bad" : report && "good"),
      stat("Longest stall", format.duration(load.longest_stall_ms)),
    ),
    lanes(load),
    report &&
      h(
        "p.muted",
        `Everything was read again: ${format.number(report.lost)} lost, ${format.number(report.duplicated)} duplicated, ${format.number(report.reordered)} out of order.`,
      ),
    report?.explanation && notice("warn", report.explanation),
    violations.length > 0 && notice("bad", `guarantees were broken: ${violations.join(", ")}`),
  );
}

/** One bar per partition, interrupted where it acknowledged nothing: for the last half minute, or for a finished run. */
function lanes(load) {
  const isRunning = load.state === "running";
  const lengthMs = isRunning ? LANE_MS : Math.max(1, load.ended_ms - load.began_ms);
  const beginMs = load.ended_ms - lengthMs;
  const percent = (timeMs) => (100 * Math.max(0, timeMs - beginMs)) / lengthMs;
  const span = (from, to) => `left:${percent(from).toFixed(1)}%;right:${(100 - percent(to)).toFixed(1)}%`;
  const lane = (_, partition) => {
    const stalls = load.stalls
      .map(([number, from, ms]) => [number, from, from + ms])
      .filter(([number, , endMs]) => number === partition && endMs > beginMs);
    const longestMs = Math.max(0, ...stalls.map(([, from, to]) => to - from));
    const gap = ([, from, to]) => h("i.gap", { style: span(from, to), title: format.duration(to - from) });
    const label = `Partition ${partition}: ${longestMs ? `stalled for ${format.duration(longestMs)}` : "no stall"}`;
    return h(
      "div.lane",
      { role: "img", "aria-label": label },
      h("span", `${load.topic}/${partition}`),
      h("div", h("i.acks", { style: span(load.began_ms, load.ended_ms) }), stalls.map(gap)),
      h("b", longestMs > 0 && format.duration(longestMs)),
    );
  };
  const legend = h(
    "p.legend",
    h("span", h("i.swatch.acks"), "acknowledgements"),
    h("span", h("i.swatch.gap"), "stall"),
    h("span", isRunning ? "last 30 s" : `the whole run of ${format.duration(lengthMs)}`),
  );
  return h("div.lanes", Array.from({ length: Math.min(load.partitions, 6) }, lane), legend);
}
