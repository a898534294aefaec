// The filters of a topic's tabs and of the search page. The address holds them, so a search can be shared.

import { h } from "./dom.js";
import * as format from "./format.js";
import { checkbox, field, select, valuesOf } from "./widgets.js";

const DECODINGS = Object.entries({ "": "automatic", text: "text", long: "long", hex: "hex", schema: "schema" });
const FILTERS = ["exact_key", "key", "header", "text", "field", "where"];
const INPUTS = {
  topics: ["Topics", { placeholder: "orders, payments", required: true }],
  from: [
    "From",
    {
      list: "positions",
      title: `newest, beginning, an offset, 10m, or 2026-03-01 12:00 (${format.ZONE})`,
    },
  ],
  until: ["Until", { placeholder: "end", title: `an offset, 10m, or 2026-03-01 12:00 (${format.ZONE})` }],
  partition: ["Partition", { placeholder: "all" }],
  exact_key: ["Exact key"],
  key: ["Key contains"],
  header: ["Header", { placeholder: "name=value" }],
  text: ["Text contains", { placeholder: "key or value, not headers" }],
  field: ["JSON field", { placeholder: "user.city=Bonn" }],
  where: ["Where", { placeholder: "@.value.status != 'paid' && @.value.cents > 5000", class: "condition" }],
  error: ["Error contains", { placeholder: "HTTP 503" }],
  group: ["Failed group"],
  columns: ["Columns", { placeholder: "id, user.city" }],
};
const SELECTS = { key_as: "Keys as", value_as: "Values as" };
const FLAGS = { ignore_case: "Ignore case", uncommitted: "Uncommitted too" };
/** These fields are always shown. The others are folded away until one of them has a value. */
const COMMON = ["topics", "from", "until", "exact_key", "text", "error", "group"];
/** The fields that only the search page or the dead letters have. */
const SPECIAL = ["topics", "error", "group"];

export const ALL_FIELDS = Object.keys({ ...INPUTS, ...SELECTS, ...FLAGS }).filter((name) => !SPECIAL.includes(name));

export const isFiltered = (values) => FILTERS.some((name) => values[name]);

/** Return the values with their times in UTC, so that they mean the same to the server and to everybody else. */
export const inUtc = (values) =>
  Object.fromEntries(
    Object.entries(values).map(([name, value]) => [
      name,
      ["from", "until"].includes(name) ? format.withZone(String(value)) : value,
    ]),
  );

/** Without a `topic`, return the address of the search page. */
export function tabAddress(topic, tab, values) {
  const query = new URLSearchParams(inUtc(values));
  const path = topic ? `topics/${encodeURIComponent(topic)}/${tab}` : "search";
  return `#/${path}${query.size ? `?${query}` : ""}`;
}

export const columnsOf = ({ columns = "" }) =>
  columns
    .split(",")
    .map((each) => each.trim())
    .filter(Boolean);

export const decodingsOf = ({ key_as = "", value_as = "" }) => ({ key_as, value_as });

const typedValues = (form) => Object.fromEntries(Object.entries(valuesOf(form)).filter(([, value]) => value));

/** Return `searched` if the form still shows those values. Otherwise search for the form's values, and return them. */
export function visibleValues(searched) {
  const form = document.querySelector("form[data-key=form]");
  const typed = typedValues(form);
  const isSame = ({ name }) => !name || String(typed[name] ?? "") === String(searched[name] ?? "");
  if ([...form.elements].every(isSame)) return searched;
  form.requestSubmit();
  return typed;
}

/** A form with the fields `names`. With `isSecondary`, a phone hides it. */
export function searchForm({ topic, tab, names, values, onsearch, isSecondary }) {
  const onsubmit = (event) => {
    event.preventDefault();
    const typed = typedValues(event.target);
    history.pushState(null, "", tabAddress(topic, tab, typed));
    onsearch(typed);
  };
  const shown = (labels) => Object.entries(labels).filter(([name]) => names.includes(name));
  const onchange = (event) => event.target.form.requestSubmit();
  const positions = [...(topic ? ["newest"] : []), "beginning", "10m", "1h", `${format.day(new Date())} 00:00`];
  const input = (name, attributes) => {
    const placeholder = name === "from" ? positions[0] : null;
    return h("input", {
      name,
      value: values[name],
      placeholder,
      autocomplete: "off",
      spellcheck: "false",
      ...attributes,
    });
  };
  const inputs = (isCommon) =>
    shown(INPUTS)
      .filter(([name]) => COMMON.includes(name) === isCommon)
      .map(([name, [label, attributes]]) => field(label, input(name, attributes)));
  return h(
    "form.fields",
    { onsubmit, "data-key": "form", class: isSecondary && "secondary" },
    inputs(true),
    h(
      "datalist",
      { id: "positions" },
      positions.map((value) => h("option", { value })),
    ),
    h("button.primary", "Search"),
    h(
      "details.more-filters",
      { open: names.some((name) => values[name] && !COMMON.includes(name)) },
      h("summary", "More filters"),
      h(
        "div.fields",
        inputs(false),
        shown(SELECTS).map(([name, label]) => field(label, select(name, DECODINGS, values[name], { onchange }))),
        h(
          "div.tools",
          shown(FLAGS).map(([name, label]) => checkbox(label, { name, checked: String(values[name]) === "true" })),
        ),
      ),
    ),
  );
}
