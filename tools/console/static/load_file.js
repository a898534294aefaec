// Loads a file into a topic. The whole file is checked first, so a bad line sends nothing.

import { h } from "./dom.js";
import { encodingFields } from "./encoding.js";
import * as format from "./format.js";
import { preview } from "./record.js";
import { scanRunner } from "./scan.js";
import { withShownId } from "./shown_topics.js";
import { changeButton, dialog, field, select } from "./widgets.js";

const PIECE_BYTES = 512 * 1024;
const HEAD_BYTES = 64 * 1024;
const FORMATS = {
  "": "by the extension; an export by its content",
  lines: "lines: a record for each line",
  "json-values": "json-values: JSON Lines or an array",
  csv: "csv: a JSON object for each row",
  json: "json: the records of Export or kcat -J",
};

/** `onLoaded` is called when records may have been written. */
export function fileLoader(topic, signal, render, onLoaded) {
  const scans = scanRunner(signal, render);
  /** The checked file, as a function that renders it. */
  let checked = null;
  let last = {};

  async function run(label, path, { file, ...options }) {
    checked = null;
    // A file that cannot be read fails again with its first piece, where the scan shows the error.
    const head = await base64Of(file, 0, HEAD_BYTES).catch(() => "");
    return scans.run(label, path, { ...options, topic, name: file.name, head }, null, piecesOf(file));
  }

  async function check(values) {
    const result = await run("Checking", "file/check", values);
    if (!result) return;
    async function load() {
      await run("Loading", "file/load", values);
      onLoaded();
    }
    const { records, first } = result;
    checked = () => [
      first &&
        h("p", "The first key is ", h("code", preview(first.key)), ", its value ", h("code", preview(first.value))),
      h(
        "div.tools",
        `${values.file.name}, read as ${result.format}, has ${format.count(records, "record")} for ${topic}.`,
        records > 0 && changeButton("Load now", load, "primary"),
      ),
    ];
    render();
  }

  async function askForFile(topic_id) {
    const input = (name, placeholder) => h("input", { name, placeholder, value: last[name], autocomplete: "off" });
    const fields = [
      field("File", h("input", { name: "file", type: "file", required: true })),
      field("Format", select("format", Object.entries(FORMATS), last.format)),
      h(
        "div.fields",
        field("Key field", input("key_field", "none")),
        field("JSON columns of CSV", input("json_column", "cents, paid")),
        field("Array inside JSON", input("array", "hits.hits")),
      ),
      h(
        "div.fields",
        field("Character encoding", input("encoding", "UTF-8, or cp1252, utf-16")),
        field("Delimiter of CSV", input("delimiter", "the header's; \\t is a tab")),
        field("Title lines of CSV", input("skip_lines", "none")),
      ),
      await encodingFields(topic, last, "Encode with the schema of"),
    ];
    dialog(`Load a file into ${topic}`, "Check", fields, (values) => {
      last = values;
      check({ ...values, topic_id });
    });
  }

  return {
    button: () => !scans.isRunning && changeButton("Load file", withShownId(topic, askForFile)),
    view: () => scans.view() && h("div.stack.outcome", { "data-key": "file" }, scans.view(), checked?.()),
  };
}

/** Return a function that reads the arguments of the next step. */
function piecesOf(file) {
  let end = 0;
  return async () => {
    const start = end;
    end += PIECE_BYTES;
    return { piece: await base64Of(file, start, end), is_last: end >= file.size };
  };
}

function base64Of(file, start, end) {
  return new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.onload = () => resolve(reader.result.split(",")[1]);
    reader.onerror = () => reject(new Error(`${file.name} has changed, or cannot be read -> choose it again`));
    reader.readAsDataURL(file.slice(start, end));
  });
}
