// The groups of agents or PBXs.

import { isProvider } from "../lib/api.js";
import { heading } from "../lib/dom.js";
import { strategyOf } from "../lib/targets.js";
import { filters, list } from "../parts/list.js";
import { addButton, customerFilter, loadPage, named } from "../parts/resources.js";

/** @param {Page} page */
export default function view(page) {
  const { search, tenant } = page.query;
  return [
    heading("Groups", "A group shares calls among agents or PBXs. Make it the target of a queue, a trunk or a number.", addButton("Add a group", "groups")),
    filters(page, [{ key: "search", label: "Name", type: "search" }, customerFilter()]),
    list(page, {
      name: "Groups",
      load: (after) => loadPage("groups", { search, tenant, after }),
      none: "There is no group.",
      columns: [
        ["Name", (group) => named("groups", group.name)],
        isProvider() && ["Customer", (group) => named("tenants", group.tenant), "wide"],
        ["Strategy", strategyOf],
      ],
    }),
  ];
}
