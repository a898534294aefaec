// The dialogs that check, register and delete schemas, and set levels.

import { post } from "./api.js";
import { h } from "./dom.js";
import { LEVELS, levelInWords, TYPES, versionAddress } from "./schema_text.js";
import { confirmByName, dialog, field, notice, pairs, select, toast } from "./widgets.js";

const AFTER_DELETING = "Existing records can still be decoded, but a producer that only looks up its schema fails.";

export function checkChange(subject) {
  dialog(`Check a change of ${subject.name}`, "Check", schemaFields(subject), async (values) => {
    const { reasons } = await post("subject/check", requestOf(subject, values));
    return reasons.length > 0 ? notice("bad", ...reasons) : notice("good", "the schema is compatible");
  });
}

/** `subject` is the version to start from, or has only a suggested name. */
export function registerSchema(subject) {
  const naming = h(
    "div.fields",
    field("Subject", h("input", { name: "name", value: subject.name, placeholder: "TOPIC-value", required: true })),
    field("Format", select("type", Object.entries(TYPES))),
  );
  const title = subject.version ? `New version of ${subject.name}` : "Register a schema";
  dialog(title, "Register", [!subject.version && naming, schemaFields(subject)], async (values) => {
    const { reasons, name, version, id } = await post("subject/register", requestOf(subject, values));
    if (reasons) return notice("bad", ...reasons);
    toast(`The subject ${name} has this schema as version ${version}, with id ${id}`);
    location.hash = versionAddress(name, version);
  });
}

function schemaFields({ text, references = [] }) {
  const lines = references.map((each) => `${each.name}=${each.subject}@${each.version}`).join("\n");
  return [
    field("Schema", h("textarea.wide", { name: "text", rows: 16, spellcheck: "false", required: true }, text)),
    field("References, one NAME=SUBJECT@VERSION per line", h("textarea", { name: "references", rows: 2 }, lines)),
  ];
}

function requestOf({ name, type }, values) {
  const references = pairs(values.references).map(([imported, source]) => {
    const [, subject, version] = /^(.+)@(\d+)$/.exec(source.trim()) ?? [];
    if (!subject) throw new Error(`"${source}" is not SUBJECT@VERSION`);
    return { name: imported, subject, version };
  });
  return { name, type, ...values, references };
}

/** Without `name`, set the default. */
export function setLevel(name, current, refresh) {
  const meaning = h("p.muted", levelInWords(current));
  const onchange = ({ target }) =>
    meaning.replaceChildren(target.value ? levelInWords(target.value) : "The subject follows the default level.");
  const levels = select(
    "level",
    [...LEVELS.map((each) => [each, each]), ...(name ? [["", "the default level"]] : [])],
    current,
    { onchange },
  );
  dialog(
    `Compatibility of ${name || "subjects without their own level"}`,
    "Set",
    [field("Level", levels), meaning],
    async ({ level }) => {
      await post("subject/level", { name, level, is_default: !level });
      refresh();
    },
  );
}

export function deleteSubject(name) {
  confirmByName("Delete", name, `All versions are deleted. ${AFTER_DELETING}`, async () => {
    await post("subject/delete", { name });
    toast(`Deleted ${name}`);
    location.hash = "#/schemas";
  });
}

export function deleteVersion({ name, version, versions }) {
  dialog(`Delete version ${version} of ${name}`, "Delete", h("p", AFTER_DELETING), async () => {
    await post("subject/delete", { name, version });
    toast(`Deleted version ${version} of ${name}`);
    const newest = versions.findLast((each) => each !== version);
    location.hash = newest ? versionAddress(name, newest) : "#/schemas";
  });
}
