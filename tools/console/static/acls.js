// The ACL entries, the check of an access, and the recent denials with their cures.

import { fromAddress } from "./address.js";
import { get, poll, post } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import {
  card,
  changeButton,
  checkbox,
  dialog,
  empty,
  field,
  notice,
  pager,
  search,
  select,
  table,
  toast,
} from "./widgets.js";

const ROLES = [
  ["PRODUCER", "produce: write, describe and create"],
  ["CONSUMER", "consume: read and describe, as a group"],
];
const COLUMNS = ["User", "Permission", "Operation", "Resource", "From"];

const words = (name) => name.toLowerCase().replaceAll("_", " ");
const verdict = (isAllowed, text) => h("span.pill", { class: isAllowed ? "good" : "bad" }, text);

function entryRow(entry) {
  const kind = words(entry.resource_type);
  const isPrefix = entry.pattern_type === "PREFIXED";
  let resource = [isPrefix ? `every ${kind} that begins with ` : `${kind} `, h("code", entry.resource_name)];
  if (entry.resource_name === "*" && !isPrefix) resource = `every ${kind}`;
  if (entry.resource_type === "CLUSTER") resource = "the cluster";
  return [
    JSON.stringify(entry),
    entry.principal === "User:*" ? "all users" : h("code", entry.principal),
    verdict(entry.permission === "ALLOW", words(entry.permission)),
    words(entry.operation),
    resource,
    entry.host === "*" ? "anywhere" : entry.host,
  ];
}

const entriesTable = (entries) => h("div.wide", table(COLUMNS, entries.map(entryRow)));

/** Return the fields that name an access. `operations` has the operations of each resource type. */
function accessFields(operations) {
  const operation = select("operation", [], null, { onchange: showFields });
  const kinds = Object.keys(operations).map((name) => [name, words(name)]);
  const kind = select("resource_type", kinds, "TOPIC", { onchange: showOperations });
  const name = field("Name", h("input", { name: "name" }));
  const group = field("Group", h("input", { name: "group" }));
  function showFields() {
    name.hidden = kind.value === "CLUSTER";
    group.hidden = operation.value !== "CONSUMER";
  }
  function showOperations() {
    const single = [...operations[kind.value], "ALL"].map((each) => [each, words(each)]);
    const options = kind.value === "TOPIC" ? [...ROLES, ...single] : single;
    operation.replaceChildren(...options.map(([value, text]) => h("option", { value }, text)));
    showFields();
  }
  showOperations();
  const user = field("User", h("input", { name: "user", required: true }));
  return [user, field("Resource", kind), name, field("Operation", operation), group];
}

/** Show the fixes of a denied access, and apply exactly the entries that were shown. */
function confirmCure({ access, fixes }, done) {
  const isRemoval = fixes[0].entries[0].permission === "DENY";
  const effect = isRemoval
    ? "These entries are removed, for every client that they apply to. The client may then still need an allow entry."
    : "These entries are added. Any client can cause a denial, so allow only what you expect of this user.";
  const shown = h("div", entriesTable(fixes[0].entries));
  const onchange = (event) => shown.replaceChildren(entriesTable(fixes[event.target.value].entries));
  const purposes = fixes.map(({ purpose }, index) => [index, purpose]);
  const choice = fixes.length > 1 && field("The client needs", select("fix", purposes, 0, { onchange }));
  const content = [h("p", access), choice, h("p.muted", effect), shown];
  dialog("Fix the denial", isRemoval ? "Remove" : "Allow", content, async ({ fix = 0 }) => {
    await post(isRemoval ? "acls/remove" : "acls/add", { entries: fixes[fix].entries });
    toast(isRemoval ? "Removed the deny entries" : "Added the entries");
    done();
  });
}

/** A cluster without an authorizer is a usual set-up, and not a failure. */
const explainIfDisabled = (show) => (error) => {
  if (error.code !== "SECURITY_DISABLED") throw error;
  show(notice("plain", error.message));
};

