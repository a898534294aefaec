// The cluster's health in words: the verdict, the list of problems, and the outage banner.

import { h } from "./dom.js";
import * as format from "./format.js";
import { notice, pill, toneOf } from "./widgets.js";

const PROBLEMS_SHOWN = 4;

/** Return the cluster's verdict in a few words. */
export function verdictPill(status) {
  if (status.verdict !== "unhealthy" || !status.stops_writes) return pill(status.verdict);
  const some = `no writes to ${format.count(status.unwritable_partitions, "partition")}`;
  return pill("writes stopped", status.accepts_some_writes ? some : "writes stopped");
}

const listOf = (texts) =>
  h(
    "ul.problems",
    texts.map((text) => h("li", format.sentence(text))),
  );

/** Show the first problems, which are the most severe, and fold the others and `details` away. */
function problemList(problems, details = []) {
  const folded = [...problems.slice(PROBLEMS_SHOWN), ...details];
  return [
    listOf(problems.slice(0, PROBLEMS_SHOWN)),
    folded.length > 0 && h("details", h("summary", `${folded.length} more`), listOf(folded)),
  ];
}

/** Return a banner if the cluster is unreachable, has no active controller, or refuses writes. */
export function outageNotice(status) {
  const { verdict, problems, advice } = status;
  if (verdict === "unreachable") return notice("bad", ...problems, "nothing on this page is current");
  if (verdict !== "unhealthy" || !advice) return null;
  const [step, ...hints] = advice.split("; ");
  return h(
    "div.notice.bad",
    { role: "alert", "data-key": "outage" },
    h("p.cure", `Next step: ${step}`),
    problemList(problems, hints),
  );
}

export function healthSummary(status) {
  const { verdict, problems, warnings, unchecked } = status;
  const remarks = [...problems, ...warnings, ...unchecked.map((each) => `not checked: ${each}`)];
  const usual = verdict === "connecting" ? "Connecting…" : "All nodes respond, and every replica is in sync.";
  const title = remarks.length ? `The cluster is ${verdict}.` : usual;
  return (
    outageNotice(status) ||
    h(
      "div.health",
      { role: "status", "data-key": "health" },
      h("p.summary", { class: toneOf(verdict) }, title),
      remarks.length > 0 && problemList(remarks),
    )
  );
}
