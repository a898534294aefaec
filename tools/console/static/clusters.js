// The name of the page's cluster, and the links to the console's other clusters. Each has a page of its own.

import { get } from "./api.js";
import { h } from "./dom.js";

let known;

/** Empty for a console's single cluster without a name, and until `loadClusters` has succeeded. */
export const clusterName = () => known?.name ?? "";

/** Call this repeatedly, as a console that is started again may have another cluster at this address. */
export async function loadClusters() {
  known = await get("clusters");
}

/** The links lead to `section` of each cluster. They are relative, as a proxy may serve the console below a path. */
export function clusterSwitcher(section) {
  if (!clusterName()) return null;
  const { name, names } = known;
  const label = [h("span.hidden", "Cluster "), name];
  if (names.length === 1) return h("b.clusters", { "data-key": "clusters" }, label);
  const base = location.pathname.endsWith(`/clusters/${name}/`) ? "../" : "clusters/";
  const link = (each) => h("a", { href: `${base}${each}/#/${section}`, "aria-current": each === name && "true" }, each);
  return h("details.clusters", { "data-key": "clusters" }, h("summary", label), h("div", names.map(link)));
}

function closeSwitcher() {
  document.querySelector("details.clusters")?.removeAttribute("open");
}

addEventListener("click", (event) => event.target.closest(".clusters summary") || closeSwitcher());
addEventListener("keydown", (event) => event.key === "Escape" && closeSwitcher());
