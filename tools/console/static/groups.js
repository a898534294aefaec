// The pages of groups and open transactions.

import { fromAddress } from "./address.js";
import { get, paced, poll, post } from "./api.js";
import { h, update } from "./dom.js";
import * as format from "./format.js";
import { tabAddress } from "./search_form.js";
import {
  card,
  changeButton,
  confirmByName,
  dialog,
  empty,
  field,
  heading,
  link,
  notice,
  pager,
  pill,
  search,
  sorting,
  stat,
  table,
  timeline,
  toast,
} from "./widgets.js";

const PAGE_SIZE = 50;
const LAGGING_SHOWN = 5;
const GROUP_COLUMNS = ["Name", "State", "~Protocol", "~Topics", "#Lag"];
// The numeric columns of a group's partitions: heading -> field.
const OFFSET_COLUMNS = { "~#Committed": "current_offset", "~#End": "log_end_offset", "#Lag": "lag" };
const SHARE_COLUMNS = {
  "#Start": "start_offset",
  "#Lag": "lag",
  "#Waiting": "waiting",
  "#Delayed": "delayed",
  "#Held": "held",
  "#Given up": "given_up",
};

export function groupsPage(page) {
  groupsCard({ ...page, show: (...content) => page.show(heading("Groups"), content) });
}

/** Return the notices about what a list of groups may lack. */
export const groupWarnings = ({ warning, unread }) =>
  [warning, unread > 0 && `the offsets of ${format.count(unread, "group")} could not be read`].filter(Boolean);

const groupRow = (group) => [
  group.group_id,
  link("groups", group.group_id),
  pill(group.state),
  group.type || "classic",
  group.topics.join(", ") || "–",
  format.lag(group.lag, group.lag_max, group.is_partial),
];

/** List all groups, or those that read `topic` with their lag in that topic. */
export function groupsCard({ show, guard, signal }, topic) {
  let filter = fromAddress("filter");
  let page = 0;
  const goTo = (number) => {
    page = number;
    refresh();
  };
  const order = sorting({ Name: null, State: null, Lag: null }, () => goTo(0), { title: "Lag", descending: true });
  const onchange = (text) => {
    filter = text;
    goTo(0);
  };
  const render = (warnings, ...content) =>
    show(
      warnings.length > 0 && notice("warn", ...warnings),
      card(topic ? "Groups that read this topic" : "All groups", search("Filter by name", onchange), content),
    );
  render([], h("p.muted.loading", "Loading…"));
  const refresh = poll(signal, 3000, () =>
    paced(() =>
      guard(async () => {
        const list = await get("groups", {
          filter,
          page,
          topic: topic ?? "",
          sort: order.title,
          descending: order.descending,
        });
        const { groups } = list;
        const warnings = groupWarnings(list);
        const advice = filter
          ? "Change the filter."
          : ["Start one with ", h("code", `blumfeld consume ${topic ?? "orders"} --group billing`)];
        render(
          warnings,
          groups.length
            ? table(GROUP_COLUMNS, groups.map(groupRow), order)
            : warnings.length
              ? empty("Unknown", "Some groups could not be read.")
              : empty("No groups", advice),
          pager(list, goTo),
          topic && groups.length > 0 && h("p.legend", `The lag is that in ${topic} only.`),
        );
      }),
    ),
  );
}

