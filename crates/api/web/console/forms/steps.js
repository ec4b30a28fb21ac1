// The control for the steps of a flow: typed fields, beside a drawing that follows them.

import { el, fill } from "../lib/dom.js";
import { CHOICE_LABELS, STEP_LABELS, choicesOf, connectOf, isTyped, isWord } from "../lib/steps.js";
import { flowDrawing } from "../parts/flow-drawing.js";
import { select } from "../parts/input.js";
import { captioned, part, partList } from "./part.js";
import { promptPart } from "./prompt.js";
import { targetList } from "./target.js";
import { compactSpan } from "./values.js";

/**
 * @typedef {import("./catalogue.js").Catalogue} Catalogue
 * @typedef {import("../lib/steps.js").Step} Step
 * @typedef {import("./part.js").Part<any>} Part
 */

/** @type {Record<string, (value: any, catalogue: Catalogue) => Part>} The fields of each kind of step that has any. */
const FIELDS = {
  play: (value, catalogue) => promptPart("Prompt", value ?? "", catalogue),
  connect: connectPart,
  gather: (value, catalogue) => gatherPart(value ?? { 1: [], default: "again" }, catalogue),
  queue: (value, catalogue) => queuePart(value ?? { ring: "20s", when_empty: "overflow" }, catalogue),
  hangup: hangupPart,
};

/**
 * @param {import("../lib/api.js").Resource} flow
 * @param {Catalogue} catalogue It announces a change of the flow's other settings too.
 * @param {(value: unknown) => void} set
 */
export function stepsControl(flow, catalogue, set) {
  /** @type {Part[]} */
  const parts = (flow.steps ?? []).map((/** @type {Step} */ step) => stepPart(step, catalogue));
  const list = partList({ parts, noun: "step", create: () => stepPart({ play: "" }, catalogue) });
  const picture = el("figure", { class: "picture", "aria-label": "The way of a call" });
  const node = el("div", { class: "flow", role: "group" }, list, picture);
  function read() {
    const steps = parts.map((step, at) => step.read(`steps.${at}`));
    fill(picture, flowDrawing(steps, flow.fallout));
    return steps;
  }
  read();
  node.addEventListener("input", () => set(read()));
  catalogue.addEventListener("edit", read);
  return node;
}

/** @type {(step: Step, catalogue: Catalogue) => Part} */
function stepPart(step, catalogue) {
  const [name, value] = isTyped(step) ? Object.entries(step)[0] : ["", step];
  const kinds = select(Object.entries(name ? STEP_LABELS : { "": "A step that can't be read", ...STEP_LABELS }), name);
  kinds.ariaLabel = "Kind of step";
  /** @type {Map<string, Part>} What was typed for a kind comes back with it. */
  const typed = new Map();
  const holder = el("div");
  function fields() {
    const kind = kinds.value;
    const create = kind ? (FIELDS[kind] ?? (() => part("", null, () => ({})))) : jsonPart;
    const known = typed.get(kind) ?? create(kind === name ? value : undefined, catalogue);
    typed.set(kind, known);
    return known;
  }
  const show = () => fill(holder, fields().node);
  show();
  kinds.addEventListener("input", show);
  return part("step", [kinds, holder], (path) => (kinds.value ? { [kinds.value]: fields().read(`${path}.${kinds.value}`) } : fields().read(path)));
}

/** @type {(step: unknown) => Part} */
function jsonPart(step) {
  const text = el("textarea", { rows: 1, spellcheck: "false" }, JSON.stringify(step));
  return part("rows", captioned("As JSON", text), () => {
    try {
      return JSON.parse(text.value);
    } catch {
      return text.value;
    }
  });
}

/** @type {(value: any, catalogue: Catalogue) => Part} */
function connectPart(value, catalogue) {
  const { targets, ring } = connectOf(value);
  const list = targetList(targets, catalogue, { hasFirstRow: true });
  const time = timePart("Ring each for", ring, "the usual time");
  list.node.querySelector(":scope > .actions")?.append(time.node);
  return part("rows", list.node, (path) => {
    const ringing = time.read(`${path}.ring`);
    return ringing ? { targets: list.read(`${path}.targets`), ring: ringing } : list.read(path, true);
  });
}

/** @type {(gather: Record<string, any>, catalogue: Catalogue) => Part} */
function gatherPart(gather, catalogue) {
  const choices = choicesOf(gather).map(([key, value]) => choicePart(key, value, catalogue));
  const freeKey = () => [..."1234567890*"].find((key) => !choices.some((choice) => choice.key() === key)) ?? "";
  const list = partList({ parts: choices, noun: "choice", isOrdered: false, create: () => choicePart(freeKey(), [], catalogue) });
  const other = actionPart("Any other key, or none", gather.default ?? "next", catalogue);
  const terminator = select([["#", "#"], ["*", "*"], ["", "No key"], ...[gather.terminator].filter((key) => key && !"#*".includes(key))], gather.terminator ?? "#");
  const more = {
    timeout: timePart("Wait for the first key", gather.timeout, "5s"),
    between: timePart("Wait for each further key", gather.between, "3s"),
    digits: countPart("Keys to collect", gather.digits, "as the longest choice"),
    terminator: part("", captioned("Input ends with", terminator), () => (terminator.value === "#" ? undefined : terminator.value)),
  };
  const fields = Object.values(more).map((field) => field.node);
  return part("rows", [list, other.node, el("details", {}, el("summary", {}, "Timing and longer input"), el("div", { class: "pairs" }, fields))], (path) => {
    /** @type {Map<string, unknown>} */
    const chosen = new Map();
    for (const choice of choices) {
      // A table can't have a key twice. This one is sent so that the API refuses it.
      const key = chosen.has(choice.key()) ? `${choice.key()} twice` : choice.key();
      chosen.set(key, choice.read(`${path}.${key}`));
    }
    const otherwise = other.read(`${path}.default`);
    return { ...Object.fromEntries(chosen), ...readAll(more, path), ...(otherwise !== "next" && { default: otherwise }) };
  });
}

