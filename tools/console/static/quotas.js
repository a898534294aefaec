// The quotas of users, client ids and addresses.

import { fromAddress } from "./address.js";
import { get, poll, post } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { card, changeButton, dialog, empty, field, search, select, table, toast } from "./widgets.js";

const ROWS_MAX = 200;
const ADDRESS_LIMIT = "connection_creation_rate";
const LIMITS = {
  producer_byte_rate: "bytes per second written to each broker",
  consumer_byte_rate: "bytes per second read from each broker",
  request_percentage: "percent of one CPU's time",
  controller_mutation_rate: "partitions created and deleted per second",
  [ADDRESS_LIMIT]: "connections per second from one address",
};
const KINDS = { user: "User", "client-id": "Client id", ip: "Address" };
const ENTITIES = [
  ["user", "a user"],
  ["client-id", "a client id"],
  ["user client-id", "a client id of a user"],
  ["ip", "an address"],
];

const limitNames = (kinds) => Object.keys(LIMITS).filter((name) => (name === ADDRESS_LIMIT) === kinds.includes("ip"));

function limitField(name, value) {
  const placeholder = name.includes("byte") && "such as 500k or 2Mi";
  return field(`${name}: ${LIMITS[name]}`, h("input", { name, value, placeholder }));
}

export function quotasTab({ show, guard, signal }) {
  let quotas;
  let filter = fromAddress("filter").toLowerCase();
  const refresh = poll(signal, 2000, () =>
    guard(async () => {
      ({ quotas } = await get("quotas"));
      render();
    }),
  );

  function render() {
    const limit = ([name, value]) =>
      h("p", h("b", format.number(Number(value))), ` ${LIMITS[name] ?? ""} `, h("code.muted", name));
    const row = (quota) => [
      JSON.stringify(quota.entity),
      quota.title,
      Object.entries(quota.limits).map(limit),
      h(
        "div.tools",
        changeButton("Edit", () => edit(quota)),
        changeButton("Remove", () => remove(quota), "danger"),
      ),
    ];
    const onchange = (text) => {
      filter = text.toLowerCase();
      render();
    };
    const found = quotas.filter(({ title }) => title.toLowerCase().includes(filter));
    show(
      card(
        "Quotas",
        [search("Search the quotas", onchange), changeButton("Set a quota", create, "primary")],
        found.length
          ? h("div.stacked", table(["For", "Limits", "#Change"], found.slice(0, ROWS_MAX).map(row)))
          : empty("No quotas", filter ? "Change the search." : "A quota slows down a client that exceeds it."),
        found.length > ROWS_MAX &&
          h("p.muted", `The first ${ROWS_MAX} of ${format.count(found.length, "quota")}. Search for the others.`),
      ),
    );
  }

  async function save(entity, limits, message) {
    await post("quota/set", { entity, limits: Object.fromEntries(limits) });
    toast(message);
    refresh();
  }

  function create() {
    const fields = h("div.stack");
    const nameField = (kind) =>
      field(KINDS[kind], h("input", { name: kind, placeholder: "empty: all without a quota of their own" }));
    const showFields = (kinds) =>
      fields.replaceChildren(...kinds.map(nameField), ...limitNames(kinds).map((name) => limitField(name)));
    const choice = select("kinds", ENTITIES, "user", {
      onchange: (event) => showFields(event.target.value.split(" ")),
    });
    showFields(["user"]);
    dialog("Set a quota", "Save", [field("For", choice), fields], (values) => {
      const kinds = values.kinds.split(" ");
      const entity = Object.fromEntries(kinds.map((kind) => [kind, values[kind] || null]));
      const limits = limitNames(kinds).map((name) => [name, values[name].trim()]);
      return save(
        entity,
        limits.filter(([, value]) => value),
        "Saved the quota",
      );
    });
  }

  function edit({ entity, title, limits }) {
    const names = limitNames(Object.keys(entity));
    const fields = [
      h("p.muted", "An empty field removes its limit."),
      names.map((name) => limitField(name, limits[name])),
    ];
    dialog(`Quota of ${title}`, "Save", fields, async (values) => {
      const changed = names.filter((name) => values[name].trim() !== (limits[name] ?? ""));
      if (changed.length)
        await save(
          entity,
          changed.map((name) => [name, values[name].trim() || null]),
          "Saved the quota",
        );
    });
  }

  function remove({ entity, title, limits }) {
    const consequence = h("p", "All its limits are removed. A more general quota applies instead, if there is one.");
    const removals = Object.keys(limits).map((name) => [name, null]);
    dialog(`Remove the quota of ${title}`, "Remove", consequence, () => save(entity, removals, "Removed the quota"));
  }
}
