// The choice of a month, and the dialog that closes one.

import { get, now, send } from "../lib/api.js";
import { button, el, fill, redraw, toast } from "../lib/dom.js";
import { ZONE, figure, isoDate } from "../lib/format.js";
import { ask } from "./dialog.js";

const TENANTS_AT_ONCE = 200;
const REFUSALS_SHOWN = 5;

/**
 * The current month and those before it.
 * @returns {[string, string][]}
 */
export function monthChoices() {
  const today = new Date(now());
  const months = Array.from({ length: 24 }, (_, back) => new Date(today.getFullYear(), today.getMonth() - back));
  return months.map((month) => [isoDate(month).slice(0, 7), month.toLocaleString(undefined, { month: "long", year: "numeric" })]);
}

/**
 * A button that closes a month for one customer, or for all.
 * @param {{tenant?: string, month?: string, zone?: string}} preset
 */
export const closeButton = (preset) =>
  button(preset.tenant ? "Close this month" : "Close a month", () => askToClose(preset).catch((error) => toast(error.message)), "primary");

/** @param {{tenant?: string, month?: string, zone?: string}} preset */
async function askToClose({ tenant, month, zone }) {
  /** @type {Api.ClosedStatements} */
  const last = await get("statements", { limit: 1 });
  const progress = el("p", { role: "status" });
  const count = await ask({
    title: tenant ? `Close the month of ${tenant}` : "Close a month for all customers",
    text: [el("p", {}, "This stores a numbered statement for each customer. It never changes, and the month can't be opened again."), progress],
    verb: "Close the month",
    inputs: [
      { key: "month", label: "Month", choices: monthChoices().slice(1), value: month },
      { key: "zone", label: "Time zone", required: true, value: zone ?? last.zone ?? ZONE },
      { key: "provider", label: "Your company's name", required: true, value: last.provider ?? "" },
      { key: "calls", label: "List each call", type: "checkbox" },
      { key: "incomplete", label: "Close it although entries may be missing", type: "checkbox", folded: "After a restore" },
    ],
    submit: (values) => close({ ...values, tenant, zone: zone || values.zone !== last.zone ? values.zone : undefined, calls: !!values.calls, incomplete: !!values.incomplete }, progress),
  });
  if (count !== null) toast(count === 1 ? "1 statement is stored." : `${figure(count)} statements are stored.`);
  redraw();
}

/**
 * Sends the order in parts. Returns the number of new statements.
 * @type {(order: object, progress: HTMLElement) => Promise<number>}
 */
async function close(order, progress) {
  /** @type {Api.MonthClosed["refused"]} */
  const refused = [];
  let count = 0;
  /** @type {Maybe<string>} */
  let after = null;
  do {
    /** @type {Api.MonthClosed} */
    const part = await send("POST", "statements", { body: { ...order, after, limit: TENANTS_AT_ONCE } });
    count += part.items.length;
    refused.push(...part.refused);
    fill(progress, `Stored: ${figure(count)}. Still to do: ${figure(part.remaining)}.`);
    after = part.next;
  } while (after);
  if (!refused.length) return count;
  const reasons = refused.slice(0, REFUSALS_SHOWN).map(({ tenant_id, reason }) => `${tenant_id}: ${reason}.`);
  throw new Error([`The month stays open for ${figure(refused.length)} of the customers.`, ...reasons].join("\n"));
}
