// The note that a sum of money lacks some calls.

import { notice } from "../lib/dom.js";
import { figure } from "../lib/format.js";

/** @param {{unrated: number, uncosted?: Maybe<number>, margin?: Maybe<string>}[]} rows */
export function unknownPrices(rows) {
  const unrated = rows.reduce((sum, row) => sum + row.unrated, 0);
  const uncosted = rows.reduce((sum, row) => sum + (row.uncosted ?? 0), 0);
  const hasMargin = rows.some((row) => row.margin);
  return [
    unrated > 0 && notice("note", `Calls without a price: ${figure(unrated)}. They are in no amount.`),
    uncosted > 0 && hasMargin && notice("note", `Calls whose cost is unknown: ${figure(uncosted)}. The true margin is not known.`),
  ];
}
