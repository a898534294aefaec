// The parts that several pages share.

import { fromAddress, keepInAddress } from "./address.js";
import { clusterName } from "./clusters.js";
import { h } from "./dom.js";
import * as format from "./format.js";

const TONES = {
  good: ["healthy", "healthy as far as checked", "ok", "in service", "Stable", "running"],
  warn: [
    "under-replicated",
    "not responding",
    "catching up",
    "paused",
    "cut off",
    "PreparingRebalance",
    "CompletingRebalance",
    "Reconciling",
    "NotReady",
    "unhealthy",
  ],
  bad: [
    "unreachable",
    "offline",
    "unreadable offsets",
    "under min ISR",
    "writes stopped",
    "down",
    "stopped",
    "disconnected",
  ],
};

export const toneOf = (state) => Object.keys(TONES).find((tone) => TONES[tone].includes(state)) ?? "plain";

export const pill = (state, text = state) => h("span.pill", { class: toneOf(state) }, text);

export const link = (page, name, text = name) => h("a", { href: `#/${page}/${encodeURIComponent(name)}` }, text);

export function card(title, tools, ...content) {
  return h(
    "section.card",
    { "data-key": title, "aria-label": title },
    h("div.card-head", h("h2", title), h("div.tools", tools)),
    content,
  );
}

export const heading = (title, ...tools) => h("div.heading", h("h1", title), h("div.tools", tools));

export const empty = (title, ...advice) => h("div.empty", h("strong", title), h("p", advice));

/** Show a message. The part after an arrow is its fix. */
export function notice(tone, ...messages) {
  const lines = messages.map((message) => message.split(" -> "));
  return h(
    "div.notice",
    { class: tone, role: "alert", "data-key": `notice-${tone}` },
    lines.map(([problem, ...cure]) =>
      h("p", format.sentence(problem), cure.length > 0 && h("span.cure", format.sentence(cure.join(" -> ")))),
    ),
  );
}

export const stat = (label, value, tone, note) =>
  h("div.stat", { class: tone, "data-key": label }, h("dt", label), h("dd", value), note && h("dd.note", note));

/** A button that opens a list of buttons. */
export const menu = (label, ...buttons) =>
  h("details.menu", { "data-key": `menu ${label}` }, h("summary", label), h("div", buttons));

/** The focus returns to the menu's own button, so that a dialog can give it back there. */
function closeMenus(except) {
  for (const element of document.querySelectorAll("details.menu[open]")) {
    if (element === except) continue;
    if (element.contains(document.activeElement)) element.firstChild.focus();
    element.open = false;
  }
}

addEventListener("click", (event) => closeMenus(event.target.closest("summary")?.parentNode), { capture: true });
addEventListener("keydown", (event) => event.key === "Escape" && closeMenus());

/**
 * The order of a table, which a click on a heading changes. `keys` maps titles to the functions that `sorted` compares.
 * Numbers begin with the largest. With `initial`, the order starts as that, and is kept in the page's address.
 */
export function sorting(keys, onchange, initial) {
  const kept = initial && fromAddress("sort");
  const order = {
    keys,
    title: "",
    descending: false,
    ...(kept ? { title: kept, descending: Boolean(fromAddress("descending")) } : initial),
    choose(title, isNumeric) {
      Object.assign(order, { title, descending: title === order.title ? !order.descending : isNumeric });
      if (initial) keepInAddress({ sort: order.title, descending: order.descending });
      onchange();
    },
    sorted(items) {
      const key = keys[order.title];
      const compare = (a, b) => (typeof a === "string" ? a.localeCompare(b, "en", { numeric: true }) : a - b);
      const sign = order.descending ? -1 : 1;
      return key ? items.toSorted((a, b) => sign * compare(key(a) ?? -1, key(b) ?? -1)) : items;
    },
  };
  return order;
}

/**
 * `columns` are titles. One with "#" is right-aligned, and one with "~" is left out on a phone. Each row is
 * [key, ...cells]. `order` comes from `sorting`.
 */
