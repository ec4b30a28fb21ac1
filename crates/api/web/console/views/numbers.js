// Numbers, blocks and stock.

import { isProvider, providerMay, send } from "../lib/api.js";
import { badge, button, el, heading, link, queryString, redraw, toast } from "../lib/dom.js";
import { figure } from "../lib/format.js";
import { assignButton } from "../parts/assign.js";
import { ask } from "../parts/dialog.js";
import { describeDestination, forwardButton, hoursButton } from "../parts/forward.js";
import { filters, list } from "../parts/list.js";
import { addButton, customerFilter, editable, loadPage, named } from "../parts/resources.js";

/** @param {Page} page */
export default function view(page) {
  const { trunk, tenant, unassigned } = page.query;
  const digits = page.query.prefix?.replace(/\D/g, "").replace(/^00/, "");
  const wanted = { trunk, tenant, prefix: digits ? `+${digits}` : undefined, unassigned: !!unassigned };
  const isFiltered = Object.values(wanted).some(Boolean);
  return [
    heading(
      "Numbers",
      null,
      providerMay("admin") && [isFiltered && button("Delete these", () => deleteAll(wanted), "risky"), link("Import", `import/numbers${queryString({ trunk })}`, "button")],
      addButton("Add a number", "numbers", { trunk }),
    ),
    filters(page, [
      { key: "prefix", label: "Begins with", type: "search", placeholder: "+3120" },
      customerFilter(),
      { key: "trunk", label: "Trunk", names: "trunks" },
      isProvider() && { key: "unassigned", label: "Only stock", type: "checkbox" },
    ]),
    list(page, {
      name: "Numbers",
      load: (after) => loadPage("numbers", { ...wanted, after }),
      none: "There is no number yet.",
      columns: [
        ["Number", (it) => [editable("numbers", it.e164), it.last && el("span", { class: "quiet last" }, ` to ${it.last}`)]],
        ["Trunk", (number) => named("trunks", number.trunk) ?? badge("In stock"), "wide"],
        ["Label", (number) => number.display_name, "text wide"],
        ["Calls go to", (number) => (number.trunk ? describeDestination(number) : "nobody"), "text"],
        ["", (number) => [assignButton(number), hoursButton(number), forwardButton(number)]],
      ],
    }),
  ];
}

/** @param {Query} body */
async function deleteAll(body) {
  /** @type {Maybe<{deleted: string[], warnings: string[]}>} */
  const found = await send("POST", "numbers/delete", { body, query: { dry_run: true } }).catch((error) => toast(error.message));
  if (!found) return;
  if (!found.deleted.length) return toast("No number matches.");
  const sample = found.deleted.slice(0, 5).join(", ") + (found.deleted.length > 5 ? ", …" : "");
  const done = await ask({
    title: `Delete ${figure(found.deleted.length)} numbers and blocks?`,
    text: [`${sample}. This can't be undone.`, ...found.warnings].map((it) => el("p", {}, it)),
    verb: "Delete",
    isDangerous: true,
    submit: () => send("POST", "numbers/delete", { body: { numbers: found.deleted } }),
  });
  if (done) redraw();
}
