// The faults of a local cluster's fault proxy, which also supplies the choices and checks each fault.

import { get, poll, post } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { card, changeButton, dialog, empty, field, heading, pill, select, table, toast } from "./widgets.js";

const COLUMNS = ["Fault", "Requests", "~#After", "#Fired", "State", "#Change"];
const SELECTORS = { topic: "Topic", group: "Group", client: "Client id" };
const EFFECTS = {
  delay: "The broker gets the request after the delay.",
  hold: "The broker gets the request when the fault is removed.",
  refuse: "The client gets the error.",
  "lose-response": "The broker does the work, and the connection closes instead of responding.",
};

export function faultsPage({ show, guard, signal }) {
  let choices;
  const refresh = poll(signal, 1000, () =>
    guard(async () => {
      choices ??= await get("fault/choices");
      render(await get("faults"));
    }),
  );

  function render({ faults, proxy_servers: servers }) {
    const row = (fault) => [
      fault.id,
      [
        h("span.muted", `${fault.id} `),
        h("b", fault.action),
        " ",
        fault.delay_ms > 0 ? `${format.number(fault.delay_ms)} ms` : h("code", fault.error),
      ],
      [
        fault.api,
        Object.keys(SELECTORS).map((name) => fault[name] && [h("span.muted", ` ${name} `), h("code", fault[name])]),
      ],
      fault.after > 0 ? `${format.number(fault.passed)} of ${format.number(fault.after)} passed` : "–",
      [format.number(fault.fired), fault.count > 0 && ` of ${format.number(fault.count)}`],
      fault.count > 0 && fault.fired >= fault.count ? pill("used up") : h("span.pill.warn", "active"),
      h(
        "div.tools",
        changeButton("Remove", () => clear({ id: fault.id }), "danger"),
      ),
    ];
    show(
      heading("Faults", changeButton("Add fault", add, "primary")),
      card(
        "Faults of requests",
        faults.length > 0 && changeButton("Remove all", () => clear({}), "danger"),
        h(
          "p.muted",
          "Faults apply to clients with the bootstrap servers ",
          h("code", servers),
          ". The console and its test load bypass the proxy. The oldest matching fault applies.",
        ),
        faults.length
          ? table(COLUMNS, faults.map(row))
          : empty("No faults", "A fault delays, holds or refuses chosen requests, or loses their responses."),
      ),
    );
  }

  async function clear(chosen) {
    const removed = ({ faults }) => `Removed ${format.count(faults.length, "fault")}`;
    toast(await post("fault/clear", chosen).then(removed, (error) => error.message));
    refresh();
  }

  function add() {
    const options = (names) => names.map((name) => h("option", name));
    const input = (name, placeholder, more) => h("input", { name, placeholder, autocomplete: "off", ...more });
    const [action, api, error] = ["action", "api", "error"].map((name) => select(name, [], "", { onchange: adapt }));
    const [topic, group, client] = Object.keys(SELECTORS).map((name) => input(name, "any"));
    const delay = input("delay", "such as 500ms", { required: true });
    const effect = h("p.muted");
    const fields = [
      h("div.fields", field("Action", action), field("API", api)),
      effect,
      field("Delay", delay),
      field("Error", error),
      h(
        "div.fields",
        [topic, group, client].map((each) => field(SELECTORS[each.name], each)),
      ),
      h(
        "div.fields",
        field("After: requests that pass first", input("after", "0", { type: "number", min: 0 })),
        field("Count: requests with the fault", input("count", "until removed", { type: "number", min: 1 })),
      ),
    ];

    function offer(element, names) {
      const chosen = element.value;
      element.replaceChildren(...options(names));
      if (names.includes(chosen)) element.value = chosen;
    }

    /** Offer only what the chosen action and API take. A disabled field is not sent. */
    function adapt() {
      const refuses = action.value === "refuse";
      offer(
        api,
        Object.keys(choices.apis).filter((name) => !refuses || choices.apis[name].errors.length),
      );
      const { errors, selectors } = choices.apis[api.value];
      offer(error, errors);
      effect.textContent = EFFECTS[action.value];
      for (const each of [topic, group]) each.disabled = !selectors.includes(each.name);
      error.disabled = !refuses;
      delay.disabled = action.value !== "delay";
      for (const each of [topic, group, error, delay]) each.parentElement.hidden = each.disabled;
    }

    offer(action, choices.actions);
    adapt();
    dialog("Add a fault", "Add", fields, async (values) => {
      // No topic's name has a space, and the list would not show one.
      const { id } = await post("fault/add", { ...values, topic: values.topic?.trim() });
      toast(`Added fault ${id}`);
      refresh();
    });
  }
}
