// The steps of a flow as the API writes them, and in words.

import { describeTarget } from "./targets.js";

/**
 * @typedef {Record<string, any>} Step One key, the name of the step.
 * @typedef {[label: string, text: string]} Branch
 * @typedef {{title: string, detail?: string, branches: Branch[], onward: Maybe<string>}} Description
 *   `onward` is when the next step follows: empty for always, null for never.
 */

/** @type {Record<string, string>} */
export const STEP_LABELS = {
  play: "Play a prompt",
  gather: "Menu: wait for a key",
  connect: "Connect",
  queue: "Wait in a queue",
  hangup: "Hang up",
  answer: "Answer",
  fallout: "Hand back",
};

/** @type {Record<string, string>} What a choice of a menu can do besides calling somebody. */
export const CHOICE_LABELS = { next: "Go on to the next step", again: "Ask again", fallout: "Hand back", hangup: "Hang up" };

/** The settings of a menu and of a queue in words. `*` stands for the value. */
const GATHER_PHRASES = { timeout: "* for the first key", between: "* for each further key", digits: "* keys", terminator: "ends with “*”" };
const QUEUE_PHRASES = {
  name: "named *",
  max_wait: "at most *", max_length: "up to * callers", music: "with *", announce: "announces *", every: "every *", ring: "each rings for *", retry: "* between rounds",
  when_empty: "without agents: *",
};
const GATHER_KEYS = [...Object.keys(GATHER_PHRASES), "default"];
const QUEUE_KEYS = [...Object.keys(QUEUE_PHRASES), "targets", "overflow"];

/** @type {(value: unknown) => value is Record<string, any>} */
const isTable = (value) => typeof value === "object" && value !== null && !Array.isArray(value);

/** @type {(value: unknown) => boolean} */
export const isWord = (value) => typeof value === "string" && Object.hasOwn(CHOICE_LABELS, value);

/**
 * The keys of a menu, each with what it does.
 * @type {(gather: Record<string, any>) => [string, any][]}
 */
export const choicesOf = (gather) => Object.entries(gather).filter(([key]) => !GATHER_KEYS.includes(key));

/**
 * A target, a list of them, or a table with `targets` and `ring`, as that table.
 * @type {(value: any) => {targets: string[], ring?: string}}
 */
export function connectOf(value) {
  const { targets = [], ring } = isTable(value) ? value : { targets: value, ring: undefined };
  return { targets: [targets].flat().map(String), ring };
}

/**
 * Whether the editor has a field for every value of a step. One that an earlier release has stored may have others.
 * @param {Step} step
 */
export function isTyped(step) {
  const entries = isTable(step) ? Object.entries(step) : [];
  if (entries.length !== 1) return false;
  const [[name, value]] = entries;
  /** @type {(table: any, keys: string[]) => boolean} */
  const hasOnly = (table, keys) => !isTable(table) || Object.keys(table).every((key) => keys.includes(key));
  const isConnect = (/** @type {unknown} */ connect) => hasOnly(connect, ["targets", "ring"]);
  if (name === "gather") return isTable(value) && Object.values(value).every(isConnect);
  if (name === "queue") return isTable(value) && hasOnly(value, QUEUE_KEYS) && Object.values(value).every(isConnect);
  if (name === "connect") return isConnect(value);
  if (name === "play") return typeof value === "string";
  return Object.hasOwn(STEP_LABELS, name) && hasOnly(value, name === "hangup" ? ["status"] : []);
}

/** @param {unknown} value */
function describeConnect(value) {
  if (isWord(value)) return CHOICE_LABELS[String(value)];
  const { targets, ring } = connectOf(value);
  return (targets.map(describeTarget).join(", then ") || "Nobody yet") + (ring ? `, ringing for ${ring}` : "");
}

/** @type {(table: Record<string, unknown>, phrases: Record<string, string>) => string} */
function describeSettings(table, phrases) {
  const given = Object.entries(phrases).filter(([key]) => key in table);
  return given.map(([key, phrase]) => phrase.replace("*", () => String(table[key]))).join(", ");
}

/** @type {(step: Step) => Description} */
export function describeStep(step) {
  if (!isTyped(step)) return { title: "A step that can't be read", detail: JSON.stringify(step), branches: [], onward: null };
  const [[name, value]] = Object.entries(step);
  const title = STEP_LABELS[name];
  if (name === "play") return { title, detail: value || "None chosen yet", branches: [], onward: "" };
  if (name === "connect") {
    const { targets, ring } = connectOf(value);
    const branches = targets.map((target, at) => /** @type {Branch} */ ([at ? "then" : "to", describeTarget(target)]));
    return { title, detail: ring && `each rings for ${ring}`, branches, onward: "if nobody answers" };
  }
  if (name === "gather") {
    const all = [...choicesOf(value), ["other", value.default ?? "next"]];
    const branches = all.map(([key, choice]) => /** @type {Branch} */ ([key || "?", describeConnect(choice)]));
    const goesOn = all.some(([, choice]) => choice !== "hangup" && choice !== "fallout");
    return { title, detail: describeSettings(value, GATHER_PHRASES), branches, onward: goesOn ? "if nobody is reached" : null };
  }
  if (name === "queue") {
    /** @type {Branch[]} */
    const branches = [["for", describeConnect(value.targets)]];
    if (value.overflow) branches.push(["overflow", describeConnect(value.overflow)]);
    const detail = describeSettings({ max_wait: "10m", ...value }, QUEUE_PHRASES);
    return { title, detail, branches, onward: "if nobody is reached" };
  }
  const status = name === "hangup" && (isTable(value) ? value.status : value);
  return { title, detail: status ? `with ${status}` : undefined, branches: [], onward: name === "answer" ? "" : null };
}
