// The subjects of the schema registry, and one subject with its versions.

import { fromAddress } from "./address.js";
import { get, poll } from "./api.js";
import { isFurtherCluster } from "./clusters.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { checkChange, deleteSubject, deleteVersion, registerSchema, setLevel } from "./schema_changes.js";
import { colored, levelInWords, typeName, versionAddress, versionLink } from "./schema_text.js";
import { card, changeButton, copy, empty, heading, link, pager, pill, search, table, toast } from "./widgets.js";

export const subjectsPage = (page) => subjectsList(page, "");

/** List all subjects, or on a topic's page those of `topic`. */
export function subjectsList({ show, guard, signal }, topic) {
  const query = { filter: fromAddress("filter"), page: 0, topic };
  const refresh = poll(signal, 5000, () => guard(async () => render(await get("subjects", query))));
  const ask = (changes) => {
    Object.assign(query, changes);
    refresh();
  };

  function render(list) {
    if (!list.has_registry) {
      const advice = isFurtherCluster()
        ? ["Give ", h("code", "--cluster"), " a properties file with ", h("code", "schema.registry.url"), "."]
        : ["Start the console with ", h("code", "--registry URL"), "."];
      return show(!topic && heading("Schemas"), card("Subjects", null, empty("No schema registry is known", advice)));
    }
    const row = (each) => [
      each.name,
      link("schemas", each.name),
      typeName(each.type),
      pill(each.compatibility),
      each.version,
      each.id,
    ];
    const register = changeButton(
      "Register schema",
      () => registerSchema({ name: topic && `${topic}-value` }),
      "primary",
    );
    show(
      !topic &&
        heading(
          "Schemas",
          changeButton("Default level", () => setLevel("", list.compatibility, refresh)),
          register,
        ),
      card(
        "Subjects",
        topic ? register : search("Filter subjects", (filter) => ask({ filter, page: 0 })),
        list.subjects.length > 0
          ? table(["Subject", "Format", "~Level", "#Latest version", "~#Id"], list.subjects.map(row))
          : query.filter
            ? empty("No subject matches", "Change the filter.")
            : empty(
                "No subjects yet",
                "Add one: ",
                h("code", `blumfeld schema register ${topic || "TOPIC"}-value FILE`),
              ),
        pager(list, (page) => ask({ page })),
      ),
    );
  }
}

export function subjectPage({ show, guard, signal, query }, name, version = "") {
  const compare = query.compare ?? "";
  const refresh = poll(signal, 5000, () => guard(async () => render(await get("subject", { name, version, compare }))));

  function render(subject) {
    const choice = (label, chosen, addressOf) =>
      h(
        "select",
        { "aria-label": label, onchange: (event) => (location.hash = addressOf(event.target.value)) },
        !chosen && h("option", { selected: true, disabled: true }, "Choose a version"),
        subject.versions
          .toReversed()
          .map((value) => h("option", { value, selected: value === chosen }, `Version ${value}`)),
      );
    const onCopy = () => copy(subject.text, "the schema").catch((error) => toast(error.message));
    show(
      heading(
        [h("a", { href: "#/schemas" }, "Subjects"), h("span.muted", " / "), name],
        h("button", { onclick: () => checkChange(subject) }, "Check a change"),
        changeButton("Set level", () => setLevel(name, subject.compatibility, refresh)),
        changeButton("Delete subject", () => deleteSubject(name), "danger"),
        changeButton("New version", () => registerSchema(subject), "primary"),
      ),
      h("p", pill(subject.compatibility), " ", levelInWords(subject.compatibility)),
      card(
        "Schema",
        [
          h("span.muted", `${typeName(subject.type)}, id ${subject.id}`),
          choice("Version", subject.version, (value) => versionAddress(name, value, compare)),
          h("button", { onclick: onCopy }, "Copy"),
          changeButton("Delete version", () => deleteVersion(subject), "danger"),
        ],
        relations(subject),
        h("pre", { tabindex: 0 }, colored(subject.text)),
      ),
      subject.versions.length > 1 &&
        card(
          "Changes",
          [
            h("span.muted", "Compared with"),
            choice("Compared with", subject.previous, (value) => versionAddress(name, subject.version, value)),
          ],
          subject.previous && (subject.sides.length > 0 ? sideBySide(subject) : h("p.muted", "The text is the same.")),
        ),
    );
  }
}

function relations({ name, topic, references, referrers, referrer_count: referrerCount }) {
  const context = /^:\.[^:]*:/.exec(name)?.[0] ?? "";
  const qualified = (subject) => (subject.startsWith(":.") ? subject : context + subject);
  const lines = [
    topic && ["Describes records of the topic ", link("topics", topic)],
    ...references.map((each) => [`Imports ${each.name} from `, versionLink(qualified(each.subject), each.version)]),
    ...referrers.map((each) => ["Imported by ", each.version ? versionLink(each.name, each.version) : `id ${each.id}`]),
    referrerCount > referrers.length && `Imported by ${format.count(referrerCount - referrers.length, "more schema")}`,
  ].filter(Boolean);
  return (
    lines.length > 0 &&
    h(
      "div.relations",
      lines.map((line) => h("p", line)),
    )
  );
}

function sideBySide({ sides, previous, version }) {
  const cells = (line, change, sign) => [
    h("span.muted.numeric", { class: line && change }, line && `${line[0]} ${change ? sign : " "}`),
    h("span", { class: line && change }, line?.[1]),
  ];
  const row = (each) => [
    cells(each.old, each.changed && "removed", "−"),
    cells(each.new, each.changed && "added", "+"),
  ];
  return h(
    "div.sides",
    [previous, version].map((number) => h("b", `Version ${number}`)),
    sides.map((rows) => [h("hr"), rows.map(row)]),
  );
}
