// Requests to the console's server.

const TOKEN_KEY = "blumfeld.token";
const CLUSTER_HEADER = "X-Blumfeld-Cluster";
/** The id of the first cluster that this page has shown. The server refuses its changes of any other. */
let clusterId;

export class ApiError extends Error {
  /** `code` is TOKEN_REQUIRED, the name of a Kafka error, or missing. */
  constructor(status, message, code) {
    super(message);
    this.status = status;
    this.code = code;
  }
}

export const hasToken = () => Boolean(localStorage.getItem(TOKEN_KEY));

export const setToken = (token) => localStorage.setItem(TOKEN_KEY, token);

export const get = (path, parameters = {}) => request(`api/${path}?${new URLSearchParams(parameters)}`, {});

export const post = (path, body = {}) => request(`api/${path}`, { method: "POST", body: JSON.stringify(body) });

async function request(url, options) {
  const token = encodeURIComponent(localStorage.getItem(TOKEN_KEY) || "none");
  const headers = { "Content-Type": "application/json", "X-Blumfeld-Token": token };
  if (clusterId) headers[CLUSTER_HEADER] = clusterId;
  // fetch refuses an address with a user and a password, which a relative one would inherit from the page.
  const address = new URL(url, location.origin + location.pathname);
  let response;
  try {
    response = await fetch(address, { ...options, headers, signal: AbortSignal.timeout(70_000) });
  } catch {
    throw new ApiError(0, "The console's server does not respond -> start it again: blumfeld up, or blumfeld console");
  }
  clusterId ??= response.headers.get(CLUSTER_HEADER);
  const body = await response.json().catch(() => undefined);
  if (body === undefined || (!response.ok && !body?.error)) {
    const advice = response.status === 401 ? " -> reload the page, and sign in to the proxy" : "";
    throw new ApiError(502, `The console's server or a proxy failed with status ${response.status}${advice}`);
  }
  if (!response.ok) throw new ApiError(response.status, body.error, body.code);
  return body;
}

/** Run a step of `poll` whose cost grows with the cluster, and return a pause that limits its share of the time. */
export async function paced(step) {
  const began = performance.now();
  await step();
  return Math.min(30_000, Math.max(3000, 5 * (performance.now() - began)));
}

/** Call `step` now and again `intervalMs` after each call, while the tab is visible and until `signal` is aborted. */
export function poll(signal, intervalMs, step) {
  let wake = () => {};
  let again = false;
  const pollNow = () => {
    again = true;
    wake();
  };
  document.addEventListener("visibilitychange", pollNow, { signal });
  (async () => {
    while (!signal.aborted) {
      again = false;
      const delayMs = document.hidden ? intervalMs : ((await step()) ?? intervalMs);
      if (again) continue;
      await new Promise((resolve) => {
        wake = resolve;
        setTimeout(resolve, delayMs);
      });
    }
  })();
  return pollNow;
}