/** @type {(key: string, value: any, catalogue: Catalogue) => Part & {key: () => string}} */
function choicePart(key, value, catalogue) {
  const box = el("input", { value: key, autocomplete: "off", spellcheck: "false" });
  const action = actionPart("Then", value, catalogue, captioned("Key", box));
  return { ...action, key: () => box.value.replace(/\s/g, "").toUpperCase() };
}

/**
 * What a menu does after some input.
 * @type {(label: string, value: any, catalogue: Catalogue, before?: Child) => Part}
 */
function actionPart(label, value, catalogue, before) {
  const kinds = select([["connect", "Connect"], ...Object.entries(CHOICE_LABELS)], isWord(value) ? value : "connect");
  kinds.ariaLabel = label;
  const connect = connectPart(isWord(value) ? [] : value, catalogue);
  const holder = el("div");
  const show = () => fill(holder, kinds.value === "connect" && connect.node);
  show();
  kinds.addEventListener("input", show);
  const head = el("div", { class: before ? "choice" : "pairs" }, before, captioned(label, kinds));
  return part("rows", [head, holder], (path) => (kinds.value === "connect" ? connect.read(path) : kinds.value));
}

/** @type {(value: string | undefined) => Part} */
function whenEmptyPart(value) {
  const list = select([["wait", "Callers wait"], ["overflow", "Callers overflow"]], value ?? "wait");
  return part("", captioned("If no agent is logged in", list), () => (list.value === (value ?? "wait") ? value : list.value));
}

/** @type {(queue: Record<string, any>, catalogue: Catalogue) => Part} */
function queuePart(queue, catalogue) {
  const agents = targetList(connectOf(queue.targets).targets, catalogue, { hasFirstRow: true });
  const connect = connectPart(queue.overflow, catalogue);
  const prompts = {
    music: promptPart("Music", queue.music ?? "", catalogue, "The ringing tone"),
    announce: promptPart("Announcement", queue.announce ?? "", catalogue, "None"),
  };
  const numbers = {
    every: timePart("Announce every", queue.every, "30s"),
    ring: timePart("Ring each for", queue.ring, "the usual time"),
    retry: timePart("Pause between rounds", queue.retry, "5s"),
    max_wait: timePart("Longest wait", queue.max_wait, "10m"),
    max_length: countPart("Most callers", queue.max_length, "no limit"),
    name: namePart(queue.name),
    when_empty: whenEmptyPart(queue.when_empty),
  };
  /** @type {(label: string, node: HTMLElement) => HTMLElement} */
  const group = (label, node) => el("div", { class: "rows", role: "group", "aria-label": label }, el("span", { class: "caption" }, label), node);
  const content = [
    group("Callers wait for", agents.node),
    Object.values(prompts).map((prompt) => prompt.node),
    el("div", { class: "pairs" }, Object.values(numbers).map((field) => field.node)),
    group("If the queue is full or the wait is over", connect.node),
  ];
  return part("rows", content, (path) => {
    const overflow = connect.read(`${path}.overflow`);
    const chosen = Object.entries(readAll(prompts, path)).filter(([, name]) => name);
    return { targets: agents.read(`${path}.targets`), ...Object.fromEntries(chosen), ...readAll(numbers, path), ...(overflow.length !== 0 && { overflow }) };
  });
}

/** @type {(value: unknown) => Part} */
function namePart(value) {
  const box = el("input", { value, placeholder: "none", autocomplete: "off", spellcheck: "false" });
  return part("time", captioned("Name in statistics", box), () => box.value.trim() || undefined);
}

/** @type {(value: any) => Part} */
function hangupPart(value) {
  const status = String((typeof value === "object" ? value.status : value) ?? "");
  /** @type {[string, string][]} */
  const known = [["", "Unavailable (480)"], ["486", "Busy (486)"], ["603", "Declined (603)"], ["404", "No such number (404)"]];
  const list = select(known.some(([word]) => word === status) ? known : [...known, status], status);
  list.ariaLabel = "A call that is not answered yet gets";
  return part("pairs", captioned(list.ariaLabel, list), () => (list.value ? Number(list.value) : {}));
}

/**
 * A time span. A bare number is seconds.
 * @type {(label: string, value: unknown, placeholder: string) => Part}
 */
function timePart(label, value, placeholder) {
  const box = el("input", { value, placeholder, autocomplete: "off", spellcheck: "false" });
  return part("time", captioned(label, box), () => compactSpan(box.value) || undefined);
}

/**
 * Text that is no number is sent as it is, so that the API says what is wrong with it.
 * @type {(label: string, value: unknown, placeholder: string) => Part}
 */
function countPart(label, value, placeholder) {
  const box = el("input", { value, placeholder, inputmode: "numeric", autocomplete: "off" });
  return part("", captioned(label, box), () => (/^\s*\d+\s*$/.test(box.value) ? Number(box.value) : box.value.trim() || undefined));
}

/**
 * The fields of a table that are filled in.
 * @type {(fields: Record<string, Part>, path: string) => Record<string, unknown>}
 */
function readAll(fields, path) {
  const entries = Object.entries(fields).map(([key, field]) => [key, field.read(`${path}.${key}`)]);
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined));
}
