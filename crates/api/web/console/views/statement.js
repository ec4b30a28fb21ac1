// A customer's statement for a month.

import { client, get, providerMay } from "../lib/api.js";
import { card, el, heading, notice, path, tile } from "../lib/dom.js";
import { downloadButton } from "../lib/files.js";
import { ZONE, duration, figure, money, time } from "../lib/format.js";
import { DIRECTIONS } from "../parts/call-parts.js";
import { filters } from "../parts/list.js";
import { adjustButton, closeButton, monthChoices } from "../parts/month.js";
import { empty, section } from "../parts/section.js";
import { table } from "../parts/table.js";
import { unknownPrices } from "../parts/unknown-prices.js";

/** @type {[string, string][]} The API rounds the lines so that they add up to their total. */
const AMOUNTS = [["", "Rounded"], ["exact", "Exact"]];

/** @param {Page} page */
export default async function view(page) {
  const name = page.params.name ?? client.me.tenant;
  const choices = monthChoices();
  const { month = choices[0][0] } = page.query;
  /** @type {Api.ClosedStatements} */
  const closed = await get("statements", { tenant: name, month });
  // A closed month has only the zone in which it was closed.
  const zone = closed.items[0]?.zone ?? page.query.zone ?? closed.zone ?? ZONE;
  const isOpen = closed.items.length === 0;
  const mayClose = isOpen && month < choices[0][0] && providerMay("admin");
  const address = path`statements/${name}`;
  const download = downloadButton("Download to print", `${name}-${month}.html`, address, { month, zone, format: "html" });
  const adjust = providerMay("admin") && adjustButton(name, isOpen ? month : undefined, closed.items[0]?.totals[0]?.currency);
  return [
    heading(`Statement of ${closed.items[0]?.tenant ?? name}`, "Amounts exclude taxes. This is not a tax invoice.", download, adjust, mayClose && closeButton({ tenant: name, month, zone })),
    filters(page, [{ key: "month", label: "Month", choices }, isOpen && { key: "zone", label: "Time zone", value: zone }, { key: "amounts", label: "Amounts", choices: AMOUNTS }], "Show"),
    section(page, () => get(address, { month, zone, format: page.query.amounts === "exact" ? "json" : "rounded" }), (data) => [closedNotice(data), statement(data)]),
  ];
}

/** @param {Api.Statement} statement */
function closedNotice({ number, provider, closed_at, zone, calls }) {
  if (number === undefined) return null;
  return notice("note", el("span", {}, `Number ${number} from ${provider}, for the time zone ${zone}. Closed `, time(closed_at), calls ? ". The page to print lists each call." : "."));
}

/** @param {Api.Statement} statement */
function statement({ provisional, complete_since, totals, fees, usage, payments, balance, adjustments }) {
  if (!totals.length && !usage.length) return empty("This month has no fees, calls or payments.");
  const sums = totals.map(({ currency, ...it }) => [
    tile("Total", money(it.total, currency)), tile("Fees", money(it.fees, currency)), tile("Calls", money(it.calls, currency)),
    it.adjustments !== undefined && tile("One-off", money(it.adjustments, currency)), tile("Paid", money(it.paid, currency)),
  ]);
  return [
    provisional && notice("note", "Provisional: the month is not over."),
    complete_since && notice("note", "Entries before ", time(complete_since), " may be missing."),
    unknownPrices(usage),
    el("div", { class: "tiles" }, sums, balance && tile("Closing balance", money(balance.closing, balance.currency))),
    usage.length > 0 && card("Calls", table("Calls", usage, [
      ["Destination", (it) => it.destination ?? "Other", "text"],
      ["Direction", (it) => DIRECTIONS[it.direction], "wide"],
      ["Calls", (it) => figure(it.calls), "number"],
      ["Billed time", (it) => duration(it.billed_s), "number wide"],
      ["Amount", (it) => money(it.amount, it.currency) ?? "free", "number"],
    ])),
    fees.length > 0 && card("Recurring fees", [table("Recurring fees", fees, [
      ["Item", (it) => (it.item === "trunk" ? "Trunks" : "Numbers")],
      ["Tariff", (it) => it.tariff, "wide"],
      ["A month, each", (it) => money(it.monthly, it.currency), "number wide"],
      ["Days billed", (it) => figure(it.days), "number"],
      ["Amount", (it) => money(it.amount, it.currency), "number"],
    ]), el("p", { class: "help" }, "Fees are billed by the day: two numbers for ten days are 20 days.")]),
    adjustments && card("One-off charges and credits", table("One-off charges and credits", adjustments, [
      ["Date", (it) => it.date, "wide"],
      ["Item", (it) => it.description, "text"],
      ["Reference", (it) => it.id, "text wide"],
      ["Amount", (it) => money(it.amount, it.currency), "number"],
    ])),
    payments.length > 0 && card("Payments", table("Payments", payments, [
      ["Date", (it) => it.date],
      ["Reference", (it) => it.id, "text"],
      ["Amount", (it) => money(it.amount, it.currency), "number"],
    ])),
  ];
}