/** Return a card with the groups of the largest lag, which keeps itself up to date. */
export function laggingGroupsCard(signal) {
  const element = h("div", { "data-key": "lagging", "data-keep": true });
  const render = (...content) =>
    update(element, card("Most lagging groups", h("a", { href: "#/groups" }, "All groups"), content));
  const onList = (list) => {
    const warnings = groupWarnings(list);
    // Idle groups without an offset have wide ranges, which must not displace the largest lags that are certain.
    const certain = list.groups.filter((each) => each.lag > 0).toSorted((one, other) => other.lag - one.lag);
    const shown = [...new Set([...list.groups.slice(0, LAGGING_SHOWN), ...certain.slice(0, LAGGING_SHOWN)])];
    render(
      warnings.length > 0 && notice("warn", ...warnings),
      shown.length
        ? table(GROUP_COLUMNS, shown.map(groupRow))
        : warnings.length === 0 && h("p.muted", "The cluster has no groups."),
      shown.some((each) => each.lag_max > each.lag) &&
        h("p.legend", "A range includes the partitions in which the group has not committed an offset."),
    );
  };
  const onError = (error) => render(h("p.muted", `The groups could not be read: ${error.message.split(" -> ")[0]}`));
  render(h("p.muted.loading", "Loading…"));
  poll(signal, 3000, () => paced(() => get("groups", { sort: "Lag", descending: true }).then(onList, onError)));
  return element;
}

function rebalancesCard(causes) {
  const events = causes
    .toReversed()
    .map((each) => ({ time_ms: each.timestamp, source: `generation ${each.generation}`, title: each.text }));
  const none = "Blumfeld reports rebalances since the coordinator started. Apache Kafka reports none.";
  return card("Why it rebalanced", null, events.length ? timeline(events) : empty("No causes known", none));
}

/** The settings that decide when a share group gives a record up, and where the record goes then. */
function deliveryCard({ config, lacks_dead_letter_topic: isMissing }) {
  if (!config) return card("Delivery", null, empty("Settings unknown", "They need DESCRIBE_CONFIGS on the group."));
  const deadLetters = config["errors.deadletterqueue.topic.name"];
  const settings = {
    "Lock duration": format.duration(Number(config["share.record.lock.duration.ms"])),
    "Delivery limit": config["share.delivery.count.limit"] ?? "–",
    "Dead-letter topic": !deadLetters
      ? "none: given-up records are dropped"
      : isMissing
        ? `${deadLetters} (does not exist yet)`
        : [
            link("topics", deadLetters),
            " · ",
            h("a", { href: tabAddress(deadLetters, "dead-letters", {}) }, "by error"),
          ],
    "Start in a new partition": config["share.auto.offset.reset"],
  };
  const rows = Object.entries(settings).map(([label, value]) => [label, label, value]);
  return card("Delivery", null, table(["Setting", "Value"], rows));
}

