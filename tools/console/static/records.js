// A topic's records: search, follow and send.

import { get, poll, post } from "./api.js";
import { h } from "./dom.js";
import { encodingFields } from "./encoding.js";
import * as format from "./format.js";
import { fileLoader } from "./load_file.js";
import { matchActions } from "./matches.js";
import { recordHeadings, recordRow } from "./record.js";
import { ALL_FIELDS, columnsOf, decodingsOf, inUtc, isFiltered, searchForm, visibleValues } from "./search_form.js";
import { noteShown, withShownId } from "./shown_topics.js";
import { card, changeButton, checkbox, dialog, empty, field, menu, notice, pairs, toast } from "./widgets.js";

/** When newer records arrive, the page keeps this many, and drops the oldest. */
const RECORDS_MAX = 500;
/** A filtered search runs on until it has found this many more, or is stopped. */
const MATCHES_WANTED = 50;

export function recordsTab({ show, signal, query }, topic) {
  /**
   * One search. `rows` are its records and gaps, oldest first. `response` is the latest one that went forward, `latest`
   * that of either direction, and `before` is where older records end, or null.
   */
  let search;
  let following = false;
  /** On a phone, the form is behind a button. */
  let showsForm = Object.keys(query).length > 0;
  /** What the form for a new record held the last time. */
  let lastSent = {};
  const actions = matchActions(topic, signal, () => visibleValues(search.values), render);
  const loader = fileLoader(topic, signal, render, () => signal.aborted || startSearch(search.values));

  startSearch(query);
  poll(signal, 1000, async () => {
    if (search.retry) await search.retry();
    else if (following) await read(search, readNewer);
  });

  function startSearch(values, note) {
    search = { values, note, rows: [], scanned: 0, found: 0, response: null, before: null, error: null, busy: false };
    search.leftOut = [];
    actions.clear();
    runOn(search, readNewer, isNewestFirst(values) ? readOlder : readNewer);
  }

  /** Read once with `first`. With filters, go on with `next` while there are records left in its direction. */
  function runOn(current, first, next = first) {
    const wanted = current.found + MATCHES_WANTED;
    const hasMore = () => (next === readOlder ? current.before || unreadGap(current) : current.response?.remaining);
    return read(current, async () => {
      current.isRunningOn = isFiltered(current.values);
      await first(current);
      while (current.isRunningOn && current === search && !signal.aborted && current.found < wanted && hasMore()) {
        render();
        await next(current);
      }
    });
  }

  async function read(current, step) {
    if (current.busy) return;
    current.busy = true;
    render();
    try {
      await step(current);
      current.error = current.retry = null;
    } catch (error) {
      current.error = error.message;
      // An outage ends by itself, and an invalid search does not.
      current.retry = error.status === 0 || error.status >= 500 ? () => read(current, step) : null;
    }
    current.busy = current.isRunningOn = false;
    render();
  }

  /** Return the next page, or nothing if the search had to start again. */
  async function request(current, place) {
    const { findings, decoding_problem } = current.latest ?? {};
    const body = { ...inUtc(current.values), ...current.ages, topic, findings, decoding_problem, ...place };
    const response = await post("records/search", body);
    current.ages ??= response.ages;
    current.latest = response;
    // A step back begins by reading again what the step before has read below its oldest listed match.
    if (place.before && !place.cursor) current.scanned -= current.readAgain ?? 0;
    if (!place.cursor) current.readAgain = response.read_again;
    current.scanned += response.scanned;
    current.found += response.records.length;
    const decodings = decodingsOf(current.values);
    for (const record of response.records) Object.assign(record, { topic_id: response.topic_id, decodings });
    // A partition that the first step or the reading of a gap has left out has no place in the next steps.
    if (!current.response || (place.cursor && place.before)) current.leftOut.push(...response.offline);
    let note;
    if (current.leftOut.some((number) => !response.offline.includes(number)))
      note = "a partition has a leader again, so the search has started again";
    if (current.response && current.response.topic_id !== response.topic_id)
      note = "the topic was deleted and created again; this is the new one";
    if (!note) return response;
    if (current === search) startSearch(current.values, note);
  }

  async function readNewer(current) {
    const response = await request(current, { cursor: current.response?.cursor });
    if (!response) return;
    if (!current.response) {
      if (current === search) noteShown(topic, response.topic_id);
      Object.assign(current, { before: response.before, olderMatches: response.omitted, fromMs: response.from_ms });
    } else {
      if (response.deleted) current.rows.push({ gap: `${format.count(response.deleted, "offset")} deleted unread` });
      if (response.omitted) current.rows.push({ gap: `${format.count(response.omitted, "record")} skipped` });
    }
    // The gap holds what the first step has not read, and newer records begin after it.
    const { unread, cursor } = response;
    current.response = unread ? { ...response, cursor: { ...cursor, ...unread.before }, remaining: 0 } : response;
    current.rows.push(...rowsOf(response));
    if (response.records.length > 0) dropOldest(current);
  }

  function dropOldest(current) {
    const dropped = current.rows.splice(0, Math.max(0, current.rows.length - RECORDS_MAX));
    for (const row of dropped) {
      const passed = isRecord(row) ? { [row.partition]: row.offset + 1 } : row.unread?.before;
      if (passed) current.before = { ...current.before, ...passed };
    }
    if (dropped.length > 0) current.olderMatches = 0;
  }

  /** First finish a step that ran out of time. */
  async function readOlder(current) {
    const gap = unreadGap(current);
    const response = await request(current, gap?.unread ?? { before: current.before });
    if (!response) return;
    if (gap) return current.rows.splice(current.rows.indexOf(gap), 1, ...rowsOf(response));
    current.rows.unshift(...rowsOf(response));
    Object.assign(current, { before: response.before, olderMatches: response.omitted });
  }

  function render() {
    if (signal.aborted) return;
    const { rows, response, error, busy, values } = search;
    const records = rows.filter(isRecord);
    const columns = columnsOf(values);
    const toggleForm = () => {
      showsForm = !showsForm;
      render();
    };
    const tools = [
      h("button.phone", { onclick: toggleForm, "aria-expanded": String(showsForm) }, "Filters"),
      checkbox("Follow", { onchange: (event) => (following = event.target.checked) }),
      menu("More", actions.buttons(), loader.button()),
      changeButton("Send record", withShownId(topic, sendRecord)),
    ];
    const newestFirst = isNewestFirst(values);
    const row = (each) => (isRecord(each) ? recordRow(topic, each, render) : h("p.record-gap", each.gap));
    const more = (label, step) =>
      h("button", { "data-key": label, "aria-disabled": busy && "true", onclick: () => runOn(search, step) }, label);
    const heldBack = response?.held_back > 0 && format.count(response.held_back, "offset");
    const warnings = [search.latest?.warning, ...(search.latest?.notes ?? [])].filter(Boolean);
    const notes = [
      search.note,
      heldBack && `an open transaction holds back ${heldBack} -> search with "Uncommitted too", under "More filters"`,
    ].filter(Boolean);
    show(
      card(
        "Records",
        tools,
        searchForm({
          topic,
          tab: "records",
          names: ALL_FIELDS,
          values,
          onsearch: startSearch,
          isSecondary: !showsForm,
        }),
        actions.view(),
        loader.view(),
        search.fromMs != null && h("p.muted", { "data-key": "from" }, `From ${format.moment(search.fromMs)}`),
        error && notice("bad", error),
        warnings.length > 0 && notice("warn", ...warnings),
        notes.length > 0 && notice("plain", ...notes),
        response &&
          !records.length &&
          !response.remaining &&
          !heldBack &&
          !search.isRunningOn &&
          emptyResult(search, newestFirst),
        records.length > 0 && recordHeadings(columns),
        h("div.records", { "data-key": "records" }, (newestFirst ? rows.toReversed() : rows).map(row)),
        h(
          "div.pager",
          { "data-key": "pager", role: "status" },
          response ? progress(search, records.length) : busy && "Reading…",
          search.isRunningOn
            ? h("button", { "data-key": "stop", onclick: () => (search.isRunningOn = false) }, "Stop")
            : [
                unreadGap(search) ? more("Read the rest", readOlder) : search.before && more("Older", readOlder),
                response?.remaining > 0 && more("Continue", readNewer),
              ],
        ),
      ),
    );
  }

  async function sendRecord(topic_id) {
    const encoding = await encodingFields(topic, lastSent);
    const value = h("textarea", { name: "value", rows: 5 }, lastSent.value);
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
        field("Key", h("input", { name: "key", value: lastSent.key, placeholder: "none" })),
        field("Partition", h("input", { name: "partition", type: "number", min: 0, placeholder: "by key" })),
      ),
      field("Value", value),
      h("div.tools", h("button", { type: "button", onclick }, "Sample of the schema"), problem),
      h(
        "div.tools",
        checkbox("The value is hexadecimal", { name: "hex", checked: lastSent.hex }),
        checkbox("Null value (tombstone)", { name: "tombstone" }),
      ),
      encoding,
      field("Headers, one name=value per line", h("textarea", { name: "headers", rows: 2 }, lastSent.headers)),
    ];
    dialog(`Send a record to ${topic}`, "Send", fields, async (values) => {
      const { partition, offset, warning } = await post("records/send", {
        ...values,
        topic,
        topic_id,
        headers: pairs(values.headers),
      });
      toast(`Written to partition ${partition} at offset ${offset}${warning ? `; ${warning}` : ""}`);
      lastSent = values;
      startSearch(search.values);
    });
  }
}

