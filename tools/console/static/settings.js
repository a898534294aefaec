// The settings of a topic or a broker: their list, and the field for a new value.

import { post } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { card, checkbox, empty, field, notice, search, table } from "./widgets.js";

const UNIT_HINTS = {
  ms: ", in milliseconds or with a unit: 30s, 10m, 12h, 7d",
  bytes: ", in bytes or with a unit: 500MB, 10GiB",
};

const MEANING_LENGTH_MAX = 300;

/** Of a long description, only the first sentence is shown at first. */
function meaning(text) {
  const end = text.length > MEANING_LENGTH_MAX ? text.indexOf(". ") + 1 : 0;
  return end ? h("details.muted", h("summary", text.slice(0, end)), text.slice(end)) : h("span.muted", text);
}

/** `originOf` says where an entry was set, or nothing for a default. Entries that were set come first. */
export function settingsCard(title, entries, { filter, onchange, edit, originOf }) {
  const shown = entries
    .filter((entry) => `${entry.name} ${entry.doc ?? ""}`.toLowerCase().includes(filter.toLowerCase()))
    .toSorted((a, b) => Boolean(originOf(b)) - Boolean(originOf(a)));
  const row = (entry) => [
    entry.name,
    [h("code", entry.name), " ", originOf(entry) && h("span.pill.accent", originOf(entry))],
    entry.is_sensitive
      ? h("span.muted", "hidden")
      : [h("code.setting", entry.value ?? "–"), " ", h("span.muted", format.inLargerUnit(entry.name, entry.value))],
    meaning(entry.doc ?? ""),
    entry.is_read_only
      ? h("span.muted", "needs a restart")
      : h("button.changes", { "aria-label": `Edit ${entry.name}`, onclick: () => edit(entry) }, "Edit"),
  ];
  return card(
    title,
    search("Search the settings", onchange),
    shown.length
      ? table(["Key", "Value", "~Meaning", "#Change"], shown.map(row))
      : empty("No configuration", entries.length ? "Change the search." : "This user may not read it."),
  );
}

/** Return a function that saves a change. If that would remove records, it returns a question to show first. */
export function settingsSaver(path) {
  let warnedOf;
  return async (change, isConfirmed) => {
    if (!isConfirmed || warnedOf !== JSON.stringify(change)) {
      const { warning } = await post(path, { ...change, dry_run: true });
      warnedOf = JSON.stringify(change);
      if (warning) return h("div", notice("bad", warning), checkbox("Remove these records", { name: "confirmed" }));
    }
    await post(path, change);
  };
}

export const valueFields = (entry) => [
  entry.doc && h("p.muted", entry.doc),
  field(
    `Value${UNIT_HINTS[entry.name.split(".").at(-1)] ?? ""}`,
    h("input", { name: "value", value: entry.value ?? "", type: entry.is_sensitive && "password" }),
  ),
];
