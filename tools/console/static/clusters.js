// The name of the page's cluster, and the links to the console's other clusters. Each has a page of its own.

import { get } from "./api.js";
import { h } from "./dom.js";

let known;

/** Empty for a console's single cluster without a name, and until `loadClusters` has succeeded. */
export const clusterName = () => known?.name ?? "";

/** The console's options, such as --registry, do not apply to a cluster of --cluster. */
export const isFurtherCluster = () => known?.names.indexOf(known.name) > 0;

/**
 * Call this repeatedly, as a console that is started again may have other clusters. A page at the console's root moves
 * to its cluster's own address, so that neither its requests nor a shared link reach another first cluster later.
 */
export async function loadClusters() {
  known = await get("clusters");
  const own = `clusters/${known.name}/`;
  if (known.name && !new URL(".", location).pathname.endsWith(`/${own}`)) {
    history.replaceState(null, "", own + location.hash);
  }
}

/** The links lead to `section` of each cluster. They are relative, as a proxy may serve the console below a path. */
export function clusterSwitcher(section) {
  if (!clusterName()) return null;
  const { name, names } = known;
  const label = [h("span.hidden", "Cluster "), name];
  if (names.length === 1) return h("b.clusters", { "data-key": "clusters" }, label);
  const link = (each) => h("a", { href: `../${each}/#/${section}`, "aria-current": each === name && "true" }, each);
  const summary = h("summary", { title: name }, label);
  return h("details.clusters", { "data-key": "clusters" }, summary, h("div", names.map(link)));
}

function closeSwitcher() {
  document.querySelector("details.clusters")?.removeAttribute("open");
}

addEventListener("click", (event) => event.target.closest(".clusters summary") || closeSwitcher());
addEventListener("keydown", (event) => event.key === "Escape" && closeSwitcher());
