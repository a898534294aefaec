// The frame of the console: navigation, the health verdict, the theme and the token.

import { accessPage } from "./access.js";
import { get, hasToken, poll, setToken } from "./api.js";
import { brokersPage } from "./brokers.js";
import { clusterPage } from "./cluster.js";
import { clusterName, clusterSwitcher, loadClusters } from "./clusters.js";
import { h, update } from "./dom.js";
import { faultsPage } from "./faults.js";
import { groupPage, groupsPage, transactionsPage } from "./groups.js";
import { outageNotice, verdictPill } from "./health.js";
import { mayStopWriting } from "./scan.js";
import { subjectPage, subjectsPage } from "./schemas.js";
import { searchPage } from "./search.js";
import { topicPage, topicsPage } from "./topics.js";
import { card, field, notice, pill, valuesOf } from "./widgets.js";

const THEME_KEY = "blumfeld.theme";
/** Section -> its title, its page, and the page of one of its items. */
const SECTIONS = {
  cluster: ["Cluster", clusterPage],
  topics: ["Topics", topicsPage, topicPage],
  search: ["Search", searchPage],
  schemas: ["Schemas", subjectsPage, subjectPage],
  groups: ["Groups", groupsPage, groupPage],
  transactions: ["Transactions", transactionsPage],
  access: ["Access", accessPage],
  brokers: ["Brokers", brokersPage],
  faults: ["Faults", faultsPage],
};

const main = document.getElementById("page");
const outage = h("div.failure");
let section = "cluster";
let pageTitle = "";
let status = { verdict: "connecting", bootstrap_servers: "", problems: [] };
let current = new AbortController();

function showHeader() {
  const tab = ([name, [title]]) => h("a", { href: `#/${name}`, "aria-current": name === section && "page" }, title);
  const sections = Object.entries(SECTIONS).filter(([name]) => name !== "faults" || status.has_faults);
  document.title = [pageTitle, clusterName(), "Blumfeld"].filter(Boolean).join(" · ");
  update(
    document.getElementById("header"),
    h("a.brand", { href: "#/cluster" }, h("img", { src: "logo.svg", alt: "" }), "Blumfeld"),
    clusterSwitcher(section === "faults" ? "cluster" : section),
    h("nav", { "aria-label": "Sections" }, sections.map(tab)),
    h("span.address", status.bootstrap_servers),
    status.read_only && pill("read-only"),
    h("a.verdict", { href: "#/cluster", title: status.problems.join("\n") }, verdictPill(status)),
    h("button.theme", { onclick: toggleTheme, "aria-label": "Switch between light and dark" }, "◐"),
  );
}

function showStatus(latest) {
  status = { ...status, ...latest };
  document.body.classList.toggle("read-only", status.read_only === true);
  showHeader();
  showOutage();
}

/** The cluster page has its own summary. */
function showOutage() {
  const isShown = section !== "cluster";
  update(outage, isShown && outageNotice(status));
  main.classList.toggle("outdated", isShown && status.verdict === "unreachable");
}

function applyTheme(theme) {
  document.documentElement.dataset.theme =
    theme ?? (matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light");
}

function toggleTheme() {
  localStorage.setItem(THEME_KEY, document.documentElement.dataset.theme === "dark" ? "light" : "dark");
  applyTheme(localStorage.getItem(THEME_KEY));
}

function askForToken() {
  current.abort();
  const onsubmit = (event) => {
    event.preventDefault();
    setToken(
      valuesOf(event.target)
        .token.trim()
        .replace(/.*#token=/, ""),
    );
    navigate();
  };
  showStatus({ verdict: "locked" });
  const advice = h(
    "p",
    "The console printed its token when it started. With Compose, see ",
    h("code", "docker compose logs console"),
  );
  const form = h(
    "form.fields",
    { onsubmit },
    field("Token", h("input", { name: "token", type: "password", required: true })),
    h("button.primary", "Open"),
  );
  const refusal = hasToken() && notice("bad", "the token is wrong, or the console has got a new one since");
  main.replaceChildren(card("This console needs a token", null, advice, refusal, form));
}

/** Return what a page needs: functions to show content and report errors, and a signal that ends the page. */
function pageContext(signal) {
  const failure = h("div.failure");
  const content = h("div.stack");
  main.replaceChildren(outage, failure, content);
  showOutage();
  /** Run a step that loads data. If it fails, show the error and gray out the content, which is now out of date. */
  async function guard(step) {
    let error;
    await step().catch((caught) => (error = caught));
    if (signal.aborted) return;
    if (error?.code === "TOKEN_REQUIRED") return askForToken();
    if (error?.status === 0) showStatus({ verdict: "disconnected" });
    if (error && error.status == null) reportError(error);
    update(failure, error && !status.problems.includes(error.message) && notice("bad", error.message));
    content.classList.toggle("stale", Boolean(error));
  }
  return { signal, guard, showStatus, show: (...children) => update(content, children) };
}

function navigate() {
  if (location.hash.startsWith("#token=")) {
    setToken(location.hash.slice("#token=".length));
    history.replaceState(null, "", location.pathname);
  }
  current.abort();
  document.querySelector("dialog")?.close();
  current = new AbortController();
  const [, address, query] = /^#?\/?([^?]*)(.*)$/.exec(location.hash);
  const [name, ...path] = address.split("/").map(decodePart);
  section = Object.hasOwn(SECTIONS, name) ? name : "cluster";
  const [title, listPage, itemPage] = SECTIONS[section];
  pageTitle = (itemPage && path[0]) || title;
  showHeader();
  // The page's own requests report a missing token or a stopped server.
  poll(current.signal, 2000, () => loadClusters().then(showHeader, () => {}));
  const context = { ...pageContext(current.signal), query: Object.fromEntries(new URLSearchParams(query)) };
  (path[0] && itemPage ? itemPage : listPage)(context, ...path);
  if (section !== "cluster") {
    const onError = (error) =>
      error.code === "TOKEN_REQUIRED" ? askForToken() : showStatus({ verdict: "disconnected" });
    poll(current.signal, 2000, () => get("status").then(showStatus, onError));
  }
}

function decodePart(part) {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

applyTheme(localStorage.getItem(THEME_KEY));
addEventListener("hashchange", ({ oldURL }) => {
  if (!mayStopWriting()) return oldURL && history.replaceState(null, "", oldURL);
  navigate();
  main.focus({ preventScroll: true });
});
navigate();
