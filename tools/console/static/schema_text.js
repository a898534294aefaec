// The names, links and colours of schemas.

import { h } from "./dom.js";

export const TYPES = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" };
const DIRECTIONS = {
  BACKWARD: "A new version must read the data of",
  FORWARD: "The data of a new version must be readable with",
  FULL: "A new version must be compatible in both directions with",
};
export const LEVELS = [...Object.keys(DIRECTIONS).flatMap((each) => [each, `${each}_TRANSITIVE`]), "NONE"];

/** A string, perhaps as a key of JSON; a literal; or a keyword of Protobuf at the start of its line. */
const TOKEN =
  /("(?:[^"\\\n]|\\.)*":?|\b(?:\d[\d.]*|true|false|null)\b|^ *(?:syntax|edition|package|import|option|message|enum|oneof|map|repeated|optional|required|reserved|extend|service|rpc)\b)/m;
const COLORED_CHARS_MAX = 100_000;

export const typeName = (type) => TYPES[type] ?? type;

export const versionAddress = (name, version, compare) =>
  `#/schemas/${encodeURIComponent(name)}/${version}${compare ? `?compare=${compare}` : ""}`;

export const versionLink = (name, version) =>
  h("a", { href: versionAddress(name, version) }, `${name}, version ${version}`);

export function levelInWords(level) {
  const [direction, transitive] = level.split("_");
  if (!DIRECTIONS[direction]) return level === "NONE" && "Any new version is accepted.";
  return `${DIRECTIONS[direction]} ${transitive ? "all earlier versions" : "the version before it"}.`;
}

export function colored(text) {
  if (text.length > COLORED_CHARS_MAX) return text;
  const kind = (token) =>
    token.endsWith('"') ? "json-string" : /^(\d|true|false|null)/.test(token) ? "json-literal" : "json-key";
  return text.split(TOKEN).map((part, index) => (index % 2 ? h("span", { class: kind(part) }, part) : part));
}