const isRecord = (row) => !row.gap;

const unreadGap = ({ rows }) => rows.find((row) => row.unread);

const rowsOf = ({ records, unread, remaining }) =>
  unread ? [...records, { gap: `${format.count(remaining, "offset")} not read yet`, unread, remaining }] : records;

const isNewestFirst = ({ from = "" }) => ["", "newest"].includes(from);

function progress(search, shown) {
  const { values, olderMatches, scanned, response, before } = search;
  const remaining = response.remaining + (unreadGap(search)?.remaining ?? 0);
  const reach = before ? "older records not read yet" : !remaining && "back to the beginning";
  return [
    isFiltered(values) && olderMatches
      ? `${format.number(shown)} of ${format.number(shown + olderMatches)} matches shown`
      : `${format.count(shown, "record")} shown`,
    isFiltered(values) && `${format.number(scanned)} read`,
    remaining && `${format.count(remaining, "offset")} not read yet`,
    response.later_unread && `${format.count(response.later_unread, "later offset")} not read`,
    isFiltered(values) && isNewestFirst(values) && reach,
  ]
    .filter(Boolean)
    .join(", ");
}

function emptyResult(search, newestFirst) {
  const { scanned, before, response, latest, values } = search;
  if (unreadGap(search)) return empty("The search is not finished", "Click Read the rest.");
  if (scanned && before && newestFirst) return empty("The search is not finished", "Click Older.");
  if (latest.warning) return empty("Nothing found, but the search is incomplete", "The warning says what it lacks.");
  if (scanned) return empty("No record matches", `Change the filters${before ? ", or search on with Older" : ""}.`);
  if (values.until && !before) return empty("No records in this range", "Change From or Until.");
  const end = `The highest end offset is ${format.number(response.end_offset)}.`;
  if (!newestFirst && response.end_offset > 0) return empty("No records from there on", `${end} Change From.`);
  if (!before) return empty("No records", "Tick Follow to wait for some.");
  return empty("No records among the newest offsets", `${end} Older shows the records before.`);
}
