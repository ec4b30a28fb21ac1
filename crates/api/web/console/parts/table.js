// A table. It scrolls sideways where it is too wide.

import { el } from "../lib/dom.js";

/**
 * A heading, the cell of a row, and its look: `number`, `text` (which may wrap), `folds` (the same, but as narrow as its words), `name` (which may
 * break anywhere), `wraps` (only on narrow screens), `wide` (hidden on them).
 * @template T
 * @typedef {[heading: string, cell: (row: T) => Child, look?: string] | false} Column
 */

/**
 * @template T
 * @param {string} name
 * @param {T[]} rows
 * @param {Column<T>[]} columns One without a heading holds buttons.
 */
export function table(name, rows, columns) {
  const shown = columns.filter((it) => it !== false);
  const heads = shown.map(([head, , look]) => el("th", { scope: "col", class: look }, head || el("span", { class: "unseen" }, "Actions")));
  const line = (/** @type {T} */ row) =>
    shown.map(([head, cell, look]) => {
      const value = cell(row);
      const isMissing = head && (value === null || value === undefined || value === "");
      return el("td", { class: head ? look : `buttons ${look ?? ""}` }, isMissing ? el("span", { class: "quiet" }, "–") : value);
    });
  const body = el("tbody", {}, rows.map((row) => el("tr", {}, line(row))));
  return el("div", { class: "table", role: "group", "aria-label": name, tabindex: 0 }, el("table", {}, el("thead", {}, el("tr", {}, heads)), body));
}
