// Filters and pages of a list. Both are part of the view's address.

import { button, el, go, link, queryString } from "../lib/dom.js";
import { input } from "./input.js";
import { empty, section } from "./section.js";
import { table } from "./table.js";

export const PAGE_ROWS = 25;
const FIELDS_UNFOLDED_MAX = 5;

const here = () => location.hash.slice(1).split("?")[0];

/** @type {(page: Page, inputs: (import("./input.js").Input | false)[], verb?: string) => HTMLElement} */
export function filters(page, inputs, verb = "Search") {
  const fields = inputs.filter((it) => it !== false).map((it) => input({ ...it, value: page.query[it.key] ?? it.value }));
  const apply = (/** @type {Event} */ event) => {
    event.preventDefault();
    go(here(), Object.fromEntries(fields.map((it) => [it.key, it.read()])));
  };
  // On a narrow screen, a long form shows only its first fields and those that are in use.
  const folded = fields.length > FIELDS_UNFOLDED_MAX ? fields.slice(2).filter((it) => !it.read()) : [];
  for (const field of folded) field.node.classList.add("wide");
  const unfold = button("More filters", () => {
    for (const field of folded) field.node.classList.remove("wide");
    unfold.remove();
    folded[0].control.focus();
  }, "narrow");
  return el("form", { class: "filters", onsubmit: apply }, fields.map((it) => it.node), el("button", {}, verb), folded.length > 0 && unfold);
}

/**
 * @template T
 * @param {Page} page
 * @param {object} list
 * @param {string} list.name
 * @param {(after: string | undefined) => Promise<Api.List<T>>} list.load
 * @param {import("./table.js").Column<T>[]} list.columns
 * @param {Child} list.none What is shown if there is nothing at all.
 * @param {number} [list.everyMs]
 */
export function list(page, { name, load, columns, none, everyMs }) {
  const { after, ...query } = page.query;
  const draw = (/** @type {Api.List<T>} */ { items, next }) => {
    const isFiltered = after || Object.values(query).some(Boolean);
    const hasNext = next !== null && next !== undefined;
    const first = after ? link("First page", here() + queryString(query), "button") : null;
    const following = hasNext && link("Next page", here() + queryString({ ...query, after: next }), "button");
    const body = items.length ? table(name, items, columns) : empty(isFiltered ? "Nothing matches. Change the search." : none);
    return [body, (first || following) && el("div", { class: "actions" }, first, following)];
  };
  return section(page, () => load(after), draw, everyMs);
}
