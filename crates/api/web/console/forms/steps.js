// The control for the steps of a flow.

import { button, el, fill } from "../lib/dom.js";
import { select } from "../parts/input.js";

/** @type {Record<string, [label: string, example?: string]>} A step without an example takes no text. */
const STEPS = {
  play: ["Play a prompt", "welcome.wav"],
  gather: ["Wait for digits", "1 = account:1\n2 = number:+31207654321\ndefault = again"],
  connect: ["Connect", "account:1, number:+31207654321, stream:wss://HOST/PATH, lookup:https://HOST/PATH"],
  queue: [
    "Wait in a queue",
    "targets = account:1, account:2\nring = 20s\nmusic = hold.wav\nannounce = wait.wav\nevery = 30s\nretry = 5s\nmax_wait = 10m\nmax_length = 20\noverflow = number:+31207654321",
  ],
  hangup: ["Hang up", "486"],
  answer: ["Answer"],
  fallout: ["Hand back"],
};

/** In a list with a URL, which may have commas: a comma separates only before a space or another target. */
const BETWEEN_URLS = /\n|,(?=\s|$|(?:account|sips?|srv|flow|number|trunk|stream|lookup):)/;

/** @type {(steps: Record<string, unknown>[], set: (value: unknown) => void) => HTMLElement} */
export function stepsControl(steps, set) {
  const group = el("div", { class: "stack", role: "group" });
  /** @type {(change: () => unknown) => void} */
  const rearrange = (change) => {
    change();
    set(steps);
    draw();
    group.querySelector(":scope > .actions button")?.scrollIntoView({ block: "nearest" });
  };
  /** @type {(step: Record<string, unknown>, at: number) => HTMLElement} */
  function row(step, at) {
    const [[name, value]] = Object.entries(step);
    const kind = select(Object.entries(STEPS).map(([word, [label]]) => [word, label]), name);
    const text = el("textarea", { rows: 1, spellcheck: "false", "aria-label": `Value of step ${at + 1}` }, toText(value));
    const show = () => Object.assign(text, { placeholder: STEPS[kind.value][1] ?? "", hidden: !STEPS[kind.value][1] });
    const update = () => {
      show();
      steps[at] = { [kind.value]: fromText(kind.value, text.hidden ? "" : text.value.trim()) };
      set(steps);
    };
    show();
    kind.ariaLabel = `Step ${at + 1}`;
    [kind, text].forEach((it) => it.addEventListener("input", update));
    const up = at > 0 && button("Up", () => rearrange(() => steps.splice(at - 1, 2, steps[at], steps[at - 1])));
    return el("div", { class: "step" }, kind, text, el("div", { class: "actions" }, up, button("Remove", () => rearrange(() => steps.splice(at, 1)))));
  }
  const add = el("div", { class: "actions" }, button("Add a step", () => rearrange(() => steps.push({ play: "" }))));
  const rows = el("div", { class: "stack" });
  const draw = () => fill(rows, steps.map(row));
  draw();
  return fill(group, rows, add);
}

/** @param {unknown} value */
const isTable = (value) => typeof value === "object" && value !== null && !Array.isArray(value);

/**
 * A table within a table has lines such as `overflow.ring = 20s`.
 * @type {(value: unknown, above?: string) => string}
 */
function toText(value, above = "") {
  if (Array.isArray(value)) return value.join(", ");
  if (typeof value !== "object" || value === null) return String(value);
  return Object.entries(value).map(([key, it]) => (isTable(it) ? toText(it, `${key}.`) : `${above}${key} = ${toText(it)}`)).join("\n");
}

/** @type {(step: string, text: string) => unknown} */
function fromText(step, text) {
  /** @type {(key: string, it: string) => unknown} */
  const one = (key, it) => {
    if (["hangup", "digits", "max_length"].includes(key) && /^\d+$/.test(it)) return Number(it);
    if (["music", "announce"].includes(key)) return it;
    const separator = /\b(stream|lookup):/.test(it) ? BETWEEN_URLS : /[,\n]/;
    return key === "targets" || separator.test(it) ? it.split(separator).map((part) => part.trim()).filter(Boolean) : it;
  };
  if (step === "play") return text;
  if (!text) return {};
  if (step !== "gather" && !/^[\w.]+\s*=/m.test(text)) return step === "queue" ? { targets: one("targets", text) } : one(step, text);
  /** @type {Map<string, unknown>} */
  const table = new Map();
  for (const line of text.split("\n").filter((it) => it.trim())) {
    const [name, it = ""] = line.trim().split(/\s*=\s*(.*)/);
    const [, key, inner] = /^([^.]+)\.(targets|ring)$/.exec(name) ?? [];
    if (!inner) table.set(name, one(name, it));
    else {
      const before = table.get(key);
      table.set(key, Object.assign({}, isTable(before) ? before : { targets: before }, { [inner]: one(inner, it) }));
    }
  }
  return Object.fromEntries(table);
}
