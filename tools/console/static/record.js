// One record: its row, its parts, and the ways to take it out of the page.

import { get, post } from "./api.js";
import { clusterName } from "./clusters.js";
import { audienceFields, repair, supersededField } from "./dead_letters.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { typeName, versionLink } from "./schema_text.js";
import { tabAddress } from "./search_form.js";
import { changeButton, checkbox, copy, dialog, field, notice, toast } from "./widgets.js";

const PREVIEW_LENGTH = 240;

/** `columns` are paths in the records, which take the place of the whole value. */
export const recordHeadings = (columns, hasTopics) =>
  h(
    "div.record-headings",
    { "data-key": "headings", class: hasTopics && "with-topic" },
    [`${hasTopics ? "Topic/partition" : "Partition"} @ offset`, `Time (${format.ZONE})`, "Key"].map((title) =>
      h("span", title),
    ),
    h(
      "span.columns",
      (columns.length > 0 ? columns : ["Value"]).map((title) => h("span", title)),
    ),
    h("span", "Size"),
  );

/** The row keeps its state in `record`, and calls `render` when that changes. It names the record's own `topic`. */
export function recordRow(topic, record, render) {
  const { partition, offset, topic_id, decodings } = record;
  const place = `${record.topic ? `${record.topic}/` : ""}${partition} @ ${offset}`;
  const ontoggle = (event) => {
    record.isOpen = event.target.open;
    render();
  };
  const action = (label, run) => h("button", { onclick: () => run().catch((error) => toast(error.message)) }, label);
  const line = async (options) => (await fetchLine(topic, record, options)).text;

  async function copyValue() {
    const { value, value_base64: base64 } = JSON.parse(await line());
    await copy(value ?? base64, value == null ? "the value as base64" : "the value");
  }

  async function downloadValue() {
    const { value, value_base64: base64 } = JSON.parse(await line({ raw: true }));
    save(`${topic}-${partition}-${offset}`, value ?? Uint8Array.from(atob(base64), (each) => each.charCodeAt(0)));
  }

  async function showMore() {
    Object.assign(record, await get("record/value", { topic, topic_id, partition, offset, ...decodings }), {
      isLong: true,
    });
    render();
  }

  function resend() {
    const toOrigin = record.origin ? ` On the way to ${record.origin}, it loses the headers of its error.` : "";
    const fields = [
      h("p.muted", `The record keeps its key, value and headers, and gets the current time.${toOrigin}`),
      field("Topic", h("input", { name: "to", value: record.origin ? "" : topic, required: true })),
      checkbox("Send without encoding", { name: "unencoded" }),
    ];
    dialog(`Send ${topic}/${partition} @ ${offset} again`, "Send", fields, async ({ repeats, ...chosen }) => {
      const place = { topic, topic_id, partition, offset };
      const result = await post("record/resend", { ...place, ...chosen, once: repeats !== true });
      if (result.offset == null)
        return h(
          "div.stack",
          result.warning && notice("warn", result.warning),
          result.warning && checkbox("Send it once more", { name: "repeats", checked: repeats === true }),
          result.question && audienceFields(result),
          chosen.audience && h("input", { type: "hidden", name: "audience", value: chosen.audience }),
          result.superseded > 0 && supersededField(result.superseded),
        );
      const notes = [result.warning, ...(result.notes ?? [])].filter(Boolean);
      toast(
        [`Written to ${chosen.to}, partition ${result.partition}, at offset ${result.offset}`, ...notes].join("; "),
      );
    });
  }

  const isShortened = record.value?.truncated || record.headers.some((header) => header.value?.truncated);
  const omittedHeaders = record.header_count - record.headers.length;
  return h(
    "details.record",
    { "data-key": place, class: record.topic && "with-topic", ontoggle },
    h(
      "summary",
      h("span.muted", place),
      h("time.muted", format.time(record.timestamp)),
      h("code.key", preview(record.key)),
      h(
        "span.columns",
        cells(record).map((cell) => h("code", cell)),
      ),
      h("span.muted", format.bytes((record.key?.size ?? 0) + (record.value?.size ?? 0) + record.header_size)),
    ),
    record.isOpen &&
      h(
        "div.stack",
        h(
          "div.tools",
          isShortened && !record.isLong && action("Show more", showMore),
          record.value && [action("Copy value", copyValue), action("Download value", downloadValue)],
          action("Copy record", async () => copy(await line(), "the record")),
          changeButton("Send again", resend),
          record.origin && changeButton("Repair and send back", () => repair(topic, record)),
          record.original && h("a", { href: originalAddress(record) }, "Open the original"),
          record.history && h("a", { href: tabAddress(topic, "records", record.history) }, "History of this key"),
        ),
        record.key && part("Key", record.key),
        part("Value", record.value),
        record.headers.map((header) => part(`Header ${header.name}`, header.value)),
        omittedHeaders > 0 && h("p.muted", `and ${format.count(omittedHeaders, "more header")}`),
      ),
  );
}

