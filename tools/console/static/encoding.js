// The checkboxes that say whether new records are encoded with their topic's schemas.

import { get } from "./api.js";
import { h } from "./dom.js";
import { checkbox } from "./widgets.js";

/** A form opens after this time even if the registry has not responded. The server checks the choice again. */
const PATIENCE_MS = 2000;

/** A part that has a schema is encoded, unless the `last` use of the form chose to send without encoding. */
export async function encodingFields(topic, last, text = "Encode JSON with the schema of") {
  const list = await Promise.race([
    get("subjects", { topic }).catch(() => null),
    new Promise((resolve) => setTimeout(resolve, PATIENCE_MS)),
  ]);
  const onchange = ({ target }) => {
    if (!target.checked) return;
    for (const other of target.name === "unencoded" ? ["encode", "encode_key"] : ["unencoded"])
      target.form.elements[other].checked = false;
  };
  const box = (name, subject) => {
    const hasSchema = list ? list.subjects?.some((each) => each.name === subject) : last[name];
    return checkbox(`${text} ${subject}`, { name, onchange, checked: Boolean(hasSchema) && !last.unencoded });
  };
  return h(
    "div.tools",
    box("encode", `${topic}-value`),
    box("encode_key", `${topic}-key`),
    checkbox("Send without encoding", { name: "unencoded", onchange, checked: last.unencoded }),
  );
}
