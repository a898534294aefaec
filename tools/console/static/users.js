// The users who log in with a password.

import { fromAddress } from "./address.js";
import { get, poll, post } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { card, changeButton, confirmByName, dialog, empty, field, search, table, toast } from "./widgets.js";

const ROWS_MAX = 200;

const passwordFields = () =>
  Object.entries({ password: "Password", again: "Password again" }).map(([name, label]) =>
    field(label, h("input", { name, type: "password", required: true, autocomplete: "new-password" })),
  );

function passwordOf({ password, again }) {
  if (password !== again) throw new Error("The two passwords differ");
  return password;
}

export function usersTab({ show, guard, signal }) {
  let users;
  let filter = fromAddress("filter").toLowerCase();
  const refresh = poll(signal, 2000, () =>
    guard(async () => {
      ({ users } = await get("users"));
      render();
    }),
  );

  function render() {
    const row = ({ name, mechanisms, is_own: isOwn }) => [
      name,
      name,
      mechanisms.join(", "),
      isOwn
        ? h("span.muted", "the console's own user")
        : h(
            "div.tools",
            changeButton("Change password", () => changePassword(name)),
            changeButton("Delete", () => remove(name), "danger"),
          ),
    ];
    const onchange = (text) => {
      filter = text.toLowerCase();
      render();
    };
    const found = users.filter(({ name }) => name.toLowerCase().includes(filter));
    show(
      card(
        "Users with a password",
        [search("Search the users", onchange), changeButton("Create user", create, "primary")],
        found.length
          ? table(["User", "~Logs in by", "#Change"], found.slice(0, ROWS_MAX).map(row))
          : empty("No users", filter ? "Change the search." : "Only users with SCRAM credentials are listed."),
        found.length > ROWS_MAX &&
          h("p.muted", `The first ${ROWS_MAX} of ${format.count(found.length, "user")}. Search for the others.`),
      ),
    );
  }

  function create() {
    const name = field("Name", h("input", { name: "name", required: true, autocomplete: "off" }));
    dialog("Create a user", "Create", [name, passwordFields()], async (values) => {
      await post("user/create", { name: values.name, password: passwordOf(values) });
      toast(`Created the user ${values.name}`);
      refresh();
    });
  }

  function changePassword(name) {
    dialog(`Change the password of ${name}`, "Change", passwordFields(), async (values) => {
      await post("user/password", { name, password: passwordOf(values) });
      toast(`Changed the password of ${name}`);
    });
  }

  function remove(name) {
    const consequence =
      "The user can no longer authenticate, and Blumfeld closes its connections; on Apache Kafka they keep working. Its ACLs and quotas are kept.";
    confirmByName("Delete", name, consequence, async () => {
      const { has_acls: hasAcls } = await post("user/delete", { name });
      toast(`Deleted ${name}${hasAcls ? ". Its ACLs remain, and would apply to a new user with this name" : ""}`);
      refresh();
    });
  }
}
