// The brokers: their state, disks and leaderships, and the settings of each.

import { fromAddress } from "./address.js";
import { get, poll } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { settingsCard, settingsSaver, valueFields } from "./settings.js";
import { card, checkbox, dialog, field, heading, link, notice, pill, select, table, toast } from "./widgets.js";

const ORIGINS = {
  DYNAMIC_BROKER: "set for this broker",
  DYNAMIC_DEFAULT_BROKER: "set for all brokers",
  STATIC_BROKER: "from its file",
};

const AGREEMENT = "If brokers have different limits or retention, all use the value that accepts or keeps the most.";
const UNKNOWN_AGREEMENT = "Another broker does not respond, so the values in force are unknown.";

const isDynamic = (entry) => entry.source.startsWith("DYNAMIC");

const COLUMNS = [
  "Broker",
  "State",
  "~Address",
  "~Controller",
  "#Leaderships",
  "~#Replicas",
  "#Disk used",
  "#Disk free",
];

const brokerRow = (node) => [
  node.id,
  link("brokers", node.id, `Broker ${node.id}`),
  pill(node.broker),
  [node.address ?? "–", node.rack && ` · rack ${node.rack}`],
  node.controller ?? "–",
  format.number(node.leads),
  format.number(node.holds),
  format.bytes(node.size_bytes),
  format.bytes(node.free_bytes),
];

export function brokersPage({ show, guard, signal }, broker = "") {
  let brokers;
  let view;
  let failure;
  let filter = fromAddress("filter");
  render();
  poll(signal, 2000, () =>
    guard(async () => {
      ({ brokers } = await get("brokers"));
      render();
    }),
  );
  // The list must stay readable while the chosen broker is down, or its settings may not be read.
  const refresh = poll(signal, 3000, async () => {
    failure = await get("broker/settings", { broker }).then(
      (found) => {
        view = found;
      },
      (error) => error,
    );
    render();
  });

  function render() {
    const onchange = (text) => {
      filter = text;
      render();
    };
    const originOf = ({ source, value_in_force: inForce }) =>
      [ORIGINS[source], inForce !== null && `${inForce || "no value"} is in force`].filter(Boolean).join("; ");
    const legend = view?.knows_values_in_force ? AGREEMENT : `${AGREEMENT} ${UNKNOWN_AGREEMENT}`;
    const entries = view?.configs.toSorted((a, b) => isDynamic(b) - isDynamic(a));
    show(
      heading("Brokers"),
      card("All brokers", null, brokers ? table(COLUMNS, brokers.map(brokerRow)) : h("p.muted.loading", "Loading…")),
      failure
        ? card("Settings", null, notice("warn", failure.message))
        : view && settingsCard(`Settings of broker ${view.broker}`, entries, { filter, onchange, edit, originOf }),
      !failure && entries?.some((entry) => entry.is_agreed) && h("p.legend", legend),
    );
  }

  function edit(entry) {
    const own = String(view.broker);
    const scopes = [
      ["", "all brokers that have no value of their own"],
      ...(entry.is_agreed ? [] : [[own, `broker ${own} only`]]),
    ];
    const scopeInUse = entry.source === "DYNAMIC_BROKER" ? own : "";
    const fields = [
      valueFields(entry),
      field("For", select("scope", scopes, scopeInUse)),
      isDynamic(entry) && checkbox(`Remove the value that is ${ORIGINS[entry.source]}`, { name: "reset" }),
    ];
    const save = settingsSaver("broker/configure");
    dialog(entry.name, "Save", fields, async ({ value, scope, reset, confirmed }) => {
      if (entry.is_sensitive && !value && !reset) throw new Error("Type the new value");
      const change = { broker: reset ? scopeInUse : scope, configs: { [entry.name]: reset ? null : value } };
      const question = await save(change, confirmed);
      if (question) return question;
      toast(`Saved ${entry.name}${scopeInUse && !scope && !reset ? `, but broker ${own} keeps its own value` : ""}`);
      // Apache Kafka applies a value a moment after its response.
      setTimeout(refresh, 500);
    });
  }
}
