// The filters of a list, which are kept in the page's address, so that Back and a shared link restore them.

const parts = () => /^([^?]*)\??(.*)$/.exec(location.hash).slice(1);

export const fromAddress = (name) => new URLSearchParams(parts()[1]).get(name) ?? "";

/** Empty, false and zero values are removed. This adds no entry to the browser's history. */
export function keepInAddress(values) {
  const [path, query] = parts();
  const parameters = new URLSearchParams(query);
  for (const [name, value] of Object.entries(values)) {
    if (value) parameters.set(name, value);
    else parameters.delete(name);
  }
  history.replaceState(null, "", `${path || "#/"}${parameters.size ? `?${parameters}` : ""}`);
}
