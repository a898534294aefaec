// Scans that take many requests: counts, exports, tables, replays and files.

import { post } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { notice } from "./widgets.js";

/**
 * Run a scan, and pass each step to `onStep`. `next` returns further arguments for the next step. Return the last step,
 * or null if `signal` stopped the scan.
 */
export async function runScan(path, body, signal, onStep = () => {}, next = () => {}) {
  let step = await post(path, body);
  // A step may wait long for a broker. If the interrupt fails, the step ends by its own timeout.
  const interrupt = () => post("scan/interrupt", { scan: step.scan }).catch(() => {});
  signal?.addEventListener("abort", interrupt);
  try {
    while (!step.is_done && !signal?.aborted) {
      onStep(step);
      step = await post("scan/advance", { ...(await next()), scan: step.scan });
    }
  } finally {
    signal?.removeEventListener("abort", interrupt);
  }
  onStep(step);
  if (step.is_done) return step;
  await post("scan/stop", { scan: step.scan });
  return null;
}

/** The scans that write records. */
const WRITING = ["file/load", "replay/send"];
/** Those of them that are running. */
const writing = new Set();

/** Return true unless records are being written and the user wants that to continue. */
export function mayStopWriting(scans = [...writing]) {
  const running = scans.find((scan) => writing.has(scan));
  if (!running) return true;
  const sent = format.count(running.step?.sent ?? 0, "record");
  return confirm(`${running.label} has not finished: ${sent} sent so far, which stay. Stop it?`);
}

addEventListener("beforeunload", (event) => writing.size > 0 && event.preventDefault());

/** One scan at a time for a page, which ends with `pageSignal`. It calls `render` whenever its state changes. */
export function scanRunner(pageSignal, render) {
  let current = { controller: new AbortController() };
  const changed = (scan) => scan === current && !pageSignal.aborted && render();
  return {
    get isRunning() {
      return Boolean(current.isRunning);
    },

    /** Return the last step, or null if the scan was stopped or has failed. */
    async run(label, path, body, onStep, next) {
      if (!mayStopWriting([current])) return null;
      current.controller.abort();
      const scan = { label, controller: new AbortController(), isRunning: true };
      current = scan;
      if (WRITING.includes(path)) writing.add(scan);
      changed(scan);
      const show = (step) => {
        scan.step = step;
        onStep?.(step);
        changed(scan);
      };
      const signal = AbortSignal.any([pageSignal, scan.controller.signal]);
      signal.addEventListener("abort", () => writing.delete(scan));
      const result = await runScan(path, body, signal, show, next).catch((error) => {
        scan.error = error.message;
        return null;
      });
      scan.isRunning = false;
      writing.delete(scan);
      changed(scan);
      return scan === current ? result : null;
    },

    clear() {
      if (!mayStopWriting([current])) return;
      current.controller.abort();
      current = { controller: new AbortController() };
    },

    /** The progress with a Stop button, or else the outcome with its error or its notes. */
    view() {
      const { label, step, error, isRunning, controller } = current;
      const state = isRunning ? `${label}…` : step?.is_done ? "Done:" : error ? "Last progress:" : "Stopped:";
      const sent = step?.sent > 0 && `sent ${format.count(step.sent, "record")};`;
      return (
        label &&
        h(
          "div.stack",
          { "data-key": "scan" },
          (isRunning || step) &&
            h(
              "div.tools.muted",
              { role: "status" },
              [state, sent, step?.progress].filter(Boolean).join(" "),
              isRunning && h("button", { onclick: () => controller.abort() }, "Stop"),
            ),
          error && notice("bad", error),
          step?.notes?.length > 0 && notice("warn", ...step.notes),
        )
      );
    },
  };
}
