// The cluster page: health, charts, groups, nodes, partitions and the timeline.

import { fromAddress, keepInAddress } from "./address.js";
import { get, poll, post } from "./api.js";
import { drawChart, WINDOW_MS } from "./charts.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { laggingGroupsCard } from "./groups.js";
import { healthSummary } from "./health.js";
import { loadCard } from "./test_load.js";
import {
  card,
  checkbox,
  empty,
  glossary,
  pager,
  partitionSorting,
  partitionTable,
  pill,
  replicaLegend,
  search,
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
/** After an action, the page updates quickly for this long. */
const HURRY_MS = 6000;

export function clusterPage({ show, showStatus, guard, signal }) {
  const query = {
    filter: fromAddress("filter"),
    internal: Boolean(fromAddress("internal")),
    problems: Boolean(fromAddress("problems")),
    page: 0,
  };
  const order = partitionSorting(() => setQuery({ sort: order.title, descending: order.descending }));
  const busyNodes = new Set();
  const laggingGroups = laggingGroupsCard(signal);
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
    keepInAddress({ internal: query.internal, problems: query.problems });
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
    const isStale = view.status.verdict === "unreachable";
    // A cluster of `blumfeld up` is there to try failures, and any other one to do work.
    const isLocal = view.nodes.some((node) => node.process);
    const nodes = h(
      "section.nodes",
      { "aria-label": "Nodes", "data-key": "nodes" },
      view.nodes.map((node) => nodeCard(node, isStale)),
    );
    const load = !view.status.read_only && loadCard(view.load, act, !isLocal);
    const curves = h("div.charts", { "data-key": "charts" }, charts().map(chartCard));
    const partitions = partitionsCard(isStale);
    show(
      h("h1.hidden", "Cluster"),
      healthSummary(view.status),
      h(
        "div.split",
        { "data-key": "split", class: isLocal && "local" },
        h(
          "div.stack",
          isLocal ? [nodes, load, curves, partitions, laggingGroups] : [curves, laggingGroups, nodes, partitions, load],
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
          // The second click of a double click would hit the button that has replaced this one.
          onclick: ({ detail }) => detail > 1 || actOnNode(node.id, action),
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
    const latest = ({ points, field }) => {
      const point = view.status.verdict === "unreachable" ? null : points.at(-1);
      return format.sum(point?.[field], point?.[`is_${field}_partial`]);
    };
    const entry = (curve) => h("span", h("i.swatch", { class: curve.color }), `${curve.name} `, h("b", latest(curve)));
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
      checkbox("Problems only", {
        checked: query.problems,
        onchange: (event) => setQuery({ problems: event.target.checked }),
      }),
      checkbox("Internal", {
        checked: query.internal,
        onchange: (event) => setQuery({ internal: event.target.checked }),
      }),
    ];
    if (!page?.total) {
      const isFiltered = query.filter || query.problems;
      const advice = isFiltered ? "Change the filter." : h("a", { href: "#/topics" }, "Create a topic");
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
