// Opening hours, on which routes and delivery can depend.

import { isProvider } from "../lib/api.js";
import { heading } from "../lib/dom.js";
import { filters, list } from "../parts/list.js";
import { SEARCH, addButton, editable, loadPage, named, withLimit } from "../parts/resources.js";

/** @param {Page} page */
export default function view(page) {
  return [
    heading("Schedules", withLimit("Opening hours, on which the delivery of calls can depend.", "schedules"), addButton("Add a schedule", "schedules")),
    filters(page, [SEARCH]),
    list(page, {
      name: "Schedules",
      load: (after) => loadPage("schedules", { search: page.query.search, after }),
      none: "There is no schedule.",
      columns: [
        ["Name", (it) => editable("schedules", it.name)],
        isProvider() && ["Customer", (it) => named("tenants", it.tenant), "wide"],
        ["Hours", (it) => it.hours?.join("; "), "text"],
        ["Time zone", (it) => it.time_zone, "wide"],
      ],
    }),
  ];
}