export function table(columns, rows, order) {
  const classes = (index) =>
    ({ "#": "numeric", "~": "secondary", "~#": "secondary numeric" })[/^[~#]*/.exec(columns[index])[0]];
  const head = (column, index) => {
    const title = column.replace(/^[~#]+/, "");
    const direction = order?.title === title && (order.descending ? "descending" : "ascending");
    const onclick = () => order.choose(title, column.includes("#"));
    return h(
      "th",
      { class: classes(index), scope: "col", "aria-sort": direction },
      order && title in order.keys ? h("button", { onclick }, title) : title,
    );
  };
  return h(
    "div.scroll",
    { tabindex: 0 },
    h(
      "table",
      h("thead", h("tr", columns.map(head))),
      h(
        "tbody",
        rows.map(([key, ...cells]) =>
          h(
            "tr",
            { "data-key": `row ${key}` },
            cells.map((cell, index) => h("td", { class: classes(index) }, cell)),
          ),
        ),
      ),
    ),
  );
}

export function pager({ page, page_size: size, total }, goTo) {
  const button = (text, target, disabled) => h("button", { disabled, onclick: () => goTo(target) }, text);
  const range = `${format.number(page * size + 1)}–${format.number(Math.min(total, (page + 1) * size))} of ${format.number(total)}`;
  return (
    total > size &&
    h(
      "div.pager",
      range,
      button("Previous", page - 1, page === 0),
      button("Next", page + 1, (page + 1) * size >= total),
    )
  );
}

/** A button that changes the cluster. A read-only console hides it. */
export const changeButton = (label, onclick, kind) => h("button.changes", { onclick, class: kind }, label);

export const field = (label, input) => h("label.field", h("span", label), input);

export const checkbox = (label, attributes) => h("label.check", h("input", { type: "checkbox", ...attributes }), label);

/** `options` are [value, text]. */
export const select = (name, options, chosen, attributes) =>
  h(
    "select",
    { name, ...attributes },
    options.map(([value, text]) => h("option", { value, selected: value === chosen }, text)),
  );

/** The page starts with `fromAddress("filter")`. */
export const search = (label, onchange) =>
  h("input", {
    type: "search",
    placeholder: label,
    "aria-label": label,
    value: fromAddress("filter"),
    oninput(event) {
      keepInAddress({ filter: event.target.value });
      onchange(event.target.value);
    },
  });

/** Return a form's fields as an object, with true for a ticked checkbox. */
export function valuesOf(form) {
  const entries = [...new FormData(form)].map(([name, value]) => [
    name,
    form.elements[name].type === "checkbox" || value,
  ]);
  return Object.fromEntries(entries);
}

/** Parse lines of `key=value` into [key, value]. */
export function pairs(text) {
  const lines = text.split("\n").filter((line) => line.trim());
  const invalid = lines.find((line) => !line.includes("="));
  if (invalid) throw new Error(`"${invalid}" is not key=value`);
  return lines.map((line) => [line.slice(0, line.indexOf("=")).trim(), line.slice(line.indexOf("=") + 1)]);
}

/**
 * Open a modal form. It closes when `submit` succeeds without returning content, and shows its error or content until
 * one of `fields` is edited.
 */
export function dialog(title, action, fields, submit) {
  const outcome = h("div");
  const button = h("button.primary", action);
  const onsubmit = async (event) => {
    event.preventDefault();
    // A request that is under way cannot be taken back.
    button.disabled = cancel.disabled = true;
    try {
      const content = await submit(valuesOf(event.target));
      if (content) outcome.replaceChildren(content);
      else element.close();
    } catch (error) {
      outcome.replaceChildren(notice("bad", error.message));
    }
    button.disabled = cancel.disabled = false;
  };
  const cancel = h("button", { type: "button", onclick: () => element.close() }, "Cancel");
  const cluster = clusterName() && h("span.pill.accent", `Cluster ${clusterName()}`);
  const form = h(
    "form",
    { onsubmit, oninput: ({ target }) => void (outcome.contains(target) || outcome.replaceChildren()) },
    h("div.bar", h("h2", title), cluster),
    fields,
    outcome,
    h("div.tools", cancel, button),
  );
  const oncancel = (event) => void (cancel.disabled && event.preventDefault());
  const element = h("dialog", { "aria-label": title, oncancel, onclose: () => element.remove() }, form);
  document.body.append(element);
  element.showModal();
}

/** Ask for `name` to be typed, and then run a change. `remedy` says how it can be undone. */
export function confirmByName(action, name, consequence, run, remedy = "This cannot be undone.") {
  const fields = [
    h("p", `${consequence} ${remedy}`),
    field("Type the name to confirm", h("input", { name: "name", required: true, autocomplete: "off" })),
  ];
  dialog(`${action} ${name}`, action, fields, async (values) => {
    // An input cannot hold a line break, which a group's name may have.
    if (values.name !== name.replace(/[\r\n]/g, "")) throw new Error(`The name is "${name}"`);
    await run();
  });
}

let toastTimer;

export function toast(text) {
  const element = document.getElementById("toast");
  element.textContent = format.sentence(text);
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => element.replaceChildren(), 6000);
}

export async function copy(text, name) {
  if (!navigator.clipboard) throw new Error("Browsers copy only on pages with HTTPS or on localhost");
  await navigator.clipboard.writeText(text);
  toast(`Copied ${name}`);
}

/** The server sorts partitions, as the page has only some of them. */
export const partitionSorting = (onchange) =>
  sorting({ Partition: null, Leader: null, Epoch: null, "High watermark": null, Size: null, State: null }, onchange);

export function partitionTable(rows, order) {
  const hasStarts = rows.some((row) => "log_start_offset" in row);
  const replica = (row, { id, in_sync: inSync, lag }) => {
    const role = id === row.leader ? "leader" : inSync ? "in sync" : "out of sync";
    const title = `Node ${id}: ${role}${lag ? `, ${format.count(lag, "offset")} behind` : ""}`;
    return h(
      "span.replica",
      { class: role.replaceAll(" ", "-"), title, role: "img", "aria-label": title },
      id,
      lag > 0 && h("small", `−${format.number(lag)}`),
    );
  };
  return table(
    [
      "Partition",
      "Replicas",
      "~#Leader",
      "~#Epoch",
      ...(hasStarts ? ["~#First offset"] : []),
      "~#High watermark",
      "~#Size",
      "State",
    ],
    rows.map((row) => [
      `${row.topic}/${row.partition}`,
      [link("topics", row.topic), h("span.muted", `/${row.partition}`)],
      h(
        "span.replicas",
        row.replicas.map((each) => replica(row, each)),
      ),
      row.leader < 0 ? "none" : row.leader,
      row.epoch,
      ...(hasStarts ? [format.number(row.log_start_offset)] : []),
      format.number(row.high_watermark),
      format.bytes(row.size_bytes),
      pill(row.state),
    ]),
    order,
  );
}

export const replicaLegend = () =>
  h(
    "p.legend",
    ["leader", "in sync", "out of sync"].map((role) =>
      h("span", h("i.replica", { class: role.replaceAll(" ", "-") }), role),
    ),
    h("span", "−n: offsets behind"),
  );

const TERMS = {
  Fenced: "The controller has taken the broker out of service: it leads nothing until it is back and has caught up.",
  ISR: "The in-sync replicas of a partition. Each has every record that was acknowledged with acks=all.",
  "Eligible leader (ELR)": "A replica that left the ISR, but has all those records and so may still become the leader.",
  Epoch: "Counts the elections of a partition's leader, or the registrations of a broker. Older epochs are refused.",
  Term: "Counts the elections of the active controller, which makes these decisions.",
  "High watermark": "The offset below which the whole ISR has the records. Consumers read up to it.",
  "Not 1: …": "Why broker 1 was passed over when a leader was chosen.",
};

export const glossary = () =>
  h(
    "details.glossary",
    { "data-key": "glossary" },
    h("summary", "What the terms mean"),
    h(
      "dl",
      Object.entries(TERMS).map(([term, meaning]) => [h("dt", term), h("dd", meaning)]),
    ),
  );

/** Render events of the form { time_ms, source, title, changes: [{ text, reason }], omitted }. */
export function timeline(events) {
  const SHOWN = 4;
  const change = ({ text, reason }) => h("li", text, reason && h("span.reason", reason));
  const item = ({ time_ms: timeMs, source, title, changes = [], omitted = 0 }, index) => {
    const hidden = changes.slice(SHOWN);
    const repeats = events.slice(index + 1).filter((other) => other.time_ms === timeMs).length;
    return h(
      "li.event",
      { class: source, "data-key": `${timeMs} ${repeats}` },
      h(
        "time",
        format.time(timeMs),
        h("span.source", { decision: "controller", observation: "observed" }[source] ?? source),
      ),
      h("strong", format.sentence(title)),
      h("ul", changes.slice(0, SHOWN).map(change)),
      hidden.length > 0 &&
        h(
          "details",
          h("summary", `${format.number(hidden.length + omitted)} more`),
          h("ul", hidden.map(change), omitted > 0 && h("li", "See blumfeld explain for the rest.")),
        ),
    );
  };
  return h("ol.timeline", { tabindex: 0, "aria-label": "Events, newest first" }, events.map(item));
}
