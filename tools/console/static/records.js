// A topic's records: search, follow and send.

import { get, poll, post } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { exportRecords, recordHeadings, recordRow } from "./record.js";
import {
  card,
  changeButton,
  checkbox,
  dialog,
  empty,
  field,
  notice,
  pairs,
  select,
  toast,
  valuesOf,
} from "./widgets.js";

/** When newer records arrive, the page keeps this many, and drops the oldest. */
const RECORDS_MAX = 500;
const DECODINGS = Object.entries({ "": "automatic", text: "text", long: "long", hex: "hex", schema: "schema" });

export function recordsTab({ show, signal, query }, topic) {
  /**
   * One search. `rows` are its records and gaps, oldest first. `response` is the latest one that went forward, and
   * `before` is where older records end, or null.
   */
  let search;
  let following = false;
  /** On a phone, the form is behind a button. */
  let showsForm = Object.keys(query).length > 0;

  startSearch(query);
  poll(signal, 1000, async () => {
    if (following) await read(search, readNewer);
  });

  function startSearch(values, note) {
    search = { values, note, rows: [], scanned: 0, response: null, before: null, error: null, busy: false };
    read(search, readNewer);
  }

  async function read(current, step) {
    if (current.busy) return;
    current.busy = true;
    render();
    try {
      await step(current);
      current.error = null;
    } catch (error) {
      current.error = error.message;
    }
    current.busy = false;
    render();
  }

  /** Return the next page, or nothing if the search had to start again. */
  async function request(current, place) {
    const from = format.withZone(current.values.from);
    const response = await post("records/search", { ...current.values, topic, from, ...place });
    current.scanned += response.scanned;
    const decodings = { key_as: current.values.key_as ?? "", value_as: current.values.value_as ?? "" };
    for (const record of response.records) Object.assign(record, { topic_id: response.topic_id, decodings });
    if (!current.response || current.response.topic_id === response.topic_id) return response;
    if (current === search) startSearch(current.values, "the topic was deleted and created again; this is the new one");
  }

  async function readNewer(current) {
    const response = await request(current, { cursor: current.response?.cursor });
    if (!response) return;
    if (!current.response) {
      Object.assign(current, { before: response.before, olderMatches: response.omitted, fromMs: response.from_ms });
    } else {
      if (response.deleted) current.rows.push({ gap: `${format.count(response.deleted, "offset")} deleted unread` });
      if (response.omitted) current.rows.push({ gap: `${format.count(response.omitted, "record")} skipped` });
    }
    current.response = response;
    current.rows.push(...response.records);
    if (response.records.length > 0) dropOldest(current);
  }

  function dropOldest(current) {
    const dropped = current.rows.splice(0, Math.max(0, current.rows.length - RECORDS_MAX));
    for (const { partition, offset } of dropped.filter(isRecord))
      current.before = { ...current.before, [partition]: offset + 1 };
    if (dropped.length > 0) current.olderMatches = 0;
  }

  async function readOlder(current) {
    const response = await request(current, { before: current.before });
    if (!response) return;
    const gap = response.remaining ? [{ gap: `${format.count(response.remaining, "offset")} not read in time` }] : [];
    current.rows.unshift(...response.records, ...gap);
    Object.assign(current, { before: response.before, olderMatches: response.omitted });
  }

  function searchForm({ values }) {
    const onsubmit = (event) => {
      event.preventDefault();
      const typed = Object.fromEntries(Object.entries(valuesOf(event.target)).filter(([, value]) => value));
      // The address has the time in UTC, so that it means the same to everybody.
      const shared = new URLSearchParams({ ...typed, ...(typed.from && { from: format.withZone(typed.from) }) });
      history.pushState(null, "", `#/topics/${encodeURIComponent(topic)}/records${shared.size ? `?${shared}` : ""}`);
      startSearch(typed);
    };
    const input = (label, name, attributes) =>
      field(label, h("input", { name, value: values[name], autocomplete: "off", ...attributes }));
    const flag = (label, name) => checkbox(label, { name, checked: String(values[name]) === "true" });
    const onchange = (event) => event.target.form.requestSubmit();
    const decoding = (label, name) => field(label, select(name, DECODINGS, values[name], { onchange }));
    const positions = ["newest", "beginning", "10m", "1h", `${format.day(new Date())} 00:00`];
    return h(
      "form.fields",
      { onsubmit, "data-key": "form", class: !showsForm && "secondary" },
      input("From", "from", {
        placeholder: "newest",
        list: "positions",
        title: `newest, beginning, an offset, 10m, or 2026-03-01 12:00 (${format.ZONE})`,
      }),
      h(
        "datalist",
        { id: "positions" },
        positions.map((value) => h("option", { value })),
      ),
      input("Partition", "partition", { placeholder: "all" }),
      input("Key contains", "key"),
      input("Header", "header", { placeholder: "name=value" }),
      input("Text contains", "text"),
      input("JSON field", "field", { placeholder: "user.city=Bonn" }),
      input("Columns", "columns", { placeholder: "id, user.city" }),
      decoding("Keys as", "key_as"),
      decoding("Values as", "value_as"),
      h("div.tools", flag("Ignore case", "ignore_case"), flag("Uncommitted too", "uncommitted"), h("button", "Search")),
    );
  }

  function render() {
    if (signal.aborted) return;
    const { rows, response, error, busy, values } = search;
    const records = rows.filter(isRecord);
    const onExport = () => exportRecords(topic, records).catch((failure) => toast(failure.message));
    const columns = (values.columns ?? "")
      .split(",")
      .map((each) => each.trim())
      .filter(Boolean);
    const toggleForm = () => {
      showsForm = !showsForm;
      render();
    };
    const tools = [
      h("button.phone", { onclick: toggleForm, "aria-expanded": String(showsForm) }, "Filters"),
      checkbox("Follow", { onchange: (event) => (following = event.target.checked) }),
      h("button", { disabled: !records.length, onclick: onExport }, "Export"),
      changeButton("Send record", sendRecord, "primary"),
    ];
    const newestFirst = ["", "newest"].includes(values.from ?? "");
    const row = (each) => (isRecord(each) ? recordRow(topic, each, columns, render) : h("p.record-gap", each.gap));
    const more = (label, step) =>
      h("button", { "data-key": label, "aria-disabled": busy && "true", onclick: () => read(search, step) }, label);
    const heldBack = response?.held_back > 0 && format.count(response.held_back, "offset");
    const notes = [
      search.note,
      heldBack && `an open transaction holds back ${heldBack} -> tick "Uncommitted too" and search again`,
    ].filter(Boolean);
    show(
      card(
        "Records",
        tools,
        searchForm(search),
        search.fromMs != null && h("p.muted", { "data-key": "from" }, `From ${format.moment(search.fromMs)}`),
        error && notice("bad", error),
        response?.warning && notice("warn", response.warning),
        notes.length > 0 && notice("plain", ...notes),
        response && !records.length && !response.remaining && !heldBack && emptyResult(search, newestFirst),
        records.length > 0 && recordHeadings(columns),
        h("div.records", { "data-key": "records" }, (newestFirst ? rows.toReversed() : rows).map(row)),
        h(
          "div.pager",
          { "data-key": "pager", role: "status" },
          response ? progress(search, records.length) : busy && "Reading…",
          search.before && more("Older", readOlder),
          response?.remaining > 0 && more("Continue", readNewer),
        ),
      ),
    );
  }

  function sendRecord() {
    const newest = search.rows.at(-1);
    const value = h("textarea", { name: "value", rows: 5 });
    const problem = h("span.muted");
    async function fillSample() {
      const { text } = await get("subject/sample", { name: `${topic}-value` });
      value.value =
        format
          .jsonTokens(text)
          ?.map(([, word]) => word)
          .join("") ?? text;
      value.form.elements.encode.checked = true;
    }
    const onclick = () => fillSample().catch((error) => problem.replaceChildren(error.message));
    const fields = [
      h(
        "div.fields",
        field("Key", h("input", { name: "key", placeholder: "none" })),
        field("Partition", h("input", { name: "partition", type: "number", min: 0, placeholder: "by key" })),
      ),
      field("Value", value),
      h("div.tools", h("button", { type: "button", onclick }, "Sample of the schema"), problem),
      h(
        "div.tools",
        checkbox("The value is hexadecimal", { name: "hex" }),
        checkbox("Null value (tombstone)", { name: "tombstone" }),
      ),
      h(
        "div.tools",
        checkbox(`Encode JSON with the schema of ${topic}-value`, {
          name: "encode",
          checked: Boolean(newest?.value?.schema),
        }),
        checkbox(`Encode JSON with the schema of ${topic}-key`, {
          name: "encode_key",
          checked: Boolean(newest?.key?.schema),
        }),
      ),
      field("Headers, one name=value per line", h("textarea", { name: "headers", rows: 2 })),
    ];
    dialog(`Send a record to ${topic}`, "Send", fields, async (values) => {
      const { partition, offset, warning } = await post("records/send", {
        ...values,
        topic,
        headers: pairs(values.headers),
      });
      toast(`Written to partition ${partition} at offset ${offset}${warning ? `; ${warning}` : ""}`);
      startSearch(search.values);
    });
  }
}

const isRecord = (row) => !row.gap;

const isFiltered = ({ key, header, text, field }) => Boolean(key || header || text || field);

function progress({ values, olderMatches, scanned, response }, shown) {
  return [
    isFiltered(values) && olderMatches
      ? `${format.number(shown)} of ${format.number(shown + olderMatches)} matches shown`
      : `${format.count(shown, "record")} shown`,
    isFiltered(values) && `${format.number(scanned)} read`,
    response.remaining && `${format.count(response.remaining, "offset")} not read yet`,
  ]
    .filter(Boolean)
    .join(", ");
}

function emptyResult({ scanned, before, response }, newestFirst) {
  if (scanned) return empty("No record matches", `Change the filters${before ? ", or search on with Older" : ""}.`);
  if (!before) return empty("No records", "Tick Follow to wait for some.");
  return empty(
    newestFirst ? "No records among the newest offsets" : "No records from there on",
    `The highest end offset is ${format.number(response.end_offset)}. Older shows the records before.`,
  );
}
