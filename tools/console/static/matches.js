// What can be done with all matches of a search, and not only the listed ones: count, export and copy them.

import { audienceFields, supersededField } from "./dead_letters.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { save } from "./record.js";
import { scanRunner } from "./scan.js";
import { inUtc } from "./search_form.js";
import { changeButton, checkbox, dialog, field, notice, table, toast } from "./widgets.js";

/** `valuesNow` returns the values that the form shows. Without a `topic`, those name the topics. */
export function matchActions(topic, signal, valuesNow, render) {
  const scans = scanRunner(signal, render);
  /** The result of the latest action, as a function that renders it. */
  let outcome = null;
  let path = "";
  const request = () => ({ ...inUtc(valuesNow()), topic });

  function run(...parameters) {
    outcome = null;
    return scans.run(...parameters);
  }

  function conclude(view) {
    outcome = view;
    render();
  }

  async function exportAll(extension) {
    // A browser can keep blobs on its disk, but not strings.
    // Excel needs a byte-order mark to read UTF-8.
    const parts = extension === "csv" ? ["\ufeff"] : [];
    const keep = ({ text }) => parts.push(new Blob([text]));
    const result = await run("Exporting", "records/export-all", { ...request(), format: extension }, keep);
    if (!result) return;
    save(`${topic ?? "matches"}.${extension}`, new Blob(parts));
    toast(`Exported ${format.count(result.matches, "record")}${result.notes.length > 0 ? "; see the warning" : ""}`);
  }

  async function count() {
    const counted = path;
    const result = await run("Counting", "records/count", { ...request(), path });
    if (!result) return;
    const row = ([value, number], index) => [
      index,
      value == null ? h("i.muted", "missing") : h("code", value),
      format.number(number),
      `${((100 * number) / result.matches).toFixed(1)} %`,
    ];
    const shown = result.values > result.rows.length ? `; the ${result.rows.length} most frequent are shown` : "";
    conclude(() => [
      h("p", `${format.count(result.values, "value")} in ${format.count(result.matches, "record")}${shown}`),
      result.rows.length > 0 && h("div.counts", table([` ${counted}`, "#Records", "#Share"], result.rows.map(row))),
    ]);
  }

  async function previewCopy(destination) {
    const { to } = destination;
    const body = { ...request(), ...destination };
    const plan = await run("Reading", "replay/preview", body);
    if (!plan) return;
    const sum = (name) => plan.groups.reduce((total, group) => total + group[name], 0);
    const obstacle = plan.groups.find((group) => group.obstacle)?.obstacle;
    async function copy(answers) {
      if (JSON.stringify({ ...request(), ...destination }) !== JSON.stringify(body)) return previewCopy(destination);
      const { ages, ends, topic_id } = plan;
      const result = await run("Copying", "replay/send", { ...body, ...ages, ends, topic_id, ...answers });
      if (result?.question) ask(result);
      else if (result) toast(`Copied ${format.count(result.sent, "record")} to ${to}`);
    }
    function ask(found) {
      const fields = [
        found.question && audienceFields(found),
        found.superseded > 0 && supersededField(found.superseded),
      ];
      dialog(found.question ? "Send the dead letters back" : `Copy to ${to}`, "Send", fields, (answers) => {
        copy(answers);
      });
    }
    const before = sum("sent") ? ` ${format.number(sum("sent"))} were copied before, and are left out.` : "";
    conclude(() =>
      obstacle
        ? notice("bad", obstacle)
        : h(
            "div.tools",
            `${format.count(sum("waiting") - sum("gone"), "record")} would be copied to ${to}, where every group reads them.${before}`,
            sum("waiting") > sum("gone") &&
              changeButton("Copy now", () => (plan.superseded > 0 ? ask(plan) : copy()), "primary"),
          ),
    );
  }

  function askForPath() {
    const input = h("input", { name: "path", value: path, required: true, autocomplete: "off" });
    dialog("Count the matches", "Count", field("By a field such as status, or by @.key", input), (values) => {
      path = values.path.trim();
      count();
    });
  }

  function askForTopic() {
    const fields = [
      h("p.muted", "The committed matches keep their bytes and get the current time. None is copied twice."),
      field("Topic", h("input", { name: "to", required: true, autocomplete: "off" })),
      checkbox("Send without encoding", { name: "unencoded" }),
    ];
    dialog("Copy the matches", "Preview", fields, ({ to, unencoded }) => {
      previewCopy({ to: to.trim(), unencoded });
    });
  }

  const exportButtons = () => [
    h("button", { onclick: () => exportAll("jsonl"), title: "All matches, as JSON Lines" }, "Export"),
    h("button", { onclick: () => exportAll("csv"), title: "All matches, with the Columns" }, "Export CSV"),
  ];

  return {
    exportButtons,
    buttons: () => [
      h("button", { onclick: askForPath }, "Count by"),
      exportButtons(),
      topic && changeButton("Copy to", askForTopic),
    ],
    view: () => scans.view() && h("div.stack.outcome", { "data-key": "outcome" }, scans.view(), outcome?.()),
    clear() {
      scans.clear();
      outcome = null;
    },
  };
}
