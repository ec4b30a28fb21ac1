// Sums of calls and money, by a group of the reader's choice.

import { get, isProvider, now } from "../lib/api.js";
import { el, heading } from "../lib/dom.js";
import { csv, save, workButton } from "../lib/files.js";
import { ZONE, duration, figure, isoDate, rounded, roundedDifference, roundedTotal } from "../lib/format.js";
import { filters } from "../parts/list.js";
import { customerFilter, named } from "../parts/resources.js";
import { empty, section } from "../parts/section.js";
import { table } from "../parts/table.js";
import { unknownPrices } from "../parts/unknown-prices.js";

const ROWS_MAX = 100;

/** @param {Page} page */
export default function view(page) {
  const provider = isProvider();
  /** @type {Record<string, string>} */
  const groups = { ...(provider && { tenant: "Customer", gateway: "Carrier" }), destination: "Destination", trunk: "Trunk", day: "Day", month: "Month" };
  const { by = Object.keys(groups)[0], since = isoDate(new Date(now())).slice(0, 8) + "01", until, tenant } = page.query;
  const wanted = { by, since, until, tenant, zone: ZONE };
  const draw = (/** @type {Api.List<Api.Usage>} */ { items }) => {
    if (!items.length) return empty("No call has ended in this period.");
    if (by === "day" || by === "month") items.sort((a, b) => String(a[by]).localeCompare(String(b[by])));
    const name = (/** @type {Api.Usage} */ it) => /** @type {Maybe<string>} */ (it[by]);
    const group = (/** @type {Api.Usage} */ it) => (["tenant", "gateway", "trunk"].includes(by) ? named(`${by}s`, name(it)) : name(it)) ?? "Other";
    const sums = table("Usage", [...items, ...totals(items)], [
      [groups[by] ?? by, (it) => (it.summary ? el("b", {}, String(it.summary)) : group(it))],
      ["Calls", (it) => figure(it.calls), "number"],
      ["ASR", (it) => figure(it.asr, "%", 1), "number wide"],
      ["ACD", (it) => duration(it.acd_s), "number wide"],
      ["Billed minutes", (it) => figure(it.billed_s / 60, "", 1), "number wide"],
      [provider ? "Revenue" : "Charges", (it) => rounded(it.amount, it.currency), "number"],
      provider && ["Cost", (it) => rounded(it.cost, it.cost_currency), "number wide"],
      provider && ["Margin", (it) => it.margin && roundedDifference(it.amount ?? "0", it.cost ?? "0", it.currency), "number"],
    ]);
    return [unknownPrices(items), sums];
  };
  const exportAll = workButton("Export CSV", async () => save("usage.csv", csv((await get("usage", wanted)).items)));
  return [
    heading("Usage", `The ${ROWS_MAX} rows with the most calls; the export has all, with exact amounts. Days are in ${ZONE}.`, exportAll),
    filters(page, [
      { key: "by", label: "By", choices: Object.entries(groups) },
      { key: "since", label: "From", type: "date", value: since },
      { key: "until", label: "Before", type: "date" },
      customerFilter(),
    ], "Show"),
    section(page, () => get("usage", { ...wanted, limit: ROWS_MAX }), draw),
  ];
}

/**
 * The last rows: for each currency its total, and before that what the rounded rows lack of it.
 * @param {Api.Usage[]} items
 */
function totals(items) {
  const currencies = new Set(items.flatMap((it) => [it.currency, it.cost_currency]).filter((it) => typeof it === "string"));
  return [...currencies].flatMap((currency) => {
    /** @type {(key: "amount" | "cost", unit: "currency" | "cost_currency") => Maybe<ReturnType<typeof roundedTotal>>} */
    function sum(key, unit) {
      const amounts = items.flatMap((it) => (it[unit] === currency && it[key]) || []);
      return amounts.length ? roundedTotal(amounts, currency) : null;
    }
    const [amount, cost] = [sum("amount", "currency"), sum("cost", "cost_currency")];
    const hasMargin = items.every((it) => it.margin || (it.currency !== currency && it.cost_currency !== currency));
    /** @type {(summary: string, key: "total" | "rounding") => Api.Usage} */
    const row = (summary, key) => /** @type {any} */ ({ summary, currency, cost_currency: currency, amount: amount?.[key], cost: cost?.[key], margin: hasMargin || null });
    const total = row(items.length < ROWS_MAX ? "Total" : "Total of these rows", "total");
    return Number(amount?.rounding) || Number(cost?.rounding) ? [row("Rounding", "rounding"), total] : [total];
  });
}
