// The one control that chooses a target: its kind, which one, and when.

import { button, el, fill } from "../lib/dom.js";
import { describeTarget, parseTarget, printTarget } from "../lib/targets.js";
import { select } from "../parts/input.js";
import { groupButton, groupSelect } from "./group.js";
import { announce, part, partList } from "./part.js";

/**
 * @typedef {import("../lib/targets.js").TargetKind} TargetKind
 * @typedef {import("./catalogue.js").Catalogue} Catalogue
 * @typedef {import("./catalogue.js").Choice} Choice
 * @typedef {keyof typeof CONDITIONS} Condition
 */

/** @type {Record<TargetKind, [label: string, example?: string]>} */
const KINDS = {
  number: ["Number", "06 1234 5678"],
  device: ["Device"],
  flow: ["Flow or menu"],
  group: ["Group"],
  member: ["Agent or PBX", "Its name"],
  bot: ["Voice bot", "wss://HOST/PATH"],
  address: ["SIP address", "192.0.2.10:5060"],
  lookup: ["Web look-up", "https://HOST/PATH"],
  text: ["As text", "trunk:NAME:USER"],
};

const CONDITIONS = { during: "During", outside: "Outside" };

/**
 * @param {string} text
 * @param {Catalogue} catalogue
 * @param {{conditions?: Condition[], kind?: TargetKind, only?: string[]}} options `conditions` are offered for each schedule, `kind` is that of an empty target, and `only` limits the kinds.
 * @returns {import("./part.js").Part<string>}
 */
export function targetPart(text, catalogue, { conditions = ["during", "outside"], kind: emptyKind = "number", only = Object.keys(KINDS) } = {}) {
  const first = text ? parseTarget(text) : { kind: emptyKind, value: "", when: "" };
  const kinds = select(Object.entries(KINDS).filter(([word]) => only.includes(word)).map(([word, [label]]) => [word, label]), first.kind);
  const kind = () => /** @type {TargetKind} */ (kinds.value);
  let value = valueControl(first.kind, first.value, catalogue);
  const controls = () => [value, kind() === "group" && groupButton(value, catalogue)];
  const holder = el("div", { class: "value" }, controls());
  /** @type {(schedule: string) => Choice[]} */
  const timesOf = (schedule) => conditions.map((word) => [`${word} ${schedule}`, `${CONDITIONS[word]} ${schedule}`]);
  /** @returns {Choice[]} */
  const times = () => [["", "Always"], ...catalogue.schedules.flatMap(timesOf)];
  const when = catalogue.select(times, first.when);
  kinds.ariaLabel = "Kind of target";
  when.ariaLabel = "When";
  const showWhen = () => (when.hidden = !conditions.length || when.options.length < 2);
  showWhen();
  catalogue.addEventListener("change", showWhen);
  kinds.addEventListener("input", () => {
    value = valueControl(kind(), "", catalogue);
    fill(holder, controls());
  });
  const print = () => printTarget({ kind: kind(), value: value.value, when: when.value });
  // A target that nobody has touched stays as it is stored.
  const untouched = print();
  return part("target", [kinds, holder, when], () => (text && print() === untouched ? text : print()));
}

/** @type {(kind: TargetKind, value: string, catalogue: Catalogue) => HTMLInputElement | HTMLSelectElement} */
function valueControl(kind, value, catalogue) {
  const [label, placeholder] = KINDS[kind];
  /** @returns {Choice[]} */
  const flows = () => [["", "Choose one"], ...catalogue.flows.map((name) => /** @type {Choice} */ ([name, name]))];
  let control;
  if (kind === "device") control = select([["1", "SIP account 1"], ["2", "SIP account 2"]], value);
  else if (kind === "flow") control = catalogue.select(flows, value);
  else if (kind === "group") control = groupSelect(value, catalogue);
  else control = el("input", { type: kind === "number" ? "tel" : "text", value, placeholder, autocomplete: "off", spellcheck: "false" });
  control.ariaLabel = label;
  return control;
}

/**
 * Targets that are tried in order. Rows that are left empty don't count.
 * @param {string[]} targets
 * @param {Catalogue} catalogue
 * @param {{hasFirstRow?: boolean}} options Whether an empty list shows a row to fill in.
 * @returns {{node: HTMLElement, read: (path: string, mayBeText?: boolean) => string | string[]}}
 */
export function targetList(targets, catalogue, { hasFirstRow = false } = {}) {
  const parts = (targets.length || !hasFirstRow ? targets : [""]).map((text) => targetPart(text, catalogue));
  const node = partList({ parts, noun: "target", create: () => targetPart("", catalogue) });
  /** @type {(path: string, mayBeText?: boolean) => string | string[]} */
  function read(path, mayBeText) {
    // An empty row gets the path of the whole list, whose mistake is that it is empty.
    const filled = parts.filter((one) => one.read(path));
    if (mayBeText && filled.length === 1) return filled[0].read(path);
    return filled.map((one, at) => one.read(`${path}.${at}`));
  }
  return { node, read };
}

/**
 * The control of a setting that is a list of targets.
 * @param {string} path
 * @param {string[] | undefined} value
 * @param {string[]} usual The default.
 * @param {Catalogue} catalogue
 * @param {(value: unknown) => void} set
 */
export function targetsControl(path, value, usual, catalogue, set) {
  const list = targetList(value ?? [], catalogue);
  let isNone = value?.length === 0;
  const none = button("", () => {
    isNone = !isNone;
    announce(node);
  }, "small");
  const [state, note] = [el("span", { class: "quiet" }), el("div", { class: "actions" })];
  const node = el("div", { class: "rows", role: "group" }, fill(note, state, none), list.node);
  function read() {
    const targets = list.read(path);
    note.hidden = targets.length > 0 || usual.length === 0;
    state.textContent = isNone ? "No target." : `Default: ${usual.map(describeTarget).join(", ")}.`;
    none.textContent = isNone ? "Use the default" : "Use none";
    // A forward that is left out would keep its stored value.
    return targets.length > 0 || isNone || (path === "forward" && value) ? targets : undefined;
  }
  read();
  node.addEventListener("input", () => set(read()));
  return node;
}

/**
 * The control of a member's target.
 * @type {(value: string, catalogue: Catalogue, set: (value: unknown) => void) => HTMLElement}
 */
export function memberTargetControl(value, catalogue, set) {
  const target = targetPart(value, catalogue, { conditions: [], only: ["device", "address", "number"] });
  target.node.role = "group";
  target.node.addEventListener("input", () => set(target.read("target")));
  return target.node;
}

/**
 * One target as an input of a dialog.
 * @type {(key: string, label: string, catalogue: Catalogue, options?: {help?: string, conditions?: Condition[], kind?: TargetKind, value?: string, isNeeded?: () => boolean}) => import("../parts/input.js").Input}
 */
export function targetInput(key, label, catalogue, { help, conditions = [], kind, value = "", isNeeded = () => true } = {}) {
  const target = targetPart(value, catalogue, { conditions, kind });
  target.node.role = "group";
  const read = () => {
    const chosen = target.read(key);
    if (!chosen && isNeeded()) throw new Error(`${key}: Choose a target.`);
    return chosen;
  };
  return { key, label, help, custom: { node: target.node, read } };
}
