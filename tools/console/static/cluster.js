// The cluster page: nodes, the test load, charts, partitions and the timeline.

import { get, poll, post } from "./api.js";
import { drawChart, WINDOW_MS } from "./charts.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import {
  card,
  checkbox,
  empty,
  glossary,
  notice,
  outageNotice,
  pager,
  partitionSorting,
  partitionTable,
  pill,
  replicaLegend,
  search,
  stat,
  timeline,
  toast,
  toneOf,
} from "./widgets.js";

/** The buttons of a node by the state of its processes, as [action, label]. Kill keeps its place, so that a double click cannot hit it. */
const NODE_ACTIONS = {
  running: [
    ["kill", "Kill"],
    ["pause", "Pause"],
    ["cut", "Cut off"],
  ],
  stopped: [["start", "Start"]],
  paused: [["kill", "Kill"], ["resume", "Resume"], null],
  "cut off": [["kill", "Kill"], null, ["rejoin", "Reconnect"]],
};
const LANE_MS = 30_000;
/** After an action, the page updates quickly for this long. */
const HURRY_MS = 6000;

export function clusterPage({ show, showStatus, guard, signal }) {
  const query = { filter: "", internal: false, problems: false, page: 0 };
  const order = partitionSorting(() => setQuery({ sort: order.title, descending: order.descending }));
  const busyNodes = new Set();
  let view;
  let points = [];
  let hurryUntil = 0;

  const refresh = poll(signal, 1000, async () => {
    await guard(async () => {
      view = await get("overview", { ...query, since_ms: points.at(-1)?.time_ms ?? 0 });
      points = [...points, ...view.points].filter((point) => point.time_ms > view.time_ms - 2 * WINDOW_MS);
      showStatus(view.status);
      render();
      drawCharts();
    });
    if (Date.now() < hurryUntil) return 250;
    return view?.status.verdict === "healthy" && view.load.state !== "running" ? 2000 : 1000;
  });

  function setQuery(changes) {
    Object.assign(query, { page: 0 }, changes);
    refresh();
  }

  async function act(path, body) {
    hurryUntil = Date.now() + HURRY_MS;
    await post(path, body).catch((error) => toast(error.message));
    hurryUntil = Date.now() + HURRY_MS;
    refresh();
  }

  async function actOnNode(node, action) {
    if (busyNodes.has(node)) return;
    busyNodes.add(node);
    render();
    await act("node", { node, action });
    busyNodes.delete(node);
  }

  function render() {
    const { verdict, problems, warnings, unchecked } = view.status;
    const remarks = [...problems, ...warnings, ...unchecked.map((each) => `not checked: ${each}`)];
    const isStale = verdict === "unreachable";
    const summary =
      outageNotice(view.status) ||
      h(
        "p.summary",
        { class: toneOf(verdict), role: "status" },
        remarks.map(format.sentence).join(" · ") ||
          (verdict === "connecting" ? "Connecting…" : "All nodes respond, and every replica is in sync."),
      );
    show(
      h("h1.hidden", "Cluster"),
      summary,
      h(
        "div.split.cluster",
        { "data-key": "split" },
        h(
          "div.stack",
          h(
            "section.nodes",
            { "aria-label": "Nodes" },
            view.nodes.map((node) => nodeCard(node, isStale)),
          ),
          loadCard(view.load),
          h("div.charts", charts().map(chartCard)),
          partitionsCard(isStale),
        ),
        h("aside", timelineCard()),
      ),
    );
  }

  function nodeCard(node, isStale) {
    const brokerState = isStale ? "unknown" : (node.broker ?? node.controller ?? "unknown");
    const state = node.process && node.process !== "running" ? node.process : brokerState;
    const button = ([action, label]) =>
      h(
        "button",
        {
          class: node.process !== "running" && action !== "kill" ? "primary" : "danger",
          "aria-disabled": busyNodes.has(node.id) && "true",
          "aria-label": `${label} node ${node.id}`,
          onclick: () => actOnNode(node.id, action),
        },
        label,
      );
    const unlessCutOff = (text, instead) => (text === "down" && node.process === "cut off" ? instead : text);
    const role = (name, text, tone) =>
      h("div", h("dt", name), h("dd", { class: isStale ? "" : tone }, isStale ? "unknown" : text));
    return h(
      "article.card.node",
      { class: toneOf(state), "data-key": `node ${node.id}`, "aria-label": `Node ${node.id}` },
      h("div.card-head", h("h2", `Node ${node.id}`), pill(state)),
      h("p.address", [node.address, node.rack && `rack ${node.rack}`].filter(Boolean).join(" · ")),
      h(
        "dl.facts",
        node.controller &&
          role(
            "Controller",
            node.controller === "active" ? "★ active" : unlessCutOff(node.controller, "cut off"),
            node.controller === "active" ? "accent" : toneOf(node.controller),
          ),
        node.broker &&
          role(
            "Broker",
            node.broker === "in service"
              ? `leads ${format.number(node.leads)} of ${format.number(node.holds)}`
              : unlessCutOff(node.broker, "fenced; clients reach it"),
            node.broker === "in service" ? "" : toneOf(node.broker),
          ),
        node.broker &&
          role(
            "Disk",
            node.size_bytes == null ? "–" : `${format.bytes(node.size_bytes)} · ${format.bytes(node.free_bytes)} free`,
          ),
      ),
      node.process &&
        h(
          "div.tools.changes",
          NODE_ACTIONS[node.process].map((each) => (each ? button(each) : h("span"))),
        ),
    );
  }

  function loadCard(load) {
    const isActive = ["starting", "running", "checking"].includes(load.state);
    const acks = h(
      "select",
      { id: "acks", "aria-label": "Acknowledgements", disabled: isActive },
      h("option", { value: "all" }, "acks=all"),
      h("option", { value: "1" }, "acks=1"),
    );
    const onclick = () =>
      isActive ? act("load/stop") : act("load/start", { acks: document.getElementById("acks").value });
    const label =
      { starting: "Starting…", running: "Stop and check", checking: "Checking…" }[load.state] ?? "Start test load";
    const tools = h("div.tools", acks, h("button", { class: isActive ? "" : "primary", onclick }, label));
    if (view.status.read_only) return null;
    if (load.acknowledged == null) {
      const fault = view.nodes.some((node) => node.process)
        ? "kill a node"
        : "stop a node, for example with docker compose kill";
      const text = `Writes ${load.rate} numbered records a second to the topic ${load.topic} and reads them back. Start it, ${fault}, and see how long writes stall and whether any are lost.`;
      return card("Test load", tools, load.error && notice("bad", load.error), h("p.muted", text));
    }
    const { report } = load;
    const violations = Object.keys(report?.violations ?? {});
    return card(
      "Test load",
      tools,
      load.error && notice("bad", load.error),
      h(
        "dl.stats",
        stat("Acknowledged", format.number(load.acknowledged)),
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

  /** One bar per partition for the last half minute, interrupted where the partition acknowledged nothing. */
  function lanes(load) {
    const beginMs = load.ended_ms - LANE_MS;
    const percent = (timeMs) => (100 * Math.max(0, timeMs - beginMs)) / LANE_MS;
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
      h("span", "last 30 s"),
    );
    return h("div.lanes", Array.from({ length: Math.min(load.partitions, 6) }, lane), legend);
  }

  function charts() {
    const latencies = view.load.state === "running" ? view.load.latencies : null;
    const curve = (name, field, color, from = points) => ({ name, field, color, points: from });
    return [
      {
        id: "throughput",
        title: "Throughput",
        unit: "records/s",
        curves: [curve("written", "records_per_second", "accent")],
      },
      {
        id: "latency",
        title: "Latency",
        unit: "ms",
        curves: latencies
          ? [curve("ack, median", "p50", "accent", latencies), curve("slowest", "max", "second", latencies)]
          : [curve("slowest broker", "response_ms", "accent")],
      },
      {
        id: "lag",
        title: "Lag",
        unit: "offsets",
        curves: [curve("replicas", "replica_lag", "accent"), curve("groups", "group_lag", "second")],
      },
    ];
  }

  function chartCard({ id, title, unit, curves }) {
    const latest = ({ points, field }) => format.sum(points.at(-1)?.[field], points.at(-1)?.[`is_${field}_partial`]);
    const entry = (curve) =>
      h("span", h("i.swatch", { class: curve.color }), `${curve.name} `, h("b", latest(curve)));
    return card(
      title,
      h("span.muted", unit),
      h("p.legend", curves.map(entry)),
      h("div.chart", { id, "data-keep": true, "data-key": id, "aria-hidden": "true" }),
    );
  }

  function drawCharts() {
    const marks = view.events.filter((event) => event.source === "action").map((event) => event.time_ms);
    for (const { id, unit, curves } of charts()) {
      const element = document.getElementById(id);
      if (element) drawChart(element, curves, marks, view.time_ms, unit);
    }
  }

  function partitionsCard(isStale) {
    const page = view.partitions;
    const tools = [
      search("Filter by topic", (filter) => setQuery({ filter })),
      checkbox("Problems only", { onchange: (event) => setQuery({ problems: event.target.checked }) }),
      checkbox("Internal", { onchange: (event) => setQuery({ internal: event.target.checked }) }),
    ];
    if (!page?.total) {
      const isFiltered = query.filter || query.problems;
      const advice = isFiltered
        ? "Change the filter."
        : ["Start the test load, or ", h("a", { href: "#/topics" }, "create a topic"), "."];
      return card(
        "Partitions",
        tools,
        page
          ? empty(isFiltered ? "No partition matches" : "No topics yet", advice)
          : empty("No data yet", "The partitions appear when a broker responds."),
      );
    }
    const states = Object.entries(page.states).map(([state, number]) =>
      pill(state, `${format.number(number)} ${state}`),
    );
    return card(
      "Partitions",
      tools,
      h("div.bar", h("div.tools", isStale ? pill("", "last known state") : states), replicaLegend()),
      h("div", { class: isStale ? "stale" : "" }, partitionTable(page.rows, order)),
      page.hidden_problems > 0 &&
        h(
          "p.muted",
          `Internal topics have ${format.count(page.hidden_problems, "more partition")} with problems. Tick Internal to list them.`,
        ),
      pager(page, (number) => setQuery({ page: number })),
    );
  }

  function timelineCard() {
    const [latest, ...earlier] = view.incidents;
    const incident = (each) => h("p", h("time.muted", format.time(each.time_ms)), format.sentence(each.text));
    const note =
      !view.has_causes &&
      h("p.muted", "This cluster does not report causes. These are the changes seen while the console was open.");
    return card(
      "Timeline",
      null,
      note,
      latest &&
        h(
          "div.incidents",
          { "data-key": "incidents" },
          incident(latest),
          earlier.length > 0 &&
            h("details", h("summary", format.count(earlier.length, "earlier incident")), earlier.map(incident)),
        ),
      view.events.length
        ? timeline(view.events)
        : empty("Nothing has happened yet", "Leader elections and other decisions appear here."),
      glossary(),
    );
  }
}
