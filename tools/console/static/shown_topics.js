// The id of each topic as its page has shown it. A change with that id reaches no later topic of the same name.

import { get } from "./api.js";
import { toast } from "./widgets.js";

/** Name -> the id, or a promise of it. */
const shown = new Map();

export const noteShown = (name, id) => shown.set(name, id);

/** Until a tab shows records, the page stands for the topic that existed when it was opened. */
export function noteOpened(name) {
  const id = get("topic/identity", { name }).then(({ topic_id: topicId }) => topicId);
  // A click reports the error.
  id.catch(() => {});
  noteShown(name, id);
}

/** Return a click handler that passes the shown id to `open`. */
export const withShownId = (name, open) => () =>
  Promise.resolve(shown.get(name)).then(open, (error) => toast(`${error.message.split(" -> ")[0]}; reload the page`));
