// Gives a trunk a number from stock.

import { providerMay, send } from "../lib/api.js";
import { compactNumber } from "../lib/targets.js";
import { action } from "./dialog.js";

/** @param {import("../lib/api.js").Resource} entry A number or a block. */
export function assignButton({ e164, last, trunk }) {
  if (trunk || !providerMay("admin")) return null;
  const button = action("Assign", () => ({
    title: last ? `Assign from ${e164} to ${last}` : `Assign ${e164}`,
    inputs: [
      { key: "trunk", label: "Trunk", names: "trunks", required: true },
      !!last && { key: "number", label: "Number", type: "tel", value: e164, help: "Any number of the block, or its last digits. The others stay in stock." },
      !!last && { key: "whole_block", label: "Assign the whole block instead", type: "checkbox" },
    ],
    done: "It is assigned.",
    submit({ trunk, number, whole_block }) {
      const body = { trunk, number: last && !whole_block ? inBlock(number, e164, last) : e164, whole_block: !!whole_block };
      return send("POST", "numbers/assign", { body });
    },
  }));
  button.ariaLabel = `Assign ${e164}`;
  return button;
}

/**
 * The number of a block that is meant. A national form is like any other end of the number, but for its leading 0.
 * @type {(typed: string, first: string, last: string) => string}
 */
function inBlock(typed, first, last) {
  const text = compactNumber(typed).replace(/^00(?=\d{7})/, "+");
  const completed = (/** @type {string} */ end) => first.slice(0, -end.length) + end;
  const candidates = text.startsWith("+") ? [text] : [completed(text), completed(text.replace(/^0/, ""))];
  const found = candidates.find((number) => /^\+\d+$/.test(number) && number.length === first.length && number >= first && number <= last);
  if (!found) throw new Error(`number: Write a number from ${first} to ${last}.`);
  return found;
}
