// The choice of a month, and the dialogs that close and correct one.

import { decimalPoint } from "../forms/values.js";
import { get, now, send } from "../lib/api.js";
import { button, el, fill, link, notice, path, redraw, toast } from "../lib/dom.js";
import { ZONE, duration, figure, isoDate, money, time } from "../lib/format.js";
import { PRODUCT, brand } from "../lib/wording.js";
import { action, ask } from "./dialog.js";
import { table } from "./table.js";

const TENANTS_AT_ONCE = 200;
const REFUSALS_SHOWN = 5;
const ROWS_SHOWN = 20;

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
  const previewed = await ask({
    title: tenant ? `Close the month of ${tenant}` : "Close a month for all customers",
    text: [el("p", {}, "You see the totals and any calls without a price before anything is stored."), progress],
    verb: "Preview",
    inputs: [
      { key: "month", label: "Month", choices: monthChoices().slice(1), value: month },
      { key: "zone", label: "Time zone", required: true, value: zone ?? last.zone ?? ZONE },
      { key: "provider", label: "Your company's name", required: true, value: last.provider ?? (brand.name === PRODUCT ? "" : brand.name) },
      { key: "calls", label: "List each call", type: "checkbox" },
      { key: "incomplete", label: "Close it although entries may be missing", type: "checkbox", folded: "After a restore" },
    ],
    submit: async (values) => {
      const order = { ...values, month: values.month, tenant, zone: zone || values.zone !== last.zone ? values.zone : undefined, calls: !!values.calls, incomplete: !!values.incomplete };
      return { order, parts: await sendInParts({ ...order, dry_run: true }, progress) };
    },
  });
  if (!previewed) return;
  const { order, parts } = previewed;
  const closing = el("p", { role: "status" });
  const count = await ask({
    title: `Preview of ${order.month}`,
    text: [preview(parts), el("p", {}, "A stored statement never changes, and the month can't be opened again."), closing],
    verb: "Close the month",
    submit: async () => {
      const done = await sendInParts(order, closing);
      const refused = refusals(done);
      if (refused) throw new Error(refused);
      return done.flatMap((part) => part.items).length;
    },
  });
  if (count !== null) toast(count === 1 ? "1 statement is stored." : `${figure(count)} statements are stored.`);
  redraw();
}

/** @type {(order: object, progress: HTMLElement) => Promise<Api.MonthClosed[]>} */
async function sendInParts(order, progress) {
  const parts = [];
  /** @type {Maybe<string>} */
  let after = null;
  do {
    /** @type {Api.MonthClosed} */
    const part = await send("POST", "statements", { body: { ...order, after, limit: TENANTS_AT_ONCE } });
    parts.push(part);
    fill(progress, `Customers still to do: ${figure(part.remaining)}.`);
    after = part.next;
  } while (after);
  return parts;
}

/**
 * Gives a customer's name for its id. Only where a deleted one had the same name, the id must tell the two apart.
 * @param {{tenant_id: string}[]} rows
 */
function customerNames(rows) {
  const name = (/** @type {string} */ id) => id.split("@")[0];
  return (/** @type {string} */ id) => (rows.some((row) => row.tenant_id !== id && name(row.tenant_id) === name(id)) ? id : name(id));
}

/** @param {Api.MonthClosed[]} parts */
function refusals(parts) {
  const refused = parts.flatMap((part) => part.refused);
  if (!refused.length) return null;
  const nameOf = customerNames(parts.flatMap((part) => [...part.refused, ...part.items, ...(part.preview ?? [])]));
  const reasons = refused.slice(0, REFUSALS_SHOWN).map(({ tenant_id, reason }) => `${nameOf(tenant_id)}: ${reason}.`);
  return [`The month stays open for ${figure(refused.length)} of the customers.`, ...reasons].join("\n");
}

/** @param {Api.MonthClosed[]} parts */
function preview(parts) {
  const statements = parts.flatMap((part) => part.preview ?? []).sort((a, b) => b.unrated - a.unrated);
  const calls = statements.flatMap(({ tenant_id, unrated_calls }) => unrated_calls.map((call) => ({ tenant_id, ...call })));
  const nameOf = customerNames(statements);
  const unrated = parts.reduce((sum, part) => sum + part.unrated, 0);
  const refused = refusals(parts);
  return el("div", { class: "stack" },
    refused && notice("note", refused),
    parts.flatMap((part) => part.warnings ?? []).slice(0, ROWS_SHOWN).map((warning) => notice("note", warning)),
    unrated > 0 && notice("note", `Answered calls without a price: ${figure(unrated)}. They are not in the totals. Bill them by a charge on the customer's statement.`),
    calls.length > 0 && table("Calls without a price", calls.slice(0, ROWS_SHOWN), [
      ["Customer", (call) => nameOf(call.tenant_id), "text"],
      ["Answered", (call) => link(time(call.answered_at), path`records/${call.id}`), "wraps"],
      ["To", (call) => call.to, "wide"],
      ["Duration", (call) => duration(Math.ceil(call.duration_ms / 1000)), "number wide"],
    ]),
    el("p", {}, `Statements to store: ${figure(statements.length)}.`),
    statements.length > 0 && table("Totals", statements.slice(0, ROWS_SHOWN), [
      ["Customer", (row) => nameOf(row.tenant_id), "text"],
      ["Without a price", (row) => figure(row.unrated), "number"],
      ["Total", (row) => row.totals.map((total) => money(total.total_rounded, total.currency)).join(", ") || "none", "number"],
    ]),
    Math.max(statements.length, calls.length) > ROWS_SHOWN && el("p", { class: "quiet" }, `Only ${ROWS_SHOWN} rows are shown. `, el("code", {}, "banyan month close --dry-run"), " prints more."),
  );
}

/**
 * A button that puts a one-off amount on the statement of an open month, or else on the next one.
 * @type {(tenant: string, openMonth: string | undefined, currency: string | undefined) => HTMLElement}
 */
export const adjustButton = (tenant, openMonth, currency) =>
  action("Charge or credit", () => ({
    title: `A one-off amount for ${tenant.split("@")[0]}`,
    text: el("p", {}, openMonth ? `It goes on the statement of ${openMonth}.` : "This month is closed, so it goes on the next statement.", " It does not change a prepaid balance."),
    verb: "Add it",
    done: openMonth ? "It is on the statement." : "It is on the next statement.",
    inputs: [
      { key: "amount", label: "Amount", required: true, help: "12.50 for a charge, -12.50 for a credit." },
      { key: "currency", label: "Currency", required: true, value: currency, placeholder: "EUR" },
      { key: "description", label: "Text on the statement", required: true },
      { key: "id", label: "Reference", required: true, help: "Such as a ticket's number. A repeated one counts once." },
    ],
    submit: (values) => send("POST", path`statements/${tenant}/adjustments`, { body: { ...values, amount: decimalPoint(values.amount), month: openMonth } }),
  }));
