// A topic as a table: the newest value of each key.

import { h } from "./dom.js";
import { matchActions } from "./matches.js";
import { recordHeadings, recordRow } from "./record.js";
import { scanRunner } from "./scan.js";
import { columnsOf, decodingsOf, inUtc, isFiltered, searchForm, visibleValues } from "./search_form.js";
import { card, empty, pager } from "./widgets.js";

const FIELDS = [
  "until",
  "partition",
  "exact_key",
  "key",
  "text",
  "where",
  "columns",
  "key_as",
  "value_as",
  "ignore_case",
];

export function latestTab({ show, signal, query }, topic) {
  const scans = scanRunner(signal, render);
  const actions = matchActions(topic, signal, () => ({ ...visibleValues(values), latest: true }), render);
  let values;
  let result;
  load(query);

  async function load(typed, page = 0) {
    values = typed;
    result = null;
    actions.clear();
    const found = await scans.run("Reading", "records/latest", { ...inUtc(typed), topic, page });
    if (!found) return;
    for (const record of found.records)
      Object.assign(record, { topic_id: found.topic_id, decodings: decodingsOf(typed) });
    result = found;
    render();
  }

  function render() {
    if (signal.aborted) return;
    const columns = columnsOf(values);
    const records = result?.records ?? [];
    const advice = isFiltered(values) ? "Filters see only the newest value of a key." : "A tombstone removes its key.";
    show(
      card(
        "The newest value of each key",
        [result && h("span.muted", result.headline), actions.exportButtons()],
        searchForm({ topic, tab: "latest", names: FIELDS, values, onsearch: load }),
        actions.view(),
        scans.view(),
        result && (records.length > 0 ? recordHeadings(columns) : empty("No keys", advice)),
        h(
          "div.records",
          { "data-key": "records" },
          records.map((record) => recordRow(topic, record, render)),
        ),
        result && pager(result, (page) => load(values, page)),
      ),
    );
  }
}