const originalAddress = ({ origin, original: [partition, offset] }) =>
  tabAddress(origin, "records", { partition, from: offset, until: offset + 1 });

const fetchLine = (topic, { topic_id, partition, offset, decodings }, options) =>
  post("records/export", { topic, topic_id, records: [[partition, offset]], ...decodings, ...options });

export function save(name, content) {
  const href = URL.createObjectURL(new Blob([content], { type: "application/octet-stream" }));
  h("a", { href, download: clusterName() ? `${clusterName()}-${name}` : name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

function part(label, payload) {
  const notes = payload && [
    format.bytes(payload.size),
    payload.truncated && "shortened",
    payload.escaped && "control characters are escaped",
    payload.schema && `${typeName(payload.schema.type)}, id ${payload.schema.id}`,
    payload.schema?.message,
  ];
  return h(
    "div",
    h(
      "h3",
      label,
      notes && h("span.muted", ` ${notes.filter(Boolean).join(", ")}`),
      payload?.schema?.version && [" · ", versionLink(payload.schema.subject, payload.schema.version)],
    ),
    payload?.problem && h("p.muted", `Not decoded: ${payload.problem}`),
    payload?.schema?.warning && h("p.muted", `Warning: ${payload.schema.warning}`),
    payloadView(payload),
  );
}

/** The server reads the columns, as it does for an export. A record that has none of them shows its value. */
function cells({ cells, value, lacks_copy: lacksCopy, origin, original }) {
  if (lacksCopy && original) return [h("i.muted", `no copy; the job is in ${origin}/${original[0]} @ ${original[1]}`)];
  const isJson = /^\s*[{[]/.test(value?.text ?? "");
  return cells.some((cell) => cell != null || isJson) ? cells.map((cell) => cell ?? "–") : [preview(value)];
}

export function preview(payload) {
  if (!payload) return h("i.muted", "null");
  if (payload.size === 0) return h("i.muted", "empty");
  return payload.text?.slice(0, PREVIEW_LENGTH) ?? `0x${payload.hex.slice(0, PREVIEW_LENGTH)}`;
}

/** Formatted payloads, as Follow renders the page every second. */
const formatted = new WeakMap();
/** Longer JSON is indented, but has no colours. */
const COLORED_TOKENS_MAX = 10_000;

function payloadView(payload) {
  if (!payload) return h("pre.muted", "null");
  if (!formatted.has(payload)) formatted.set(payload, tokensOf(payload));
  return h(
    "pre",
    { tabindex: 0, class: payload.hex != null && "hex" },
    formatted.get(payload).map(([kind, text]) => (kind ? h("span", { class: kind }, text) : text)),
  );
}

function tokensOf({ hex, text }) {
  const tokens = hex != null ? [["", format.hexDump(hex)]] : (format.jsonTokens(text) ?? [["", text]]);
  return tokens.length > COLORED_TOKENS_MAX ? [["", tokens.map((token) => token[1]).join("")]] : tokens;
}
