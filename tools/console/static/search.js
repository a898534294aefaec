// One search in several topics, which follows an id through them.

import { h } from "./dom.js";
import * as format from "./format.js";
import { matchActions } from "./matches.js";
import { recordHeadings, recordRow } from "./record.js";
import { scanRunner } from "./scan.js";
import { ALL_FIELDS, columnsOf, decodingsOf, inUtc, searchForm, tabAddress, visibleValues } from "./search_form.js";
import { card, empty, heading } from "./widgets.js";

const FIELDS = ["topics", ...ALL_FIELDS.filter((name) => name !== "partition")];

export function searchPage({ show, signal, query }) {
  const scans = scanRunner(signal, render);
  const actions = matchActions(null, signal, () => visibleValues(current.values), render);
  /** One search, with its latest step and the records that it has listed so far. */
  let current;
  start(query);

  function start(values) {
    const search = { values, step: null, records: [] };
    current = search;
    actions.clear();
    if (!values.topics) return render();
    scans.run("Searching", "records/find", inUtc(values), (step) => {
      search.step = step;
      if (!step.records) return;
      // A record that stays in the list stays open.
      const known = new Map(search.records.map((record) => [placeOf(record), record]));
      search.records = step.records.map((it) => known.get(placeOf(it)) ?? { ...it, decodings: decodingsOf(values) });
    });
  }

  function render() {
    if (signal.aborted) return;
    const { values, step, records } = current;
    const columns = columnsOf(values);
    const oldest = records.length < step?.matches ? `; the oldest ${records.length} are shown` : "";
    const { topics: _, ...filters } = values;
    const inTopic = ([name, matches], index) => [
      index > 0 && ", ",
      format.number(matches),
      " in ",
      h("a", { href: tabAddress(name, "records", { from: "beginning", ...filters }) }, name),
    ];
    show(
      heading("Search"),
      card(
        "Records of several topics",
        step && actions.buttons(),
        searchForm({ names: FIELDS, values, onsearch: start }),
        actions.view(),
        scans.view(),
        step && h("p", { "data-key": "matches" }, "Matches: ", step.topics.map(inTopic), oldest),
        !values.topics && empty("No topics chosen", "Name some, and a key, a header or a text to follow through them."),
        records.length > 0 && recordHeadings(columns, true),
        h(
          "div.records",
          { "data-key": "records" },
          records.map((record) => recordRow(record.topic, record, render)),
        ),
      ),
    );
  }
}

const placeOf = ({ topic, partition, offset }) => `${topic}/${partition}@${offset}`;
