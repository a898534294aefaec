// The list of topics, and one topic with its partitions, configuration and history.

import { fromAddress, keepInAddress } from "./address.js";
import { get, poll, post } from "./api.js";
import { deadLettersTab } from "./dead_letters.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { groupsCard, groupWarnings } from "./groups.js";
import { latestTab } from "./latest.js";
import { recordsTab } from "./records.js";
import { subjectsList } from "./schemas.js";
import { settingsCard, settingsSaver, valueFields } from "./settings.js";
import { noteOpened, withShownId } from "./shown_topics.js";
import { lastWrite, recordCount, retention, topicState, topicSummary } from "./topic_figures.js";
import {
  card,
  changeButton,
  checkbox,
  confirmByName,
  dialog,
  empty,
  field,
  glossary,
  heading,
  link,
  menu,
  notice,
  pager,
  pairs,
  partitionSorting,
  partitionTable,
  pill,
  replicaLegend,
  search,
  sorting,
  table,
  timeline,
  toast,
} from "./widgets.js";

const PAGE_SIZE = 50;
/** A topic's rate is the growth of its offsets in about this time. */
const RATE_WINDOW_MS = 10_000;
const SCHEMAS_TOPIC = "_schemas";
const COLUMNS = [
  "Name",
  "~#Partitions",
  "~#Replicas",
  "~#Records, at most",
  "~#Last write",
  "~#Records/s",
  "~Retention",
  "~Groups",
  "#Size of one replica",
  "State",
];
const NO_TOPICS = "The cluster has none yet, or none that the console is allowed to describe.";
const COUNT_LEGEND =
  "Records are counted as end offsets minus start offsets. A topic that is compacted or has transactions may hold fewer. The number is unknown while a partition has no leader.";
const TABS = {
  records: recordsTab,
  latest: latestTab,
  "dead-letters": deadLettersTab,
  partitions: partitionsTab,
  groups: groupsCard,
  schemas: subjectsList,
  configuration: configurationTab,
  history: historyTab,
};

export function topicsPage({ show, guard, signal }) {
  const query = {
    filter: fromAddress("filter"),
    internal: Boolean(fromAddress("internal")),
    page: Math.max(0, Number.parseInt(fromAddress("page"), 10) || 0),
  };
  const order = sorting(
    {
      Name: (topic) => topic.name,
      Partitions: (topic) => topic.partitions,
      Replicas: (topic) => topic.replicas,
      "Records/s": (topic) => rateOf(topic),
      "Size of one replica": (topic) => topic.size_bytes,
      State: (topic) => Number(topic.state === "ok"),
    },
    () => render({ page: 0 }),
    {},
  );
  let topics = [];
  /** The latest samples of the topics' end offsets, oldest first. */
  let samples = [];
  /** The names on the present page, and what the slower requests have found out about them. */
  let listed = "";
  let activity = new Map();
  let usage;
  const refreshDetails = poll(signal, 10_000, async () => {
    if (!listed) return;
    // The list is useful without these columns, and reports the cluster's errors itself.
    const [found, used] = await Promise.all(
      [get("topics/activity", { names: listed }), get("groups")].map((each) => each.catch(() => null)),
    );
    activity = new Map(found?.topics.map((each) => [each.name, each]));
    usage = used;
    if (!signal.aborted) render({});
  });
  poll(signal, 2000, () =>
    guard(async () => {
      const { topics: found, time_ms: timeMs } = await get("topics");
      topics = found;
      samples = samples.filter((each) => each.timeMs >= timeMs - RATE_WINDOW_MS || each === samples.at(-1));
      samples.push({ timeMs, ends: new Map(topics.map((topic) => [topic.name, topic.end_offsets])) });
      if (!signal.aborted) render({});
    }),
  );

  function rateOf({ name }) {
    const [first, last] = [samples[0], samples.at(-1)];
    const [before, now] = [first.ends.get(name), last.ends.get(name)];
    const isKnown = before != null && now != null && now >= before && last.timeMs > first.timeMs;
    return isKnown ? Math.round((10_000 * (now - before)) / (last.timeMs - first.timeMs)) / 10 : null;
  }

  function groupsOf({ name }) {
    if (!usage) return h("span.muted", "–");
    const { groups, total } = Object.hasOwn(usage.by_topic, name) ? usage.by_topic[name] : { groups: [], total: 0 };
    const isWhole = groupWarnings(usage).length === 0;
    if (total === 0) return h("span.muted", isWhole ? "none" : "unknown");
    const others = total - groups.length;
    return [
      groups.map((group, index) => [index > 0 && ", ", link("groups", group)]),
      isWhole ? others > 0 && ` and ${others} more` : others > 0 ? ` and at least ${others} more` : " and maybe more",
    ];
  }

  function render(changes) {
    Object.assign(query, changes);
    keepInAddress(changes);
    const matches = topics.filter(
      (topic) => (query.internal || !topic.internal) && topic.name.toLowerCase().includes(query.filter.toLowerCase()),
    );
    const row = (topic) => [
      topic.name,
      [link("topics", topic.name), topic.name === SCHEMAS_TOPIC && [" ", pill("schema registry")]],
      format.number(topic.partitions),
      topic.replicas,
      recordCount(activity.get(topic.name)),
      lastWrite(activity.get(topic.name)),
      format.number(rateOf(topic)),
      retention(activity.get(topic.name)),
      groupsOf(topic),
      [
        format.bytes(topic.size_bytes),
        topic.is_tiered && h("div.muted", `${format.bytes(topic.remote_bytes)} in the object store`),
      ],
      topicState(topic),
    ];
    query.page = Math.min(query.page, Math.floor(Math.max(0, matches.length - 1) / PAGE_SIZE));
    const shown = order.sorted(matches).slice(query.page * PAGE_SIZE, (query.page + 1) * PAGE_SIZE);
    const rows = shown.map(row);
    const names = String(shown.map((topic) => topic.name).sort());
    if (names !== listed) {
      listed = names;
      refreshDetails();
    }
    const tools = [
      search("Filter by name", (filter) => render({ filter, page: 0 })),
      checkbox("Internal", {
        checked: query.internal,
        onchange: (event) => render({ internal: event.target.checked, page: 0 }),
      }),
    ];
    show(
      heading("Topics", changeButton("Create topic", createTopic, "primary")),
      card(
        "All topics",
        tools,
        rows.length ? table(COLUMNS, rows, order) : empty("No topics", query.filter ? "Change the filter." : NO_TOPICS),
        pager({ page: query.page, page_size: PAGE_SIZE, total: matches.length }, (page) => render({ page })),
        rows.length > 0 && h("p.legend.secondary", COUNT_LEGEND),
      ),
    );
  }
}

