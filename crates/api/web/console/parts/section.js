// A part of a view that loads its data: it shows that it is loading, then the data or the failure.

import { pause } from "../app/status.js";
import { button, el, fill, notice, prose } from "../lib/dom.js";

export const loading = () => el("p", { class: "loading", "aria-busy": "true" }, "Loading…");

/** @type {(text: Child, ...actions: Child[]) => HTMLElement} */
export const empty = (text, ...actions) => el("div", { class: "empty" }, el("p", {}, text), actions);

/** @type {(error: unknown, retry?: () => unknown) => HTMLElement} */
export function failure(error, retry) {
  const text = error instanceof Error ? error.message : String(error);
  // A message may begin with a name, which keeps its case.
  const sentence = text.replace(/^(the|there|this|a|no|too|it|only) /, (it) => it[0].toUpperCase() + it.slice(1));
  const box = notice("bad", el("div", {}, prose(sentence)), retry && button("Try again", retry));
  box.role = "alert";
  return box;
}

/**
 * @template T
 * @param {Page} page
 * @param {() => Promise<T>} load
 * @param {(data: T) => Child} draw
 * @param {number} [everyMs] The pause before it is loaded again. If that fails, the old data stays.
 */
export function section(page, load, draw, everyMs) {
  const [problem, body] = [el("div"), el("div", { class: "stack" }, loading())];
  let shown = "";
  async function refresh() {
    try {
      const data = await load();
      fill(problem);
      // A click that has begun during the request would be lost with its button.
      if (everyMs && shown && isInUse(body)) return;
      if (shown !== (shown = JSON.stringify(data))) replace(body, draw(data));
    } catch (error) {
      if (!shown) fill(body);
      if (!problem.hasChildNodes()) fill(problem, failure(error, () => (fill(problem), refresh())));
    }
  }
  body.addEventListener("reload", refresh);
  (async () => {
    await refresh();
    while (everyMs) {
      await pause(everyMs);
      if (page.signal.aborted) return;
      if (!isInUse(body)) await refresh();
    }
  })();
  return el("div", { class: "stack" }, problem, body);
}

/**
 * Loads the section around an element again, after a change.
 * @param {HTMLElement} node
 */
export const reloadSection = (node) => node.dispatchEvent(new Event("reload", { bubbles: true }));

/**
 * Whether text in it is selected, or a button of the mouse is down on it.
 * @param {HTMLElement} body
 */
function isInUse(body) {
  const selection = getSelection();
  return body.matches(":active") || (!!selection && !selection.isCollapsed && body.contains(selection.anchorNode));
}

/**
 * Replaces the content, and keeps the focus and the tables' scroll positions.
 * @type {(body: HTMLElement, content: Child) => void}
 */
function replace(body, content) {
  const stops = () => /** @type {HTMLElement[]} */ ([...body.querySelectorAll("a, button, summary, [tabindex]")]);
  // A row's button must not become that of another row.
  const identity = (/** @type {Element} */ it) => `${it.closest("tr")?.querySelector("a")?.href} ${it.ariaLabel ?? it.textContent}`;
  const focused = document.activeElement && body.contains(document.activeElement) && identity(document.activeElement);
  const scrolled = [...body.querySelectorAll(".table")].map((it) => it.scrollLeft);
  fill(body, content);
  body.querySelectorAll(".table").forEach((it, at) => (it.scrollLeft = scrolled[at] ?? 0));
  if (focused) stops().find((it) => identity(it) === focused)?.focus({ preventScroll: true });
}
