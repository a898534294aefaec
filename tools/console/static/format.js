// Formats numbers, times and payloads as text.

const UNKNOWN = "–";
const UNITS_MS = { day: 86_400_000, hour: 3_600_000, minute: 60_000, second: 1000 };

export const number = (value) => (value == null ? UNKNOWN : value.toLocaleString("en-US"));

/** A sum that lacks some of its parts is a lower bound. */
export const sum = (value, isPartial) => (isPartial && value != null ? `at least ${number(value)}` : number(value));

/** A lag with an upper bound is a range. */
export function lag(least, most, isPartial) {
  if (most == null) return sum(least, isPartial);
  return most > (least ?? 0) ? `${number(least ?? 0)} to ${number(most)}` : number(most);
}

export const count = (value, noun) => `${number(value)} ${noun}${value === 1 ? "" : "s"}`;

export function bytes(size) {
  if (size == null) return UNKNOWN;
  const power = Math.min(4, Math.floor(Math.log2(size || 1) / 10));
  return `${(size / 1024 ** power).toFixed(power ? 1 : 0)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

export const duration = (ms) => (ms < 10_000 ? `${number(Math.round(ms))} ms` : `${number(Math.round(ms / 1000))} s`);

/** A time span in its largest whole unit, such as "3 hours". */
export function age(ms) {
  const [unit, size] = Object.entries(UNITS_MS).find(([, each]) => ms >= each) ?? ["second", 1000];
  return count(Math.floor(ms / size), unit);
}

/** The local time with milliseconds, preceded by the date unless it is today. */
export function time(ms) {
  const date = new Date(ms);
  if (ms < 0 || Number.isNaN(date.getTime())) return UNKNOWN;
  const clock = date.toLocaleTimeString("en-GB", {
    hour: "2-digit",
    minute: "2-digit",
    second: "2-digit",
    fractionalSecondDigits: 3,
  });
  return date.toDateString() === new Date().toDateString() ? clock : `${day(date)} ${clock}`;
}

export const day = (date) => date.toLocaleDateString("sv");

export const ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;

/** A time with its date and zone. */
export const moment = (ms) => `${new Date(ms).toLocaleString("sv")} (${ZONE})`;

/** Return a setting's value in a larger unit, such as "7 days", or nothing. */
export function inLargerUnit(key, value) {
  const amount = Number(value);
  if (!Number.isSafeInteger(amount) || amount < 1000) return null;
  if (key.endsWith(".bytes")) return bytes(amount);
  const [unit, ms] = Object.entries(UNITS_MS).find(([, each]) => amount % each === 0) ?? [];
  return key.endsWith(".ms") && unit && count(amount / ms, unit);
}

/**
 * Read a typed date or time without a zone in the zone of `time`, and return it in UTC. Other text is unchanged, and so
 * is a date that does not exist, which the server refuses.
 */
export function withZone(text) {
  const pattern = /^(?:(\d{4})-?(\d\d)-?(\d\d)(?:[T ](?=\d)|$))?(?:(\d\d)(?::?(\d\d)(?::?(\d\d(?:[.,]\d+)?))?)?)?$/;
  const [, year, month, date, hours, minutes = "00", seconds = "00"] = pattern.exec(text?.trim()) ?? [];
  // Digits alone are an offset.
  if (!/\d[-:T ]\d/.test(text) || !(year || hours)) return text;
  const typed = year ? `${year}-${month}-${date}` : day(new Date());
  const parsed = new Date(`${typed}T${hours ?? "00"}:${minutes}:${seconds.replace(",", ".")}`);
  return !Number.isNaN(parsed.getTime()) && day(parsed) === typed ? parsed.toISOString() : text;
}

export const sentence = (text) => text.replace(/^[a-z](?=[a-z]* )/, (first) => first.toUpperCase());

export function hexDump(hex) {
  const lines = hex.match(/.{1,32}/g) ?? [];
  const ascii = (pair) => (pair >= "20" && pair <= "7e" ? String.fromCharCode(parseInt(pair, 16)) : ".");
  return lines
    .map((line, index) => {
      const pairs = line.match(/../g);
      return `${(index * 16).toString(16).padStart(6, "0")}  ${pairs.join(" ").padEnd(47)}  ${pairs.map(ascii).join("")}`;
    })
    .join("\n");
}

/**
 * Return the [kind, text] tokens of an indented copy of a JSON object or array, or null for other text. The tokens come
 * from the text itself, because parsing would round large numbers and drop repeated keys.
 */
export function jsonTokens(text) {
  try {
    if (typeof JSON.parse(text) !== "object") return null;
  } catch {
    return null;
  }
  const words = text.match(/"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+/g);
  let depth = 0;
  const newline = () => `\n${"  ".repeat(Math.min(depth, 20))}`;
  return words.map((word, index) => {
    if (word === "{" || word === "[") depth++;
    if (word === "}" || word === "]") depth--;
    if (word === "{" || word === "[" || word === ",") return ["", word + newline()];
    if (word === "}" || word === "]") return ["", newline() + word];
    if (word === ":") return ["", ": "];
    return [words[index + 1] === ":" ? "json-key" : word[0] === '"' ? "json-string" : "json-literal", word];
  });
}
