// The statements of closed months.

import { get, providerMay } from "../lib/api.js";
import { heading, link, path, queryString } from "../lib/dom.js";
import { money, time } from "../lib/format.js";
import { PAGE_ROWS, filters, list } from "../parts/list.js";
import { closeButton, monthChoices } from "../parts/month.js";
import { customerFilter } from "../parts/resources.js";

/** @param {Page} page */
export default function view(page) {
  const { month, tenant } = page.query;
  /** @type {(after: string | undefined) => Promise<Api.List<Api.ClosedStatement>>} */
  const load = (after) => get("statements", { month, tenant, after, limit: PAGE_ROWS });
  return [
    heading("Statements", "The statements of closed months. They never change.", providerMay("admin") && closeButton({ month })),
    filters(page, [{ key: "month", label: "Month", choices: [["", "All"], ...monthChoices().slice(1)] }, customerFilter()]),
    list(page, {
      name: "Statements",
      load,
      none: "No month is closed yet.",
      columns: [
        ["Number", (row) => link(String(row.number), path`statements/${row.tenant_id}` + queryString({ month: row.month }))],
        ["Customer", (row) => row.tenant, "text"],
        ["Month", (row) => row.month],
        ["Closed", (row) => time(row.closed_at), "wide"],
        ["Total", (row) => row.totals.map((total) => money(total.total_rounded, total.currency)).join(", ") || "none", "number"],
      ],
    }),
  ];
}