export function aclsTab({ show, guard, signal }) {
  const wanted = { search: fromAddress("filter"), page: 0 };
  const ask = (changes) => {
    Object.assign(wanted, changes);
    refresh();
  };
  const refresh = poll(signal, 2000, () => guard(() => get("acls", wanted).then(render, explainIfDisabled(show))));

  function render(view) {
    const row = (entry) => [...entryRow(entry), changeButton("Remove", () => remove(entry), "danger")];
    const tools = [
      search("Search the entries", (text) => ask({ search: text, page: 0 })),
      h("button", { onclick: () => check(view.operations) }, "Check an access"),
      changeButton("Add entries", () => add(view.operations), "primary"),
    ];
    const content = view.total
      ? [h("div.stacked", table([...COLUMNS, "#Change"], view.rows.map(row))), pager(view, (page) => ask({ page }))]
      : empty("No entries", wanted.search ? "Change the search." : "Super users need none.");
    show(card("Entries", tools, h("p.muted", "A deny entry overrides every allow entry."), content));
  }

  function add(operations) {
    const permissions = ["ALLOW", "DENY"].map((each) => [each, words(each)]);
    const fields = [
      h("p.muted", "A * as the user or as a name stands for all."),
      accessFields(operations),
      checkbox("The names are prefixes", { name: "prefixed" }),
      field("Permission", select("permission", permissions)),
      field("Only from these addresses or ranges", h("input", { name: "host", placeholder: "anywhere" })),
    ];
    dialog("Add entries", "Add", fields, async (values) => {
      await post("acls/add", await get("acls/expand", values));
      toast("Added the entries");
      refresh();
    });
  }

  function remove(entry) {
    dialog("Remove the entry", "Remove", entriesTable([entry]), async () => {
      const { removed } = await post("acls/remove", { entries: [entry] });
      toast(removed ? "Removed the entry" : "The entry was removed already");
      refresh();
    });
  }

  function check(operations) {
    const address = h("input", { name: "host", placeholder: "without it, no entry for an address applies" });
    const line = (each) =>
      h(
        "p",
        verdict(each.is_allowed, each.is_allowed ? "allowed" : "denied"),
        ` ${each.access}, because ${each.why}`,
        each.left_out && h("span.muted", `. ${format.sentence(each.left_out)}`),
        each.cures.map((cure) => h("code.command.muted", cure)),
      );
    dialog(
      "Check an access",
      "Check",
      [accessFields(operations), field("The client's address", address)],
      async (values) =>
        h("div.stack.outcome.wide", { role: "status" }, (await get("acls/check", values)).checks.map(line)),
    );
  }
}

export function denialsTab({ show, guard, signal }) {
  let view;
  let filter = fromAddress("filter").toLowerCase();
  const refresh = poll(signal, 2000, () =>
    guard(() =>
      get("acls/denials").then((found) => {
        view = found;
        render();
      }, explainIfDisabled(show)),
    ),
  );

  function render() {
    const row = (each) => [
      each.access,
      each.access,
      verdict(each.is_allowed, each.is_allowed ? "now allowed" : "denied"),
      [format.sentence(each.why), each.cures.map((cure) => h("code.command.muted", cure))],
      format.number(each.denials),
      format.time(each.last_denied_ms),
      each.fixes.length > 0 && changeButton("Fix", () => confirmCure(each, refresh)),
    ];
    const onchange = (text) => {
      filter = text.toLowerCase();
      render();
    };
    const shown = view.checks.filter((each) => each.access.toLowerCase().includes(filter));
    show(
      card(
        "Recent denials",
        search("Search the denials", onchange),
        h("p.muted", "Each broker in service remembers only its newest denials since its start."),
        view.problems.length > 0 && notice("warn", ...view.problems),
        shown.length
          ? table(["Access", "State", "Reason and fix", "~#Denials", "~#Last", "#Change"], shown.map(row))
          : empty("No denials", filter ? "Change the search." : "A client that is denied appears here."),
      ),
    );
  }
}