async function createTopic() {
  const { nodes } = await get("overview").catch(() => ({ nodes: [] }));
  const number = (name, value) => h("input", { name, value, type: "number", min: 1, required: true });
  const fields = [
    field("Name", h("input", { name: "name", required: true, autocomplete: "off" })),
    h(
      "div.fields",
      field("Partitions", number("partitions", 3)),
      field("Replicas", number("replicas", Math.min(3, nodes.filter((node) => node.broker).length) || 1)),
    ),
    field(
      "Configuration, one key=value per line",
      h("textarea", { name: "configs", rows: 3, placeholder: "retention.ms=7d" }),
    ),
  ];
  dialog("Create a topic", "Create", fields, async (values) => {
    await post("topic/create", { ...values, configs: Object.fromEntries(pairs(values.configs)) });
    location.hash = `#/topics/${encodeURIComponent(values.name)}`;
  });
}

export function topicPage(page, name, tab = "records") {
  const tabLink = (each) =>
    h(
      "a",
      { href: `#/topics/${encodeURIComponent(name)}/${each}`, "aria-current": each === tab && "page" },
      each.replace("-", " "),
    );
  noteOpened(name);
  const summary = topicSummary(page.signal, name);
  const frame = () => [
    heading([h("a", { href: "#/topics" }, "Topics"), h("span.muted", " / "), name], topicChanges(name)),
    summary,
    h("nav.tabs", { "aria-label": "Topic" }, Object.keys(TABS).map(tabLink)),
  ];
  const show = (...content) => page.show(frame(), content);
  show();
  (Object.hasOwn(TABS, tab) ? TABS[tab] : recordsTab)({ ...page, show }, name);
}

function topicChanges(name) {
  const grow = (topic_id) => {
    const fields = [
      h("p", "Records with a key may go to another partition than before. Partitions cannot be removed."),
      field("Partitions in all", h("input", { name: "partitions", type: "number", min: 2, required: true })),
    ];
    dialog(`Add partitions to ${name}`, "Add", fields, async ({ partitions }) => {
      await post("topic/grow", { name, topic_id, partitions });
      toast(`The topic ${name} has ${format.count(Number(partitions), "partition")}`);
    });
  };
  const risk =
    name === SCHEMAS_TOPIC
      ? " The registry loses all schemas, and the records that use them can no longer be decoded."
      : "";
  const clear = (topic_id) =>
    confirmByName("Empty", name, `All records are deleted. The topic and its configuration stay.`, async () => {
      await post("topic/empty", { name, topic_id });
      toast(`Emptied ${name}`);
      dispatchEvent(new HashChangeEvent("hashchange"));
    });
  const remove = (topic_id) =>
    confirmByName(
      "Delete",
      name,
      `The topic is deleted with all its records.${risk}`,
      async () => {
        await post("topic/delete", { name, topic_id });
        toast(`Deleted ${name}`);
        location.hash = "#/topics";
      },
      "The brokers may keep its records for up to a day, for blumfeld salvage undo. To erase them, empty the topic first.",
    );
  return h(
    "div.changes",
    menu(
      "Actions",
      changeButton("Add partitions", withShownId(name, grow)),
      changeButton("Empty topic", withShownId(name, clear), "danger"),
      changeButton("Delete topic", withShownId(name, remove), "danger"),
    ),
  );
}