export function groupPage({ show, guard, signal }, name) {
  let page = 0;
  const columns = Object.entries({ ...OFFSET_COLUMNS, ...SHARE_COLUMNS });
  const order = sorting(
    {
      Partition: (each) => `${each.topic}/${each.partition}`,
      ...Object.fromEntries(columns.map(([title, key]) => [title.replace(/^[~#]+/, ""), (each) => each[key]])),
    },
    () => refresh(),
  );
  /** `topic/partition` -> the age of its oldest unread record. That takes a fetch, so it is asked for less often. */
  let ages = {};
  let latest;
  const refreshAges = poll(signal, 5000, async () => {
    if (!latest?.total_lag || latest.type === "share") return;
    ({ ages } = await get("group/time-lag", { name }).catch(() => ({ ages: {} })));
    if (!signal.aborted) render(latest);
  });
  const refresh = poll(signal, 2000, () =>
    guard(async () => {
      const isFirst = !latest;
      latest = await get("group", { name });
      render(latest);
      if (isFirst) refreshAges();
    }),
  );

  function behind({ topic, partition, lag }) {
    const ageMs = ages[`${topic}/${partition}`];
    return lag > 0 && ageMs != null ? format.age(ageMs) : "–";
  }

  /** The offset where the group stands links to its record. */
  function numberCell(each, key) {
    const text = format.number(each[key]);
    if (!["current_offset", "start_offset"].includes(key) || !(each[key] >= 0 && each.lag > 0)) return text;
    return h("a", { href: tabAddress(each.topic, "records", { partition: each.partition, from: each[key] }) }, text);
  }

  function render(group) {
    const assignment = (member) =>
      Object.entries(member.partitions)
        .map(([topic, numbers]) => `${topic}/${numbers.join(",")}`)
        .join("  ") || "–";
    const memberRow = (member) => [
      member.member,
      member.instance ?? member.member,
      member.client,
      member.host,
      assignment(member),
    ];
    const isShare = group.type === "share";
    const numbers = isShare ? SHARE_COLUMNS : OFFSET_COLUMNS;
    const offsetRow = (each) => [
      `${each.topic}/${each.partition}`,
      [link("topics", each.topic), h("span.muted", `/${each.partition}`)],
      ...Object.values(numbers).map((key) => numberCell(each, key)),
      ...(isShare ? [] : [behind(each), each.member ?? "–"]),
    ];
    const goTo = (number) => {
      page = number;
      render(group);
    };
    const offsets = [
      table(
        ["Partition", ...Object.keys(numbers), ...(isShare ? [] : ["#Oldest unread", "~Member"])],
        order
          .sorted(group.partitions)
          .slice(page * PAGE_SIZE, (page + 1) * PAGE_SIZE)
          .map(offsetRow),
        order,
      ),
      pager({ page, page_size: PAGE_SIZE, total: group.partitions.length }, goTo),
    ];
    show(
      heading(
        [h("a", { href: "#/groups" }, "Groups"), h("span.muted", " / "), name],
        changeButton("Delete group", () => remove(group), "danger"),
        changeButton("Move offsets", () => moveOffsets(group), "primary"),
      ),
      group.dead_letter_problem && notice("bad", group.dead_letter_problem),
      h(
        "div.split",
        h(
          "div.stack",
          card(
            "Summary",
            pill(group.state),
            h(
              "dl.stats",
              group.total_waiting == null
                ? stat("Lag", format.lag(group.total_lag, group.lag_max, group.is_partial))
                : stat("Waiting", format.sum(group.total_waiting, group.is_partial)),
              isShare && stat("Delayed", format.number(group.total_delayed)),
              isShare && stat("Held", format.number(group.total_held)),
              isShare && stat("Given up", format.sum(group.total_given_up, Boolean(group.dead_letter_problem))),
              stat("Members", group.members.length),
              stat("Protocol", group.type),
              stat("Coordinator", `node ${group.coordinator}`),
            ),
            group.in_words.map((text) => h("p.muted", `${format.sentence(text)}.`)),
          ),
          card(
            "Members",
            null,
            group.members.length
              ? table(["Member", "Client", "Host", "Partitions"], group.members.map(memberRow))
              : empty("No members", "The group's offsets can be moved now."),
          ),
          card(
            "Offsets",
            null,
            group.partitions.length ? offsets : empty("No offsets", "The group has committed nothing yet."),
          ),
        ),
        h("aside", isShare ? deliveryCard(group) : rebalancesCard(group.why)),
      ),
    );
  }

  function remove({ type, dead_letter_problem: problem }) {
    const consequences = [
      "The group is deleted with its offsets. It must have no members.",
      type === "share" && "Jobs that are given up, and whose dead letters are not written yet, are discarded.",
      problem && "Its dead letters cannot be written now, so repair their topic first.",
    ];
    confirmByName("Delete", name, consequences.filter(Boolean).join(" "), async () => {
      await post("group/delete", { name });
      toast(`Deleted ${name}`);
      location.hash = "#/groups";
    });
  }

  function moveOffsets(group) {
    const topics = [...new Set(group.partitions.map((each) => each.topic))];
    const fields = [
      field("Topic", h("input", { name: "topic", value: topics[0] ?? "", list: "group-topics", required: true })),
      h(
        "datalist",
        { id: "group-topics" },
        topics.map((value) => h("option", { value })),
      ),
      field("Partition", h("input", { name: "partition", type: "number", min: 0, placeholder: "all" })),
      field(
        `To: beginning, end, an offset, -100 (the last 100), 10m (ago), or 2026-03-01 12:00 (${format.ZONE})`,
        h("input", { name: "to", value: "beginning", required: true }),
      ),
    ];
    dialog(`Move the offsets of ${name}`, "Preview", fields, (values) =>
      previewMove({ ...values, name, to: format.withZone(values.to) }),
    );
  }

  /** `outdated` says why the last preview was not applied. */
  async function previewMove(body, outdated) {
    const { moves, effect, preview, to_ms: toMs } = await post("group/seek", { ...body, dry_run: true });
    const content = [
      outdated && notice("warn", `${outdated} -> check this new preview`),
      toMs != null && h("p", `To the first record from ${format.moment(toMs)} on:`),
      h("p", `${format.sentence(effect)}.`),
      moves.some((move) => move.from == null) &&
        h("p.muted", "Where the group has no offset, it is unknown what its members have read or would read."),
      table(
        ["Partition", "#From", "#To"],
        moves.map((move) => [move.partition, move.partition, format.number(move.from), format.number(move.to)]),
      ),
    ];
    dialog(`Move the offsets of ${name} in ${body.topic}`, "Move", content, async () => {
      try {
        await post("group/seek", { ...body, ...preview });
      } catch (error) {
        if (error.code === "PREVIEW_OUTDATED") return previewMove(body, error.message.split(" -> ")[0]);
        throw error;
      }
      toast(`Moved the offsets of ${format.count(moves.length, "partition")}`);
      refresh();
    });
  }
}

export function transactionsPage({ show, guard, signal }) {
  const row = (each) => [
    each.transactional_id,
    each.transactional_id,
    pill(each.state),
    each.start_time == null ? "–" : format.duration(Math.max(0, Date.now() - each.start_time)),
    format.duration(each.timeout_ms),
    `${each.producer_id}, epoch ${each.producer_epoch}`,
    each.partitions.slice(0, 10).join("  ") + (each.partitions.length > 10 ? " …" : ""),
    each.state === "Ongoing" && changeButton("Abort", () => abort(each), "danger"),
  ];
  const columns = ["Transactional id", "State", "#Open for", "~#Timeout", "~Producer", "~Partitions", "#Change"];
  /** The warning that this user may not see all transactions, or null. Only the first request asks for it. */
  let hidden;

  function abort({ transactional_id: name, start_time }) {
    const consequence = "None of its records will be read as committed, and its producer is fenced.";
    confirmByName("Abort", name, consequence, async () => {
      const { outcome } = await post("transaction/abort", { transactional_id: name, start_time });
      toast(`The transaction ${outcome}`);
      refresh();
    });
  }

  show(heading("Transactions"), card("Open transactions", null, h("p.muted.loading", "Loading…")));
  const refresh = poll(signal, 2000, () =>
    guard(async () => {
      const list = await get("transactions", { checks_access: hidden === undefined });
      if (hidden === undefined) hidden = list.hidden;
      const { transactions, total } = list;
      const warning = list.warning ?? hidden;
      const content = transactions.length
        ? table(columns, transactions.map(row))
        : total > 0 || warning
          ? empty("Unknown", "Some transactions could not be read.")
          : empty("No transaction is open", "An open transaction holds back read_committed consumers until it ends.");
      show(
        heading("Transactions"),
        warning && notice("warn", warning),
        card(
          "Open transactions",
          null,
          content,
          total > transactions.length &&
            h(
              "p.muted",
              `${transactions.length} of ${format.number(total)} are shown. For all: blumfeld transaction list`,
            ),
          h(
            "p.legend",
            "Only ids that this user may describe are listed. To find and abort transactions that no coordinator knows, use blumfeld transaction hanging and blumfeld transaction abort.",
          ),
        ),
      );
    }),
  );
}
