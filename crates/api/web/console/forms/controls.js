// The control for each kind of setting. An empty control means that the setting has its default.

import { el } from "../lib/dom.js";
import { compactNumber } from "../lib/targets.js";
import { select } from "../parts/input.js";
import { compactSpan, decimalPoint, shown } from "./values.js";

/** Lists whose items may have commas. */
const BY_LINE = ["targets", "hours", "holidays", "servers", "siprec"];
/** Settings that take ISO codes, which are in capitals. */
const CODES = ["country", "allow_countries", "currency"];
/** Settings that take the user part of a URI, which is mostly a telephone number. */
const USERS = ["default_caller_id", "caller_ids", "fallout"];
/** The flags whose omission is neither true nor false. */
const UNDECIDED = ["inherit_incoming"];

/**
 * @param {Api.Field} field
 * @param {any} value What the resource has; undefined if it leaves the key out.
 * @param {any} usual The default.
 * @param {(value: unknown) => void} set
 * @returns {HTMLElement}
 */
export function control(field, value, usual, set) {
  const { key, input, choices } = field;
  if (UNDECIDED.includes(key)) {
    const list = select([["", "Not set"], ["true", "Yes"], ["false", "No"]], String(value ?? ""));
    list.addEventListener("change", () => set(list.value ? list.value === "true" : undefined));
    return list;
  }
  if (input === "boolean") {
    // A key that the resource has stays in it, since some keep their stored value when they are left out.
    const onchange = () => set(box.checked === usual && value === undefined ? undefined : box.checked);
    const box = el("input", { type: "checkbox", checked: value ?? usual });
    box.addEventListener("change", onchange);
    return box;
  }
  if (input === "texts" && choices.length) return checkboxes(choices, value ?? usual, set);
  if (choices.length) {
    const list = select([["", usual ? `Default: ${usual}` : "None"], ...choices], value ?? "");
    list.addEventListener("change", () => set(list.value || undefined));
    return list;
  }
  const isLong = ["texts", "map", "lists", "json"].includes(input) || key === "note";
  const placeholder = input === "json" ? toText(input, usual) : shown(usual).replace("{}", "");
  const box = isLong ? el("textarea", { rows: 1, placeholder, spellcheck: "false" }) : el("input", { placeholder, autocomplete: "off", spellcheck: "false" });
  box.value = toText(input, value);
  box.addEventListener("input", () => set(fromText(field, box.value.trim())));
  return box;
}

/**
 * How to fill a control in, where that is not obvious.
 * @type {(field: Api.Field, usual: unknown) => string}
 */
export function advice({ input, choices }, usual) {
  if (input === "map") return "One `name = value` on each line.";
  if (input === "lists") return "Here, write one `name = first, second` on each line, without quotes or brackets.";
  if (input === "json") return "As JSON.";
  if (input !== "texts" || choices.length) return "";
  return Array.isArray(usual) && usual.length ? "One on each line, or `none`." : "One on each line.";
}

/** @type {(choices: string[], value: string[], set: (value: unknown) => void) => HTMLElement} */
function checkboxes(choices, value, set) {
  // Their order is a preference, so one that is ticked goes last.
  const toggle = (/** @type {string} */ word) => set((value = value.includes(word) ? value.filter((it) => it !== word) : [...value, word]));
  const boxes = choices.map((word) => el("label", {}, el("input", { type: "checkbox", checked: value.includes(word), onchange: () => toggle(word) }), word));
  return el("div", { class: "choices", role: "group" }, boxes);
}

/** @type {(input: string, value: any) => string} */
function toText(input, value) {
  if (value === undefined || value === null) return "";
  if (input === "texts") return value.join("\n") || "none";
  if (input === "map" || input === "lists") return Object.entries(value).map(([key, it]) => `${key} = ${it}`).join("\n");
  return input === "json" ? JSON.stringify(value) : shown(value);
}

/**
 * A text as the API takes it, from another usual spelling.
 * @type {(key: string, text: string) => string}
 */
function spelled(key, text) {
  if (CODES.includes(key)) return text.toUpperCase();
  // Without spaces it is a valid user part, and may be meant as it is.
  return USERS.includes(key) && /[\s\p{Cf}]/u.test(text) ? compactNumber(text) : text;
}

/**
 * Text that is not of the setting's type is sent as it is, so that the API says what is wrong with it.
 * @type {(field: Api.Field, text: string) => unknown}
 */
function fromText({ input, key, takes }, text) {
  const parts = (/** @type {RegExp} */ separator) => text.split(separator).map((it) => it.trim()).filter(Boolean);
  const integer = (/** @type {string} */ it) => (/^-?\d+$/.test(it) ? Number(it) : it);
  if (!text) return undefined;
  if (input === "texts" && text === "none") return [];
  if (takes === "time span") return compactSpan(text);
  if (takes === "amount" || takes === "percentage") return decimalPoint(text.replace(/\s*%$/, takes === "percentage" ? "" : "$&"));
  if (input === "text") return spelled(key, text);
  if (input === "integer") return integer(text);
  if (input === "integers") return parts(/[\s,/]/).map(integer);
  if (input === "texts") return parts(BY_LINE.includes(key) ? /\n/ : /[\n,]/).map((item) => spelled(key, item));
  const entries = parts(/\n/).map((it) => it.split(/\s*=\s*(.*)/)).map(([name, it]) => [name, it ?? ""]);
  if (input === "map") return Object.fromEntries(entries);
  const item = takes.endsWith("numbers") ? integer : String;
  if (input === "lists") return Object.fromEntries(entries.map(([name, items]) => [name, items.split(/[\s,/]+/).filter(Boolean).map((it) => item(it))]));
  if (input !== "json") return text;
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}
