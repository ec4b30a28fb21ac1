// The text of a target, such as `number:+31612345678 outside office`, and its parts.

/**
 * @typedef {"device" | "number" | "flow" | "group" | "member" | "bot" | "address" | "lookup" | "text"} TargetKind
 * @typedef {object} Target
 * @property {TargetKind} kind
 * @property {string} value As people type or choose it, without the scheme that its kind implies.
 * @property {string} when Empty, `during NAME` or `outside NAME`.
 */

/** @type {[TargetKind, RegExp][]} */
const FORMS = [
  ["device", /^account:([12])$/],
  ["number", /^number:(\S+)$/],
  ["flow", /^flow:(\S+)$/],
  ["group", /^group:(\S+)$/],
  ["member", /^member:(\S+)$/],
  ["bot", /^stream:(\S+)$/],
  ["lookup", /^lookup:(\S+)$/],
  ["address", /^((?:sips?|srv):\S+)$/],
];

/** @type {(text: string) => Target} */
export function parseTarget(text) {
  const [, plain = text, word, schedule] = /^\s*(\S+)\s+(during|outside)\s+(\S+)\s*$/.exec(text) ?? [];
  const when = word ? `${word} ${schedule}` : "";
  for (const [kind, form] of FORMS) {
    const value = form.exec(plain)?.[1];
    if (value) return { kind, value, when };
  }
  return { kind: "text", value: plain, when };
}

/** @type {(target: Target) => string} */
export function printTarget({ kind, value, when }) {
  const typed = value.trim();
  if (!typed) return "";
  const plain = {
    device: `account:${typed}`,
    number: `number:${compactNumber(typed.replace(/^number:/, ""))}`,
    flow: `flow:${typed}`,
    group: `group:${typed}`,
    member: `member:${typed.replace(/^member:/, "")}`,
    bot: `stream:${typed.replace(/^stream:/, "")}`,
    lookup: `lookup:${typed.replace(/^lookup:/, "")}`,
    address: /^(sips?|srv):/.test(typed) ? typed : `sip:${typed}`,
    text: typed,
  }[kind];
  return when ? `${plain} ${when}` : plain;
}

/**
 * A number without the punctuation that people write. A national form stays: the trunk's dial plan reads it.
 * @param {string} typed
 */
export function compactNumber(typed) {
  // Address books add invisible marks of the writing direction.
  const text = typed.replace(/\p{Cf}/gu, "").trim().replace(/^tel:/i, "");
  if (!/^[+\d\s()./\p{Pd}]+$/u.test(text)) return text;
  const withoutTrunkPrefix = /^\(?(\+|00)/.test(text) ? text.replace(/\(\s*0\s*\)/, "") : text;
  return withoutTrunkPrefix.replace(/[^+\d]/g, "");
}

/**
 * A target in words.
 * @param {string} text
 */
export function describeTarget(text) {
  const { kind, value, when } = parseTarget(text);
  // The user and the query of a URL may be secret.
  const url = value.replace(/\/\/[^/]*@/, "//").replace(/[?#].*/, "");
  const words = {
    device: `Device ${value}`, flow: `Flow ${value}`, group: `Group ${value}`, member: `Member ${value}`, bot: `Bot ${url}`,
    lookup: `Look-up ${url}`, number: value, address: value, text: value,
  };
  return [words[kind] || "Nobody yet", when].filter(Boolean).join(" ");
}

/** @type {Record<string, string>} How a group chooses among its members. */
export const STRATEGIES = { "in-order": "In order", "by-weight": "By weight", "fewest-calls": "Fewest calls", "longest-idle": "Longest idle" };

/** @param {{strategy?: string}} group */
export const strategyOf = ({ strategy = "in-order" }) => STRATEGIES[strategy] ?? strategy;
