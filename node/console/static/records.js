// A topic's records: search, follow and send.

import { poll, post } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { typeName } from "./schemas.js";
import { card, checkbox, dialog, empty, field, notice, pairs, toast, valuesOf } from "./widgets.js";

/** The page keeps this many records, and drops the oldest. */
const RECORDS_MAX = 500;
const PREVIEW_LENGTH = 240;

export function recordsTab({ show, signal }, topic) {
  /** One search: its form values, its records so far, and the server's latest response. */
  let search;
  let following = false;
  const expanded = new Set();

  startSearch({});
  poll(signal, 1000, async () => {
    if (following && !search.busy) await readMore(search);
  });

  function startSearch(values) {
    search = { values, records: [], scanned: 0, omitted: 0, response: null, error: null, busy: false };
    readMore(search);
  }

  async function readMore(current) {
    current.busy = true;
    render();
    try {
      const from = format.withZone(current.values.from);
      const response = await post("records/search", {
        ...current.values,
        topic,
        from,
        cursor: current.response?.cursor,
      });
      const records = [...current.records, ...response.records];
      current.omitted += response.omitted + Math.max(0, records.length - RECORDS_MAX);
      Object.assign(current, {
        response,
        records: records.slice(-RECORDS_MAX),
        scanned: current.scanned + response.scanned,
        error: null,
      });
    } catch (error) {
      current.error = error.message;
    }
    current.busy = false;
    render();
  }

  function render() {
    const { records, response, error, busy, values } = search;
    const onsubmit = (event) => {
      event.preventDefault();
      startSearch(valuesOf(event.target));
    };
    const input = (label, name, placeholder) => field(label, h("input", { name, placeholder, autocomplete: "off" }));
    const form = h(
      "form.fields",
      { onsubmit, "data-key": "form" },
      field(
        "From",
        h("input", {
          name: "from",
          placeholder: "newest",
          list: "positions",
          autocomplete: "off",
          title: "newest, beginning, an offset, 10m, or 2026-03-01T12:00Z",
        }),
      ),
      h(
        "datalist",
        { id: "positions" },
        ["newest", "beginning", "10m", "1h", `${new Date().toISOString().slice(0, 16)}Z`].map((value) =>
          h("option", { value }),
        ),
      ),
      input("Partition", "partition", "all"),
      input("Key contains", "key"),
      input("Header", "header", "name=value"),
      input("Text contains", "text"),
      checkbox("Uncommitted too", { name: "uncommitted" }),
      h("button", "Search"),
    );
    const tools = [
      checkbox("Follow", { onchange: (event) => (following = event.target.checked) }),
      h("button.primary", { onclick: sendRecord }, "Send record"),
    ];
    const newestFirst = ["", "newest"].includes(values.from ?? "");
    const isEmpty = response && !records.length && !response.remaining && !response.held_back;
    const progress =
      response &&
      `${format.count(records.length, "record")} shown, ${search.omitted ? `${format.number(search.omitted)} skipped, ` : ""}${format.number(search.scanned)} read${response.remaining ? `, ${format.number(response.remaining)} not read yet` : ""}`;
    show(
      card(
        "Records",
        tools,
        form,
        error && notice("bad", error),
        response?.warning && notice("warn", response.warning),
        response?.held_back > 0 &&
          notice(
            "plain",
            `an open transaction holds back ${format.count(response.held_back, "offset")} -> tick "Uncommitted too" and search again`,
          ),
        isEmpty &&
          (search.scanned
            ? empty("No record matches", "Change the filters, or search from the beginning.")
            : empty("No records", "Send one with the button above, or tick Follow to wait for some.")),
        records.length > 0 &&
          h(
            "div.record-headings",
            { "data-key": "headings" },
            ["Partition @ offset", `Time (${format.ZONE})`, "Key", "Value"].map((title) => h("span", title)),
          ),
        h("div.records", { "data-key": "records" }, (newestFirst ? records.toReversed() : records).map(recordRow)),
        h(
          "div.pager",
          { "data-key": "pager", role: "status" },
          progress ?? (busy && "Reading…"),
          response?.remaining > 0 &&
            h("button", { "aria-disabled": busy && "true", onclick: () => busy || readMore(search) }, "Continue"),
        ),
      ),
    );
  }

  function recordRow(record) {
    const key = `${record.partition}@${record.offset}`;
    const ontoggle = (event) => {
      expanded[event.target.open ? "add" : "delete"](key);
      render();
    };
    const part = (label, payload) =>
      h(
        "div",
        h(
          "h3",
          label,
          payload && h("span.muted", ` ${format.bytes(payload.size)}${payload.truncated ? ", shortened" : ""}`),
          payload?.schema && h("span.muted", `, ${typeName(payload.schema.type)}, id ${payload.schema.id}`),
        ),
        payload?.problem && h("p.muted", `Not decoded: ${payload.problem}`),
        payloadView(payload),
      );
    const omittedHeaders = record.header_count - record.headers.length;
    return h(
      "details.record",
      { "data-key": key, ontoggle },
      h(
        "summary",
        h("span.muted", `${record.partition} @ ${record.offset}`),
        h("time.muted", format.time(record.timestamp)),
        h("code.key", preview(record.key)),
        h("code", preview(record.value)),
      ),
      expanded.has(key) &&
        h(
          "div.stack",
          record.key && part("Key", record.key),
          part("Value", record.value),
          record.headers.map((header) => part(`Header ${header.name}`, header.value)),
          omittedHeaders > 0 && h("p.muted", `and ${format.count(omittedHeaders, "more header")}`),
        ),
    );
  }

  function sendRecord() {
    const fields = [
      h(
        "div.fields",
        field("Key", h("input", { name: "key", placeholder: "none" })),
        field("Partition", h("input", { name: "partition", type: "number", min: 0, placeholder: "by key" })),
      ),
      field("Value", h("textarea", { name: "value", rows: 5 })),
      h(
        "div.tools",
        checkbox("The value is hexadecimal", { name: "hex" }),
        checkbox("Null value (tombstone)", { name: "tombstone" }),
      ),
      h(
        "div.tools",
        checkbox(`Encode JSON with the schema of ${topic}-value`, {
          name: "encode",
          checked: Boolean(search.records.at(-1)?.value?.schema),
        }),
        checkbox(`Encode JSON with the schema of ${topic}-key`, {
          name: "encode_key",
          checked: Boolean(search.records.at(-1)?.key?.schema),
        }),
      ),
      field("Headers, one name=value per line", h("textarea", { name: "headers", rows: 2 })),
    ];
    dialog(`Send a record to ${topic}`, "Send", fields, async (values) => {
      const { partition, offset } = await post("records/send", { ...values, topic, headers: pairs(values.headers) });
      toast(`Written to partition ${partition} at offset ${offset}`);
      startSearch(search.values);
    });
  }
}

function preview(payload) {
  if (!payload) return h("i.muted", "null");
  return payload.text?.slice(0, PREVIEW_LENGTH) ?? `0x${payload.hex.slice(0, PREVIEW_LENGTH)}`;
}

function payloadView(payload) {
  if (!payload) return h("pre.muted", "null");
  if (payload.hex != null) return h("pre.hex", { tabindex: 0 }, format.hexDump(payload.hex));
  const tokens = format.jsonTokens(payload.text);
  return h(
    "pre",
    { tabindex: 0 },
    tokens?.map(([kind, text]) => (kind ? h("span", { class: kind }, text) : text)) ?? payload.text,
  );
}
