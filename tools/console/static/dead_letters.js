// A topic's dead letters, grouped by origin, error and failed group, and the ways to send them back.

import { get } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { runScan, scanRunner } from "./scan.js";
import { inUtc, searchForm, tabAddress, visibleValues } from "./search_form.js";
import { card, checkbox, dialog, empty, field, link, notice, select, table, toast } from "./widgets.js";

const FIELDS = ["until", "error", "group", "key", "text", "where", "ignore_case"];
const CONSEQUENCE = "Each record gets the current time and loses the headers of its error.";
const AUDIENCES = [
  ["", "Choose"],
  ["failed-group", "The group that failed"],
  ["all-groups", "All groups"],
];

/** The fields of a dialog that ask which groups should handle the records, because of the server's `question`. */
export function audienceFields({ question, allows_failed_group: allowsFailedGroup }) {
  const audiences = AUDIENCES.filter(([value]) => allowsFailedGroup || value !== "failed-group");
  return h(
    "div.stack",
    notice("warn", question),
    field("Send for", select("audience", audiences, "", { required: true })),
    h("p.muted", "Only Consumer.run passes over the records of another group. Other clients handle them again."),
  );
}

/** Without this choice, a record keeps waiting if its key has a newer value in a compacted topic. */
export const supersededField = (number) =>
  checkbox(`Replace the newer values of ${format.count(number, "record")} in the compacted topic`, {
    name: "replaces_newer",
  });

const offered = (group) => group.waiting - group.gone;

const canBeSent = (group) => offered(group) > 0 && !group.obstacle && group.error != null;

const sumOf = (groups, pick) => groups.reduce((total, group) => total + pick(group), 0);

export function deadLettersTab({ show, signal, query }, topic) {
  const scans = scanRunner(signal, render);
  let values;
  let plan;
  let chosen;
  let problems = [];
  preview(query);

  async function preview(typed) {
    values = typed;
    plan = null;
    chosen = new Set();
    const found = await scans.run("Reading", "replay/preview", { ...inUtc(typed), topic });
    if (!found) return;
    plan = found;
    render();
  }

  function confirm() {
    const searched = values;
    if (visibleValues(searched) !== searched) return toast("The filters have changed, so choose the errors again");
    const { ages, ends, topic_id, notes } = plan;
    const groups = [...chosen];
    const body = { ...inUtc(values), ...ages, topic, ends, topic_id, kinds: groups.map((group) => group.kind) };
    const totals = new Map();
    for (const each of groups) totals.set(each.destination, (totals.get(each.destination) ?? 0) + offered(each));
    const question = [...new Set(groups.map((group) => group.question))].filter(Boolean).join("; ");
    const allows_failed_group = groups.some((group) => group.allows_failed_group);
    const superseded = sumOf(groups, (group) => group.superseded);
    const rows = [...totals].map(([name, number]) => [name, name, format.number(number)]);
    const fields = [
      table(["To", "#Dead letters"], rows),
      h("p.muted", CONSEQUENCE),
      new Set(groups.map((group) => group.group)).size > 1 &&
        h("p.muted", "For all groups, a record that has failed in several groups is sent only once."),
      notes.length > 0 && notice("warn", ...notes),
      question && audienceFields({ question, allows_failed_group }),
      superseded > 0 && supersededField(superseded),
    ];
    dialog("Send the dead letters back", "Send", fields, (answers) => {
      send({ ...body, ...answers });
    });
  }

  async function send(body) {
    plan = null;
    const result = await scans.run("Sending", "replay/send", body);
    if (!result) return;
    toast(`Sent ${format.count(result.sent, "record")} back`);
    problems = result.problems;
    preview(values);
  }

  function row(group) {
    const onchange = (event) => {
      chosen[event.target.checked ? "add" : "delete"](group);
      render();
    };
    const error = group.error ?? "other errors; add a filter to tell them apart";
    const [partition, from] = group.first ?? [];
    return [
      JSON.stringify(group.kind),
      [
        h(
          "label.check",
          canBeSent(group) &&
            h("input.changes", { type: "checkbox", checked: chosen.has(group), "data-controlled": true, onchange }),
          error ? h("code", error) : h("i.muted", group.destination ? "no error is named" : "not dead letters"),
        ),
        group.destination && group.obstacle && h("div.muted", format.sentence(group.obstacle.replace(" -> ", ": "))),
        group.gone > 0 &&
          h("div.muted", `${format.number(group.gone)} cannot be sent: there is no copy, and the original is deleted.`),
      ],
      group.obstacle ? group.destination || "–" : link("topics", group.destination),
      group.group || "–",
      format.number(group.waiting),
      format.number(group.sent),
      group.first && h("a", { href: tabAddress(topic, "records", { partition, from }) }, `${partition} @ ${from}`),
    ];
  }

  function selectAll() {
    const groups = plan.groups.filter(canBeSent);
    const onchange = (event) => {
      chosen = new Set(event.target.checked ? groups : []);
      render();
    };
    const attributes = { checked: chosen.size === groups.length, "data-controlled": true, onchange };
    return groups.length > 0 && h("div.changes", checkbox("Select all", attributes));
  }

  function render() {
    if (signal.aborted) return;
    const waiting = sumOf([...chosen], offered);

    show(
      card(
        "Dead letters",
        plan && [
          selectAll(),
          h(
            "button.changes.primary",
            { onclick: confirm, disabled: !waiting },
            waiting ? `Send ${format.count(waiting, "record")} back` : "Send back",
          ),
        ],
        searchForm({ topic, tab: "dead-letters", names: FIELDS, values, onsearch: preview }),
        scans.view(),
        problems.length > 0 && notice("warn", ...problems),
        plan &&
          (plan.groups.some((group) => group.destination)
            ? h(
                "div.errors",
                table(
                  ["Error", "Origin", "~Failed group", "#Waiting", "#Sent", "~#First waiting"],
                  plan.groups.map(row),
                ),
              )
            : FIELDS.some((name) => values[name])
              ? empty("No dead letter matches", "Change the filters.")
              : empty("No dead letters", "No record has the headers of a share group, Spring, Connect or Streams.")),
      ),
    );
  }
}

/** Offer to change the value of one dead letter, and send it back. */
export async function repair(topic, { partition, offset, topic_id, origin }) {
  const place = { topic, topic_id, partition, offset };
  const { text, problem } = await get("replay/value", place).catch((error) => ({ problem: error.message }));
  const editor = h("textarea.wide", { name: "value", rows: 10, spellcheck: "false" }, text);
  // A text area changes line breaks, so an untouched value is sent as it is stored.
  const shown = editor.value;
  const fields = [
    h("p", "To ", h("strong", origin)),
    problem ? h("p.muted", `The value cannot be changed here: ${problem.split(" -> ")[0]}.`) : field("Value", editor),
    !problem && checkbox("Send without encoding", { name: "unencoded" }),
    h("p.muted", CONSEQUENCE),
  ];
  dialog(`Send ${topic}/${partition} @ ${offset} back`, "Send", fields, async (answers) => {
    const result = await runScan("replay/send-one", { ...place, ...answers, is_changed: editor.value !== shown });
    if (result.question || result.superseded > 0)
      return h(
        "div.stack",
        result.question && audienceFields(result),
        result.superseded > 0 && supersededField(result.superseded),
        answers.audience && h("input", { type: "hidden", name: "audience", value: answers.audience }),
      );
    const [group] = result.groups;
    if (!group) throw new Error("The record is not committed, or no longer exists");
    if (!result.sent) throw new Error(group.obstacle || result.problems[0] || "This dead letter was sent back before");
    toast(`Sent back to ${origin}`);
  });
}
