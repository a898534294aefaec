// The subjects of the schema registry, and one subject with its versions.

import { get, poll, post } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { card, dialog, empty, field, heading, link, notice, pill, search, sorting, table } from "./widgets.js";

const TYPES = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" };
const LEVELS = {
  BACKWARD: "A new version must read the data of",
  FORWARD: "The data of a new version must be readable with",
  FULL: "A new version must be compatible in both directions with",
};

export const typeName = (type) => TYPES[type] ?? type;

export function subjectsPage({ show, guard, signal }) {
  let filter = "";
  const order = sorting(
    {
      Subject: (each) => each.name,
      Format: (each) => each.type,
      "Latest version": (each) => each.version,
      Id: (each) => each.id,
    },
    () => refresh(),
  );
  const refresh = poll(signal, 5000, () => guard(async () => render(await get("subjects", { filter }))));

  function render({ has_registry: hasRegistry, subjects, total }) {
    if (!hasRegistry) {
      const advice = ["Start the console with ", h("code", "--registry URL"), "."];
      return show(heading("Schemas"), card("Subjects", null, empty("No schema registry is known", advice)));
    }
    const onFilter = (text) => {
      filter = text;
      refresh();
    };
    const row = ({ name, type, version, id }) => [name, link("schemas", name), typeName(type), version, id];
    show(
      heading("Schemas"),
      card(
        "Subjects",
        search("Filter subjects", onFilter),
        subjects.length > 0
          ? table(["Subject", "Format", "#Latest version", "#Id"], order.sorted(subjects).map(row), order)
          : filter
            ? empty("No subject matches", "Change the filter.")
            : empty("No subjects yet", "Add one: ", h("code", "blumfeld schema register TOPIC-value FILE")),
        total > subjects.length &&
          h("div.pager", `${subjects.length} of ${format.count(total, "subject")}; filter to find the others`),
      ),
    );
  }
}

export function subjectPage({ show, guard, signal }, name, version = "") {
  poll(signal, 5000, () => guard(async () => render(await get("subject", { name, version }))));

  function render(subject) {
    const onchange = (event) => (location.hash = versionAddress(name, event.target.value));
    const option = (value) => h("option", { value, selected: value === subject.version }, `Version ${value}`);
    const line = (text) => h("span", { class: { "+": "added", "-": "removed", "@": "muted" }[text[0]] }, `${text}\n`);
    const reference = (each) =>
      h(
        "p",
        `Imports ${each.name} from `,
        h("a", { href: versionAddress(each.subject, each.version) }, `${each.subject}, version ${each.version}`),
      );
    show(
      heading(name, h("button.primary", { onclick: () => checkChange(subject) }, "Check a change")),
      h("p", pill(subject.compatibility), " ", levelInWords(subject.compatibility)),
      subject.previous &&
        card(
          `Changes since version ${subject.previous}`,
          null,
          subject.difference.length > 0
            ? h("pre", { tabindex: 0 }, subject.difference.map(line))
            : h("p.muted", "The text is the same."),
        ),
      card(
        "Schema",
        [
          h("span.muted", `${typeName(subject.type)}, id ${subject.id}`),
          h("select", { onchange, "aria-label": "Version" }, subject.versions.toReversed().map(option)),
        ],
        subject.references.map(reference),
        h("pre", { tabindex: 0 }, subject.text),
      ),
    );
  }

  function checkChange(subject) {
    const fields = field("Schema", h("textarea", { name: "text", rows: 16, spellcheck: "false" }, subject.text));
    dialog(`Check a change of ${name}`, "Check", fields, async ({ text }) => {
      const { reasons } = await post("subject/check", { name, text });
      return reasons.length > 0
        ? notice("bad", ...reasons)
        : notice("good", "the schema is compatible -> add it with blumfeld schema register");
    });
  }
}

const versionAddress = (name, version) => `#/schemas/${encodeURIComponent(name)}/${version}`;

function levelInWords(level) {
  const [direction, transitive] = level.split("_");
  if (!LEVELS[direction]) return level === "NONE" && "Any new version is accepted.";
  return `${LEVELS[direction]} ${transitive ? "all earlier versions" : "the version before it"}.`;
}