function partitionsTab({ show, guard, signal }, name) {
  let page = 0;
  const order = partitionSorting(() => refresh());
  const refresh = poll(signal, 1000, () =>
    guard(async () => {
      const view = await get("topic/partitions", { name, page, sort: order.title, descending: order.descending });
      const goTo = (number) => {
        page = number;
        refresh();
      };
      show(
        card(
          "Partitions",
          [
            replicaLegend(),
            changeButton(
              "Move a partition",
              withShownId(name, (id) => movePartition(name, id)),
            ),
          ],
          view?.total
            ? [
                h(
                  "p.muted",
                  `Offsets held: ${format.sum(view.offsets, view.is_partial)}. Compaction and transactions leave some without a record.`,
                ),
                partitionTable(view.rows, order),
                pager(view, goTo),
              ]
            : empty("No partitions", "The topic does not exist, or this user may not describe it."),
        ),
        view?.tiers && tiersCard(view.tiers),
      );
    }),
  );
}

function movePartition(name, topic_id) {
  const fields = [
    h("p.muted", "The partition stays in use. A replica leaves only when the new ones have caught up."),
    field("Partition", h("input", { name: "partition", type: "number", min: 0, required: true })),
    field(
      "Brokers, the preferred leader first",
      h("input", { name: "brokers", placeholder: "2, 3, 4", required: true }),
    ),
  ];
  dialog(`Move a partition of ${name}`, "Move", fields, async (values) => {
    await post("topic/reassign", { ...values, name, topic_id });
    toast(`Started to move ${name}/${values.partition}`);
  });
}

function tiersCard({ summary, store_problems, rows }) {
  const columns = ["Partition", "#On disk from", "#Uploaded below", "~#In the object store", "#Backlog", "Problems"];
  const row = (log) => [
    log.partition,
    String(log.partition),
    format.number(log.local_start_offset),
    format.number(log.remote_end_offset),
    format.bytes(log.remote_bytes),
    format.bytes(log.due_bytes),
    log.problems ? log.problems.join("; ") || "none" : "unknown",
  ];
  return card(
    "Tiered storage",
    null,
    store_problems.length > 0 && notice("bad", ...store_problems),
    h("p.muted", summary),
    table(columns, rows.map(row)),
  );
}

function configurationTab({ show, guard, signal }, name) {
  let topic;
  let filter = fromAddress("filter");
  const originOf = (entry) => entry.overridden && "set for this topic";
  const refresh = poll(signal, 5000, () =>
    guard(async () => {
      topic = await get("topic", { name });
      render();
    }),
  );

  function render() {
    const onchange = (text) => {
      filter = text;
      render();
    };
    show(
      card(
        "Guarantee",
        `${format.count(topic.partitions, "partition")}, ${format.count(topic.replicas, "replica")}`,
        h("p", topic.guarantee),
        ...topic.mirror.map((line) => h("p", `Mirror: ${line}`)),
        topic.tiers && h("p", `Tiered storage: ${topic.tiers}`),
      ),
      settingsCard("Configuration", topic.configs, { filter, onchange, edit, originOf }),
    );
  }

  function edit(entry) {
    const fields = [
      valueFields(entry),
      entry.overridden && checkbox("Reset to the cluster's default", { name: "reset" }),
    ];
    const save = settingsSaver("topic/configure");
    const { topic_id } = topic;
    dialog(entry.name, "Save", fields, async ({ value, reset, confirmed }) => {
      const question = await save({ name, topic_id, configs: { [entry.name]: reset ? null : value } }, confirmed);
      if (question) return question;
      toast(`Saved ${entry.name}`);
      refresh();
    });
  }
}

function historyTab({ show, guard, signal }, name) {
  const event = (decision) => {
    const reason = [decision.rule, ...decision.rejected.map(([node, why]) => `not ${node}: ${why}`)]
      .filter(Boolean)
      .join("; ");
    return {
      time_ms: decision.timestamp_ms,
      source: "decision",
      title: decision.text,
      changes: [{ text: decision.cause, reason }],
    };
  };
  poll(signal, 3000, () =>
    guard(async () => {
      const { decisions, error } = await get("topic/history", { name });
      const content = decisions.length
        ? timeline(decisions.map(event))
        : empty("No decisions", "The controller's history has nothing recent about this topic.");
      show(
        card(
          "Decisions of the controller",
          h("code.muted", `blumfeld explain ${name}`),
          error ? notice("warn", error) : content,
          glossary(),
        ),
      );
    }),
  );
}
