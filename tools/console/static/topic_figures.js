// A topic's figures, as cells of the list of topics and as the summary on its own page.

import { get, paced, poll } from "./api.js";
import { h, update } from "./dom.js";
import * as format from "./format.js";
import { groupWarnings } from "./groups.js";
import { link, pill, stat } from "./widgets.js";

/** Why a topic has no count -> the cell and its explanation. */
const UNCOUNTED = {
  "no leader": ["unknown", "A partition has no leader."],
  "no offsets": ["unknown", "A leader did not report its offsets."],
  "too many partitions": ["not counted", "The listed topics have too many partitions. See the topic's page."],
};

export function recordCount({ records_max: recordsMax, uncounted } = {}) {
  if (!uncounted) return format.number(recordsMax);
  const [text, title] = UNCOUNTED[uncounted];
  return h("span.muted", { title }, text);
}

export function lastWrite({ newest_ms: newestMs } = {}) {
  if (newestMs == null || newestMs < 0) return h("span.muted", newestMs == null ? "–" : "no records");
  const ageMs = Date.now() - newestMs;
  const text = ageMs < -60_000 ? `in ${format.age(-ageMs)}` : `${format.age(Math.max(0, ageMs))} ago`;
  return h("time", { title: format.moment(newestMs) }, text);
}

export function retention({ retention: configs = {} } = {}) {
  const policy = configs["cleanup.policy"];
  if (policy == null) return "–";
  const limits = ["retention.ms", "retention.bytes"]
    .filter((key) => policy.includes("delete") && Number(configs[key]) >= 0)
    .map((key) => format.inLargerUnit(key, configs[key]) || `${configs[key]} ${key.split(".")[1]}`);
  return [policy.includes("compact") && "compacted", ...limits].filter(Boolean).join(", ") || "unlimited";
}

export const topicState = (topic) =>
  topic.has_tiering_problem
    ? [topic.state !== "ok" && [pill(topic.state), " "], h("span.pill.bad", "tiering problem")]
    : pill(topic.state);

/** Return the largest lag of the topic's groups, and a note that names that group. */
function largestLag(list) {
  if (!list) return ["–"];
  const isWhole = groupWarnings(list).length === 0;
  const [first] = list.groups;
  if (!first) return isWhole ? ["–", "not read by any group"] : ["unknown", "some groups could not be read"];
  const others = list.total > 1 && `, the largest of ${format.count(list.total, "group")}`;
  const least = Math.max(...list.groups.map((each) => each.lag ?? 0));
  const lag = format.lag(least, isWhole ? list.lag_max : null, list.partial > 0 || !isWhole);
  return [lag, [link("groups", first.group_id), others]];
}

/** Return an element that keeps itself up to date. The tab below it reports the cluster's errors. */
export function topicSummary(signal, name) {
  const element = h("section.card", { "data-key": "summary", "data-keep": true, "aria-label": "Summary" });
  const found = {};
  const follow = (key, path, parameters, pick) =>
    poll(signal, 3000, () =>
      paced(async () => {
        found[key] = await get(path, parameters).then(pick, () => undefined);
        render();
      }),
    );

  function render() {
    const { topic, activity, groups } = found;
    const remote = topic?.is_tiered && `, and ${format.bytes(topic.remote_bytes)} in the object store`;
    const separator = topic?.state === "ok" ? " " : ", worst state: ";
    const [lag, lagNote] = largestLag(groups);
    update(
      element,
      h(
        "dl.stats.compact",
        stat("Size", format.bytes(topic?.size_bytes), null, ["of one replica", remote]),
        stat("Records, at most", recordCount(activity)),
        stat("Retention", retention(activity)),
        stat(
          "Replication",
          topic ? format.count(topic.replicas, "replica") : "–",
          null,
          topic && [format.count(topic.partitions, "partition"), separator, topicState(topic)],
        ),
        stat("Consumer lag", lag, null, lagNote),
      ),
    );
  }

  render();
  follow("topic", "topics", { name }, ({ topics }) => topics[0]);
  follow("activity", "topics/activity", { names: name, untimed: true }, ({ topics }) => topics[0]);
  follow("groups", "groups", { topic: name, sort: "Lag", descending: true }, (list) => list);
  return element;
}
