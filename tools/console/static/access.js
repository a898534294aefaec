// The frame of the pages about who may do what.

import { aclsTab, denialsTab } from "./acls.js";
import { h } from "./dom.js";
import { quotasTab } from "./quotas.js";
import { usersTab } from "./users.js";
import { heading } from "./widgets.js";

const TABS = {
  acls: ["ACLs", aclsTab],
  denials: ["Denials", denialsTab],
  users: ["Users", usersTab],
  quotas: ["Quotas", quotasTab],
};

export function accessPage(page, wanted) {
  const tab = Object.hasOwn(TABS, wanted) ? wanted : "acls";
  const tabLink = ([name, [title]]) =>
    h("a", { href: `#/access/${name}`, "aria-current": name === tab && "page" }, title);
  const show = (...content) =>
    page.show(heading("Access"), h("nav.tabs", { "aria-label": "Access" }, Object.entries(TABS).map(tabLink)), content);
  show();
  TABS[tab][1]({ ...page, show });
}
