// Reads, writes, compares and prints a resource by the paths of its keys, such as `limits.concurrent`.

/** @typedef {import("../lib/api.js").Resource} Resource */

/** @type {(value: unknown) => value is Resource} */
const isTable = (value) => typeof value === "object" && value !== null && !Array.isArray(value);

/** @type {(value: Maybe<Resource>, path: string) => any} */
export const valueAt = (value, path) => path.split(".").reduce((table, key) => table?.[key], value);

/**
 * `undefined` removes the key, and a table that it leaves empty.
 * @type {(table: Resource, path: string, value: unknown) => void}
 */
export function setAt(table, path, value) {
  const [key, rest] = path.split(/\.(.*)/);
  if (rest) setAt((table[key] ??= {}), rest, value);
  else table[key] = value;
  if (table[key] === undefined || (rest && !Object.keys(table[key]).length)) delete table[key];
}

/**
 * The paths at which two resources differ. Resources have tables one level deep; anything below counts as one value.
 * @type {(old: Resource, now: Resource, above?: string) => string[]}
 */
export function changedPaths(old, now, above = "") {
  return [...new Set([...Object.keys(old), ...Object.keys(now)])].flatMap((key) => {
    if (!above && (isTable(old[key]) || isTable(now[key]))) return changedPaths(old[key] ?? {}, now[key] ?? {}, `${key}.`);
    return JSON.stringify(old[key]) === JSON.stringify(now[key]) ? [] : [above + key];
  });
}

/**
 * JSON with one value on each line, and the path of each line. The API names a mistake by its line.
 * @param {Resource} resource
 */
export function printed(resource) {
  /** @type {[text: string, path: string][]} */
  const lines = [];
  /** @type {(value: unknown, path: string, before: string, after: string) => void} */
  function print(value, path, before, after) {
    if (typeof value !== "object" || value === null) return void lines.push([before + JSON.stringify(value) + after, path]);
    const [entries, isList] = [Object.entries(value).filter(([, it]) => it !== undefined), Array.isArray(value)];
    lines.push([before + (isList ? "[" : "{"), path]);
    entries.forEach(([key, it], at) => print(it, path ? `${path}.${key}` : key, isList ? "" : `${JSON.stringify(key)}:`, at + 1 < entries.length ? "," : ""));
    lines.push([(isList ? "]" : "}") + after, path]);
  }
  print(resource, "", "", "");
  return { text: lines.map(([text]) => text).join("\n"), paths: lines.map(([, path]) => path) };
}

/**
 * The path and the text of one of the API's mistakes or warnings.
 * @type {(message: string, paths: string[]) => {path: string, text: string}}
 */
export function located(message, paths) {
  const [, line, text] = /^body\.json:(\d+):\d+: (?:warning: )?(.*)/s.exec(message) ?? [];
  if (!text) {
    // A message about the stored resources begins with the resource and the field.
    const [, field = "", rest = message] = /^\w+ \S+(?:, step \d+)?: ((?:steps|delivery|forward|fallout_via|tenant)\S*): (.*)/s.exec(message) ?? [];
    return { path: field.replace(/\[(\d+)\]/g, ".$1"), text: rest };
  }
  if (text.includes("is not a valid SIP user part")) {
    return { path: paths[Number(line) - 1], text: text.replace(/is not a valid SIP user part.*/s, "is neither a telephone number nor a name without spaces") };
  }
  const missing = /needs `(\w+)`/.exec(text)?.[1];
  return { path: [paths[Number(line) - 1], missing].filter(Boolean).join("."), text };
}

/**
 * A time span as the API takes it, from one such as `1 hour 30 minutes`. A bare number is seconds.
 * @param {string} typed
 */
export function compactSpan(typed) {
  const text = typed.trim().toLowerCase().replace(/^\d+$/, "$&s").replace(/milliseconds?/, "ms");
  return text.replace(/(sec(ond)?|min(ute)?|h(ou)?r|day)s?/g, (unit) => unit[0]).replace(/\s*([a-z]+)\s*/g, "$1");
}

/**
 * An amount with a decimal point, from one such as `0,03`. `1,000` stays, to be refused: it may be one or a thousand.
 * @param {string} typed
 */
export const decimalPoint = (typed) => (/^-?[1-9]\d{0,2},\d{3}$/.test(typed) ? typed : typed.replace(/^(-?\d+),(\d+)$/, "$1.$2"));

/**
 * A value for people, without its passwords.
 * @param {unknown} value
 */
export function shown(value) {
  if (value === undefined || value === null) return "";
  if (typeof value !== "object") return String(value);
  if (Array.isArray(value) && value.every((it) => typeof it !== "object")) return value.join(", ");
  return JSON.stringify(value, (key, it) => (key === "password" || key === "secret" ? "***" : it));
}
