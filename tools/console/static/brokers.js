// The settings of each broker.

import { get, poll } from "./api.js";
import { h } from "./dom.js";
import { settingsCard, settingsSaver, valueFields } from "./settings.js";
import { checkbox, dialog, field, heading, select, toast } from "./widgets.js";

const ORIGINS = {
  DYNAMIC_BROKER: "set for this broker",
  DYNAMIC_DEFAULT_BROKER: "set for all brokers",
  STATIC_BROKER: "from its file",
};

const isDynamic = (entry) => entry.source.startsWith("DYNAMIC");

export function brokersPage({ show, guard, signal }, broker = "") {
  let view;
  let filter = "";
  show(heading("Brokers"));
  const refresh = poll(signal, 3000, () =>
    guard(async () => {
      view = await get("broker/settings", { broker });
      render();
    }),
  );

  function render() {
    const tab = (id) =>
      h("a", { href: `#/brokers/${id}`, "aria-current": id === view.broker && "page" }, `Broker ${id}`);
    const onchange = (text) => {
      filter = text;
      render();
    };
    const entries = view.configs.toSorted((a, b) => isDynamic(b) - isDynamic(a));
    show(
      heading("Brokers"),
      h("nav.tabs", { "aria-label": "Brokers" }, view.brokers.map(tab)),
      settingsCard("Settings", entries, { filter, onchange, edit, originOf: (entry) => ORIGINS[entry.source] }),
    );
  }

  function edit(entry) {
    const own = String(view.broker);
    const scopes = [
      ["", "all brokers that have no value of their own"],
      [own, `broker ${own} only`],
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
