// Builds elements. Text is always inserted as text, never as markup.

import { brand, branded } from "./wording.js";

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Record<string, unknown>} attributes Those that begin with `on` are listeners.
 * @param {Child[]} children
 */
export function el(tag, attributes = {}, ...children) {
  const node = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) node.addEventListener(name.slice(2), /** @type {EventListener} */ (value));
    else if (value === true) node.setAttribute(name, "");
    else if (value !== null && value !== undefined && value !== false) node.setAttribute(name, String(value));
  }
  return fill(node, children);
}

/**
 * Replaces the children of an element.
 * @template {Element} Parent
 * @param {Parent} parent
 * @param {Child[]} children
 */
export function fill(parent, ...children) {
  parent.replaceChildren(...flat(children));
  return parent;
}

/** @type {(child: Child) => (Node | string)[]} */
function flat(child) {
  if (Array.isArray(child)) return child.flatMap(flat);
  if (child === null || child === undefined || child === false) return [];
  return [child instanceof Node ? child : String(child)];
}

let ids = 0;
export const newId = () => `id-${(ids += 1)}`;

/** @type {(query: Query) => string} */
export function queryString(query) {
  const given = Object.entries(query).filter(([, it]) => it !== null && it !== undefined && it !== "" && it !== false);
  return given.length ? "?" + new URLSearchParams(given.map(([key, it]) => [key, String(it)])) : "";
}

/**
 * A path whose inserted parts are escaped.
 * @type {(texts: TemplateStringsArray, ...parts: (string | number)[]) => string}
 */
export const path = (texts, ...parts) => String.raw({ raw: texts }, ...parts.map(encodeURIComponent));

/** @type {(label: Child, address: string, look?: string) => HTMLElement} */
export const link = (label, address, look) => el("a", { href: "#" + address, class: look }, label);

/** @type {(label: string, act: () => unknown, look?: string) => HTMLButtonElement} */
export const button = (label, act, look) => el("button", { type: "button", class: look, onclick: () => act() }, label);

/** @type {(label: Child, level?: string) => HTMLElement} */
export const badge = (label, level = "") => el("span", { class: `badge ${level}` }, label);

/** @type {(level: "bad" | "note" | "good", ...text: Child[]) => HTMLElement} */
export const notice = (level, ...text) => el("div", { class: `notice ${level}` }, text);

/** @type {(title: string, about?: Child, ...actions: Child[]) => HTMLElement} */
export function heading(title, about, ...actions) {
  document.title = `${title} · ${brand.name}`;
  const text = el("div", {}, el("h1", { tabindex: -1 }, title), about ? el("p", { class: "quiet" }, about) : null);
  return el("div", { class: "heading" }, text, el("div", { class: "actions" }, actions));
}

/** @type {(title: string, body: Child, ...actions: Child[]) => HTMLElement} */
export function card(title, body, ...actions) {
  const head = el("div", { class: "heading" }, el("h2", {}, title), el("div", { class: "actions" }, actions));
  return el("section", { class: "card" }, head, body);
}

/** @type {(value: Child) => Child} In a narrow tile, a currency or another unit goes to the next line as a whole. */
const breakable = (value) => (typeof value === "string" ? value.replace(/\u00a0(?=\p{L}{3,}$)/u, " ") : value);

/** @type {(label: string, value: Child, more?: Child) => HTMLElement} */
export const tile = (label, value, more) =>
  el("div", { class: "tile" }, el("span", {}, label), el("b", {}, breakable(value) ?? "–"), more ? el("span", {}, more) : null);

/**
 * Labelled values; those without a value are left out.
 * @param {[string, Child][]} pairs
 */
export function facts(pairs) {
  const given = pairs.filter(([, value]) => flat(value).some((it) => it !== ""));
  return el("dl", { class: "facts" }, given.map(([label, value]) => [el("dt", {}, label), el("dd", {}, value)]));
}

/** @type {(share: number, level?: string) => HTMLElement} */
export function meter(share, level = "") {
  const part = el("i");
  part.style.width = `${100 * Math.min(1, Math.max(0, share || 0))}%`;
  return el("span", { class: `meter ${level}` }, part);
}

/**
 * Text in which `code` stands between backticks. Markdown links become their labels.
 * @param {string} text
 */
export function prose(text) {
  const plain = text.replace(/ See \[[^\]]*\]\([^)]*\)\./g, "").replace(/\[([^\]]*)\]\([^)]*\)/g, "$1");
  return branded(plain).split("`").map((part, at) => (at % 2 ? el("code", {}, part) : part));
}

/** @type {(address: string, query?: Query) => void} */
export function go(address, query = {}) {
  location.hash = address + queryString(query);
}

/** Draws the open view again, after a change. */
export const redraw = () => dispatchEvent(new Event("redraw"));

/** @param {string} text */
export function toast(text) {
  const note = el("p", {}, branded(text));
  document.querySelector(".toasts")?.replaceChildren(note);
  setTimeout(() => note.remove(), 3000 + 60 * text.length);
}
