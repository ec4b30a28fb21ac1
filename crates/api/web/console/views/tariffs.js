// The tariffs.

import { providerMay } from "../lib/api.js";
import { heading, link } from "../lib/dom.js";
import { figure, money } from "../lib/format.js";
import { filters, list } from "../parts/list.js";
import { SEARCH, addButton, loadPage, named } from "../parts/resources.js";

/** @param {Page} page */
export default function view(page) {
  return [
    heading("Tariffs", "What customers pay, and what carriers charge.", providerMay("admin") && link("Import a rate deck", "import/rates", "button"), addButton("Add a tariff", "tariffs")),
    filters(page, [SEARCH]),
    list(page, {
      name: "Tariffs",
      load: (after) => loadPage("tariffs", { search: page.query.search, summary: true, after }),
      none: "There is no tariff yet. Import a rate deck, or add one by hand.",
      columns: [
        ["Name", (it) => named("tariffs", it.name)],
        ["Currency", (it) => it.currency],
        ["Based on", (it) => named("tariffs", it.base)],
        ["Rates", (it) => figure(it.rate_count), "number"],
        ["Increments", (it) => it.increments.join("/"), "number wide"],
        ["Fee a trunk", (it) => money(it.trunk_fee), "number wide"],
        ["Fee a number", (it) => money(it.number_fee), "number wide"],
      ],
    }),
  ];
}
